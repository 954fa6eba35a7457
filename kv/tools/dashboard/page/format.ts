/** Formats numbers, times, node names and cron expressions for display. */

const GROUPED = new Intl.NumberFormat('en-US');

/** Formats a number like `48,210`. A fraction below 10 keeps one decimal. */
export function count(value: number): string {
  if (!Number.isInteger(value) && Math.abs(value) < 10) return value.toFixed(1);
  return GROUPED.format(Math.round(value));
}

export function bytes(value: number): string {
  if (value < 1000) return `${Math.round(value)} B`;
  const units = ['kB', 'MB', 'GB', 'TB'];
  let scaled = value / 1000;
  while (scaled >= 1000 && units.length > 1) {
    scaled /= 1000;
    units.shift();
  }
  return `${scaled < 10 ? scaled.toFixed(1) : Math.round(scaled)} ${units[0]}`;
}

/** Formats a latency with about two significant digits, like `0.40 ms` or `3.7 s`. */
export function millis(ms: number): string {
  if (ms === 0) return '0 ms';
  if (ms >= 10_000) return duration(ms);
  if (ms >= 1000) return `${(ms / 1000).toFixed(1)} s`;
  if (ms >= 10) return `${Math.round(ms)} ms`;
  return `${ms < 1 ? ms.toFixed(2) : ms.toFixed(1)} ms`;
}

/** Formats a time span in at most two units, like `4 min 12 s`. */
export function duration(ms: number): string {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  const minutes = Math.floor(seconds / 60);
  if (minutes < 10) return `${minutes} min ${seconds % 60} s`;
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return `${hours} h ${minutes % 60} min`;
  const days = Math.floor(hours / 24);
  return days < 10 ? `${days} d ${hours % 24} h` : `${days} days`;
}

export function until(atMs: number, nowMs: number): string {
  return atMs - nowMs < 1000 ? 'now' : `in ${duration(atMs - nowMs)}`;
}

export function clock(atMs: number): string {
  return new Date(atMs).toTimeString().slice(0, 8);
}

/** Formats a time of day, with the date unless it is today. */
export function moment(atMs: number, nowMs: number): string {
  const [at, now] = [new Date(atMs), new Date(nowMs)];
  if (at.toDateString() === now.toDateString()) return clock(atMs);
  const day = at.toLocaleDateString('en-GB', { weekday: 'short', day: 'numeric', month: 'short' });
  return `${day}, ${clock(atMs).slice(0, 5)}`;
}

/**
 * Maps each node name to a unique short form: `n1` for `n1@10.0.0.1`, or the host if several nodes have the same name
 * before the `@`.
 */
export function shortNames(names: readonly string[]): ReadonlyMap<string, string> {
  const partsOf = (name: string): readonly [string, string] => {
    const at = name.indexOf('@');
    return [name.slice(0, at), name.slice(at + 1)];
  };
  const uses = (of: 0 | 1, part: string): number => names.filter((name) => partsOf(name)[of] === part).length;
  const all = names.map((name) => {
    const [own, host] = partsOf(name);
    return uses(0, own) === 1 ? own : uses(1, host) === 1 ? host : name;
  });
  const cut = all.map(withoutMiddle);
  return new Map(
    names.map((name, i) => [name, new Set(cut).size === all.length ? cut[i] : all[i]] as [string, string]),
  );
}

const NAME_MAX = 22;

/** Shortens a name in the middle, because long names such as those of containers usually differ at the end. */
function withoutMiddle(name: string): string {
  return name.length <= NAME_MAX ? name : `${name.slice(0, 8)}…${name.slice(8 + 1 - NAME_MAX)}`;
}

/** Describes an interval or a common cron expression in English. Other expressions are returned unchanged. */
export function when(given: string | number): string {
  if (typeof given === 'number') return `every ${duration(given)}`;
  const fields = given.trim().split(/\s+/);
  const [minute = '', hour = '', day, month, weekday] = fields.length === 6 ? fields.slice(1) : fields;
  const isSimple = fields.length === 5 || (fields.length === 6 && fields[0] === '0');
  if (!isSimple || month !== '*') return given;
  const every = /^\*\/(\d+)$/.exec(minute)?.[1];
  const isDaily = day === '*' && weekday === '*';
  if (isDaily && hour === '*' && minute === '*') return 'every minute';
  if (isDaily && hour === '*' && every !== undefined) return `every ${every} minutes`;
  if (isDaily && hour === '*' && /^\d+$/.test(minute)) return `every hour, at :${minute.padStart(2, '0')}`;
  if (!/^\d+$/.test(minute) || !/^\d+$/.test(hour)) return given;
  const time = `${hour.padStart(2, '0')}:${minute.padStart(2, '0')}`;
  if (isDaily) return `every day at ${time}`;
  if (day === '*' && weekday === '1-5') return `Monday to Friday at ${time}`;
  const named = DAYS[Number(weekday)];
  return day === '*' && weekday !== '' && named !== undefined ? `every ${named} at ${time}` : given;
}

const DAYS = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday', 'Sunday'];
