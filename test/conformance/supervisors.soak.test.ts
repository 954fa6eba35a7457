/** Runs every supervisor and gen_server scenario in every placement to which it applies. */
import { test } from 'node:test';
import { assertConforms, loadSupervisorsKit } from './kit.ts';
import { PLACEMENTS } from './supervisors/placements.ts';
import { appliesTo } from './supervisors/runner.ts';

const kit = loadSupervisorsKit();

for (const placement of PLACEMENTS) {
  test(`every supervisor and gen_server scenario matches OTP 25 in the placement ${placement}`, () => {
    const files = kit.files.filter((file) => appliesTo(placement, file));
    return assertConforms(kit, placement, files);
  });
}
