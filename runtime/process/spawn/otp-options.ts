/** The options of a spawn that another node asks for, as OTP checks them. Those about heaps and priority do nothing. */
import { isAtom } from '../../term/atom.ts';
import { isTuple } from '../../term/tuple.ts';
import { hasFields } from '../assert-options.ts';
import { LINK, MONITOR } from './spawn-requests.ts';

type Check = (value: unknown) => boolean;

const isSize: Check = (value) => Number.isInteger(value) && (value as number) >= 0;
const oneOf =
  (...names: readonly string[]): Check =>
  (value) =>
    isAtom(value) && names.includes(value.name);

/** What is inside of the list of a monitor is the business of the node that asks. */
const VALUES: ReadonlyMap<string, Check> = new Map([
  ['monitor', Array.isArray],
  ['reply', oneOf('yes', 'no', 'error_only', 'success_only')],
  ['reply_tag', () => true],
  ['priority', oneOf('low', 'normal', 'high', 'max')],
  ['message_queue_data', oneOf('on_heap', 'off_heap')],
  ['async_dist', (value) => typeof value === 'boolean'],
  ['scheduler', isSize],
  ['fullsweep_after', isSize],
  ['min_heap_size', isSize],
  ['min_bin_vheap_size', isSize],
  ['max_heap_size', (value) => isSize(value) || (hasFields(value) && !isAtom(value))],
]);

export function isOtpOption(option: unknown): boolean {
  if (!isTuple(option)) return option === LINK || option === MONITOR;
  const [name, value] = option;
  return option.length === 2 && isAtom(name) && VALUES.get(name.name)?.(value) === true;
}
