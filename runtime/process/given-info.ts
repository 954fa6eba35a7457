/** What is found by way of a pid that another node gave counts as given by that node too (SECURITY.md). */
import type { Atom } from '../term/atom.ts';
import { givenBy, isPid, type Pid } from '../term/pid.ts';
import type { ProcessInfo } from './self.ts';

export function infoGivenBy(giver: Atom, info: ProcessInfo): ProcessInfo {
  const given = (pid: Pid): Pid => givenBy(giver, pid);
  return {
    ...info,
    pid: given(info.pid),
    links: info.links.map(given),
    monitors: info.monitors.map((one) => (isPid(one) ? given(one) : one)),
    monitoredBy: info.monitoredBy.map(given),
    children: info.children.map(given),
  };
}
