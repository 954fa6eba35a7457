/** The random scripts of walk.ts as a scenario of `npm run sim`, which can trace, record and shrink them. */
import { createHash } from 'node:crypto';
import { UsageError } from '../cli/options.ts';
import { findControl } from '../controls/index.ts';
import { loadCores, type Cores } from '../cores.ts';
import type { Scenario } from '../scenario.ts';
import { MOVES, walk } from './walk.ts';

const loaded: Map<string | undefined, Cores> = new Map();

export const WALK_SCENARIO: Scenario = {
  name: 'protocol',
  about: 'messages for one key are lost, duplicated and reordered, while members change and lose their tables',
  knobs: () => ({ moves: MOVES }),
  async run(seed, { print, knobs: { moves = MOVES } = {}, off }) {
    const control = off === undefined ? undefined : findControl(off);
    if (off !== undefined && control === undefined)
      throw new UsageError(`Unknown control '${off}' for this scenario. List the controls with --controls.`);
    const cores = loaded.get(off) ?? (await loadCores(control?.replacements));
    loaded.set(off, cores);
    const hash = createHash('sha1');
    let events = 0;
    const trace = (line: string): void => {
      events += 1;
      hash.update(line);
      print?.(line);
    };
    const violation = walk(seed, cores, { off: control?.shell, trace }, moves);
    return { violation, parameters: `${moves} moves`, counts: {}, events, digest: hash.digest('hex').slice(0, 8) };
  },
};
