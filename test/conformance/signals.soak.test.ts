/** Runs every signal scenario in every placement, including clusters that mix our nodes with real Erlang nodes. */
import { test } from 'node:test';
import { skipWithoutErl } from '../kit/erl.ts';
import { assertConforms, filesFor, loadSignalsKit } from './kit.ts';
import { PLACEMENTS } from './signals/placements.ts';

const kit = loadSignalsKit();

for (const placement of PLACEMENTS) {
  const skip = placement.startsWith('otp') && skipWithoutErl();
  test(`every signal scenario matches OTP 25 in the placement ${placement}`, { skip }, () =>
    assertConforms(kit, placement, filesFor(kit, placement)),
  );
}
