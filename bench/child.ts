/**
 * The OS process that runs one variant: `child.js CASE VARIANT smoke|real SCALE`. It sends `{ samples }` or `{ error }`
 * to its parent and exits, even if the variant left handles open. It also exits when the parent disconnects.
 */
import { benchCases } from './cases/index.ts';
import { Size, type Samples } from './case.ts';

export type ChildReport = { readonly samples: Samples } | { readonly error: string };

async function runVariant(caseName: string, variantName: string, size: Size): Promise<Samples> {
  const found = benchCases.find((benchCase) => benchCase.name === caseName);
  const variant = found?.variants.find(({ name }) => name === variantName);
  if (variant === undefined) throw new Error(`there is no variant ${variantName} of a case ${caseName}`);
  return variant.run(size);
}

function report(message: ChildReport): void {
  process.send?.(message, () => process.exit('error' in message ? 1 : 0));
}

const [caseName = '', variantName = '', size = '', scale = ''] = process.argv.slice(2);
process.on('disconnect', () => process.exit(1));
runVariant(caseName, variantName, new Size(size === 'smoke', Number(scale))).then(
  (samples) => report({ samples }),
  (error: unknown) => report({ error: error instanceof Error ? (error.stack ?? error.message) : String(error) }),
);
