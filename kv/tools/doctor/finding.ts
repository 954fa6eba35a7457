/** What `quorate doctor` reports, and the checks that all modes share. */
import { isLoopback } from '../../../runtime/internal.ts';

export interface Finding {
  readonly check:
    | 'mode'
    | 'reachability'
    | 'tls'
    | 'rights'
    | 'exposure'
    | 'pooler'
    | 'replication'
    | 'persistence'
    | 'memory'
    | 'disk'
    | 'clock'
    | 'store';
  readonly level: 'ok' | 'warning' | 'error';
  /** Unless the level is `ok`, it ends with the remedy. */
  readonly message: string;
}

const CLOCK_MS_MAX = 2000;

export const ok = (check: Finding['check'], message: string): Finding => ({ check, level: 'ok', message });
export const warning = (check: Finding['check'], message: string): Finding => ({ check, level: 'warning', message });
export const error = (check: Finding['check'], message: string): Finding => ({ check, level: 'error', message });

export function checkClock(of: string, aheadMs: number): Finding {
  if (Math.abs(aheadMs) <= CLOCK_MS_MAX) return ok('clock', `The clock of ${of} agrees with this machine's.`);
  const difference = `${Math.round(Math.abs(aheadMs) / 1000)} s ${aheadMs > 0 ? 'ahead of' : 'behind'}`;
  return warning(
    'clock',
    `The clock of ${of} is ${difference} this machine's, so timers and schedules run early or late. Run NTP on both.`,
  );
}

export function checkEncryption(to: string, host: string, isEncrypted: boolean, remedy: string): Finding {
  if (isEncrypted) return ok('tls', `The connection to ${to} is encrypted.`);
  if (isLoopback(host) || host.startsWith('/'))
    return ok('tls', `The connection to ${to} does not leave this machine.`);
  return warning('tls', `The connection to ${to} is not encrypted. Unless the network is private, ${remedy}.`);
}
