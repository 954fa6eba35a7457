/** Measures the CPU time of a function. */

/** Returns the lowest CPU time of four runs, in milliseconds. Wall-clock time would depend on the machine's load. */
export function cpuTimeOf(run: () => unknown): number {
  let least = Infinity;
  for (let i = 0; i < 4; i++) {
    const before = process.cpuUsage();
    run();
    const { user, system } = process.cpuUsage(before);
    least = Math.min(least, (user + system) / 1000);
  }
  return least;
}
