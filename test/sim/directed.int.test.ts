/** Checks that directed and random scripts pass with all rules, and fail when a control disables a rule. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Control } from './controls/control.ts';
import { CONTROLS, findControl } from './controls/index.ts';
import { loadCores, type Replacement } from './cores.ts';
import { scriptFor, SCRIPTS } from './directed/index.ts';
import { play } from './directed/script.ts';
import { walk } from './directed/walk.ts';
import { isSoak } from '../kit/soak.ts';

describe('a directed script', () => {
  for (const script of SCRIPTS) {
    it(`keeps every invariant in this schedule: ${script.story}`, async () => {
      assert.equal(play(script, await loadCores()), null);
    });

    const control = script.control === null ? undefined : findControl(script.control);
    if (control === undefined) continue;
    it(`finds a violation without the rule: ${control.rule}`, async () => {
      assert.notEqual(play(script, await loadCores(control.replacements), { off: control.shell }), null);
    });
  }

  it('refers to an existing control', () => {
    for (const { control } of SCRIPTS) assert.ok(control === null || findControl(control) !== undefined, control ?? '');
  });
});

describe('a random script', () => {
  async function firstViolation(seeds: number, control?: Control): Promise<string | null> {
    const cores = await loadCores(control?.replacements);
    for (let seed = 1; seed <= seeds; seed++) {
      const violation = walk(seed, cores, { off: control?.shell });
      if (violation !== null) return `seed ${seed}: ${violation}`;
    }
    return null;
  }

  it('keeps every invariant', async () => {
    assert.equal(await firstViolation(isSoak ? 100_000 : 2000), null);
  });

  const unscripted = CONTROLS.map(({ name }) => name).filter((name) => scriptFor(name) === undefined);
  const rare = isSoak ? ['fast-during-transfer', 'votes-in-lost-epoch'] : [];
  for (const name of ['votes-two-steps-behind', ...unscripted, ...rare]) {
    it(`finds a violation with the control ${name}`, async () => {
      assert.notEqual(await firstViolation(300_000, findControl(name)), null);
    });
  }
});

describe('a negative control', () => {
  it('has a unique name', () => {
    assert.equal(new Set(CONTROLS.map(({ name }) => name)).size, CONTROLS.length);
  });

  it('fails to load if the text that it replaces is no longer in the code', async () => {
    const stale: Replacement = { module: 'decide', from: 'no such text', to: '' };
    await assert.rejects(loadCores([stale]), /occurs 0 times/);
  });
});
