/** Asks the nodes of an application about themselves. */
import { nameAtom, type NodeThread, type Scheduler } from '../../../runtime/internal.ts';
import type { NodeReport } from '../dashboard/api-types.ts';
import { Collector } from '../dashboard/collector.ts';

export interface InstanceReport {
  readonly node: string;
  /** Null if the node does not answer. */
  readonly answer: {
    readonly osPid: number;
    readonly startedAt: string;
    /** How far its clock is ahead of this machine's, within about a second. */
    readonly clockAheadMs: number;
    readonly links: Readonly<Record<string, string>>;
    readonly waits: readonly string[];
  } | null;
}

export function askInstances(at: Scheduler, nodes: readonly string[]): Promise<InstanceReport[]> {
  const collector = new Collector(at, () => at.nodeName.name);
  const ask = async (node: string): Promise<InstanceReport> => {
    // Opening a relay may take longer than a report may.
    const isConnected = await (at.outside as NodeThread).connect(nameAtom(node));
    const report = isConnected ? await collector.ask<NodeReport>(node, { kind: 'report' }) : null;
    if (report?.ok !== true) return { node, answer: null };
    const { osProcess, startedAtMs, nowAtMs, links, status } = report.value;
    const [startedAt, clockAheadMs] = [new Date(startedAtMs).toISOString(), Math.round(nowAtMs - at.env.systemTime())];
    return {
      node,
      answer: {
        osPid: osProcess.pid,
        startedAt,
        clockAheadMs,
        links,
        waits: status?.conditions.map(({ text }) => text) ?? [],
      },
    };
  };
  return Promise.all(nodes.map(ask));
}
