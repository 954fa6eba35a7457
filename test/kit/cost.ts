/** What a piece of work costs. */

/** Milliseconds of processor, not of the clock, which others on the machine hold up; the least of some rounds. */
export function costOf(run: () => unknown): number {
  let least = Infinity;
  for (let i = 0; i < 4; i++) {
    const before = process.cpuUsage();
    run();
    const { user, system } = process.cpuUsage(before);
    least = Math.min(least, (user + system) / 1000);
  }
  return least;
}
