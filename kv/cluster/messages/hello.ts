/**
 * What nodes tell each other about themselves: at every connect, in answer, and again whenever it changes. A Hello is
 * the whole truth of the sender about itself - its record, the epochs it knows to be decided and its bucket boots - so
 * a lost one is repaired by the next. It carries the configurations that the receiver has not said it knows.
 */
import type { Config, NodeName, RecordId } from '../../paxos/messages.ts';
import { describeConfig, hasRecord } from '../config.ts';
import {
  chainOf,
  completeSince,
  epochOf,
  idleBoot,
  newestOf,
  wasAlwaysAlone,
  type BootRecord,
} from '../record/record.ts';

export interface BucketHello {
  /** The present boot; when the bucket does not run there: the next, unused number. */
  readonly boot: number;
  readonly running: boolean;
  /** It votes: a member of the newest configuration that has merged. */
  readonly active: boolean;
  /** How much of what it has to take over before it votes it has, in percent. */
  readonly merged: number;
  /** It does not vote, or cannot take a seat, since it cannot write to its disk. */
  readonly unwritable?: true;
  /** It runs, and keeps its values on a disk. */
  readonly onDisk?: true;
  /** It runs and is about to stop. */
  readonly leaving: boolean;
  /** Of the newest decided configuration; 0: none is known. */
  readonly epoch: number;
  /** The last decided configurations; none for a receiver that knows the newest. */
  readonly configs: readonly Config[];
  /** Epoch of the newest one that is known complete; 0: none is known. */
  readonly complete: number;
}

export interface Hello {
  readonly name: NodeName;
  readonly id: RecordId;
  readonly founders: readonly NodeName[];
  readonly clusterSize: number;
  readonly active: boolean;
  /** It is about to end. */
  readonly stopping: boolean;
  /** It cannot save its record, and gives no votes on configurations. */
  readonly unsaved?: true;
  /** To a node without a seat that stops: the sender knows that, and whether it has voted to give it one. */
  readonly yourSeat?: 'none' | 'coming';
  /** Two nodes have the name of the receiver. Neither of them can tell that by itself. */
  readonly yourTwin?: true;
  /** The number of its last question to the receiver, and of the last that it has had from there; 0: none. */
  readonly question?: number;
  readonly answers?: number;
  /** How many seats it was asked to make of them; null: nothing, or it is done. */
  readonly resizing: number | null;
  /** Of the newest decided configuration; null and 0: none is known. */
  readonly cluster: string | null;
  readonly epoch: number;
  /** Those that the receiver may lack. */
  readonly configs: readonly Config[];
  readonly buckets: Readonly<Record<string, BucketHello>>;
  /** Other nodes that the sender talks to, so that it is enough to know one. */
  readonly knows: readonly NodeName[];
}

/** A bucket that runs on this node. */
export interface RunningBucket {
  readonly boot: number;
  /** Its values are on a disk: who stops comes back with them. */
  readonly isKept: boolean;
  /** The epoch in which its acceptor votes, or 0 while it does not vote. */
  readonly activeIn: number;
  /** The progress of its state transfer, in percent. */
  readonly merged: number;
  /** The disk failure that keeps it from voting. */
  readonly trouble: string | null;
}

export function troubleOf(here: RunningBucket | undefined): string | null {
  return here?.trouble ?? null;
}

export interface Settings {
  readonly founders: readonly NodeName[];
  readonly clusterSize: number;
  /** It only joins, and was given no size. */
  readonly takesAnySize?: boolean | undefined;
  /** Those that the node is started with. */
  readonly ownBuckets?: readonly string[];
  /** How long this node may be silent and still count as connected; the others are taken to be alike. */
  readonly silenceMs?: number | undefined;
  /** The command that makes this node forget its cluster. */
  readonly resetCommand?: string;
  /** Where locks are kept, and how long after the last word of its members somebody may still believe in one. */
  readonly locks?: { readonly bucket: string; readonly takeoverMs: number } | undefined;
}

export function describeSelf(
  record: BootRecord,
  settings: Settings,
  here: {
    readonly running: ReadonlyMap<string, RunningBucket>;
    readonly unannounced: ReadonlySet<string>;
    readonly leaving: ReadonlySet<string>;
    readonly isStopping: boolean;
    readonly resizing: number | null;
    readonly unsaved: string | null;
  },
  knows: readonly NodeName[],
): Hello {
  const buckets: [name: string, BucketHello][] = [];
  const { running, unannounced, leaving, isStopping, resizing, unsaved } = here;
  const own = newestOf(record.system);
  const cannotSit = unsaved !== null && own !== null && !hasRecord(own, record);
  // its next start would not know that there may be holders to wait for (PROTOCOL.md, 10.11)
  const withheld = unsaved !== null && wasAlwaysAlone(record) ? settings.locks?.bucket : undefined;
  for (const bucket of new Set([...Object.keys(record.buckets), ...running.keys()])) {
    if (unannounced.has(bucket) || bucket === withheld) continue;
    const present = running.get(bucket);
    const chain = chainOf(record, bucket);
    const said: BucketHello = {
      boot: present?.boot ?? idleBoot(record, bucket),
      running: present !== undefined,
      active: present !== undefined && present.activeIn > 0 && present.activeIn === epochOf(chain),
      merged: present?.merged ?? 0,
      ...(troubleOf(present) === null && !cannotSit ? {} : { unwritable: true }),
      ...(present?.isKept === true ? { onDisk: true } : {}),
      leaving: present !== undefined && (isStopping || leaving.has(bucket)),
      epoch: epochOf(chain),
      configs: chain.configs,
      complete: completeSince(chain),
    };
    buckets.push([bucket, said]);
  }
  return {
    name: record.name,
    id: record.id,
    founders: settings.founders,
    clusterSize: settings.clusterSize,
    active: record.active,
    stopping: isStopping,
    ...(unsaved === null ? {} : { unsaved: true }),
    resizing,
    cluster: newestOf(record.system)?.cluster ?? null,
    epoch: epochOf(record.system),
    configs: record.system.configs,
    buckets: Object.fromEntries(buckets),
    knows,
  };
}

/**
 * Without the configurations that the receiver knows by its own Hello: the cluster's are kept for ever, and every
 * deploy may add some. Those of a bucket reach back to a complete one, since the receiver may take them for its own.
 */
export function helloFor(own: Hello, theirs: Hello | null): Hello {
  if (theirs === null || theirs.cluster !== own.cluster) return own;
  const buckets = Object.entries(own.buckets).map(([bucket, said]): [string, BucketHello] => {
    const known = saidOf(theirs, bucket)?.epoch ?? 0;
    const first = known < said.epoch ? Math.min(known + 1, said.complete) : Infinity;
    return [bucket, { ...said, configs: said.configs.filter(({ epoch }) => epoch >= first) }];
  });
  const configs = own.configs.filter(({ epoch }) => epoch > theirs.epoch);
  return { ...own, configs, buckets: Object.fromEntries(buckets) };
}

type Founding = Pick<Hello, 'name' | 'founders' | 'clusterSize'>;

export function isFounder({ name, founders }: Founding): boolean {
  return founders.includes(name);
}

/** Who is no founder may know only one of them, and need not know the size. */
function agreeOnFounding(one: Founding, other: Founding): boolean {
  const common = one.founders.filter((name) => other.founders.includes(name)).length;
  if (isFounder(one) && isFounder(other))
    return one.clusterSize === other.clusterSize && common === one.founders.length && common === other.founders.length;
  const [founder, rest] = isFounder(one) ? [one, other] : [other, one];
  if (!isFounder(founder)) return isGuest(one) === isGuest(other);
  // or it would wait for a vote that is never given
  return common > 0 && !founder.founders.includes(rest.name);
}

/**
 * Why two nodes must not work together, or null. Two founders without a configuration need the same list and cluster
 * size, because two lists could found two clusters; where one has a configuration that one counts; two configurations
 * must be of one cluster.
 */
export function helloRefusal(record: BootRecord, settings: Settings, peer: Hello): string | null {
  const own = newestOf(record.system);
  if (own !== null && peer.cluster !== null) {
    if (own.cluster === peer.cluster) return null;
    const newest = peer.configs.at(-1);
    const theirs = newest === undefined ? `epoch ${peer.epoch}` : describeConfig(newest);
    const isInBoth = own.members.some(({ name }) => newest?.members.some((m) => m.name === name));
    const advice = isInBoth
      ? 'if nodes were started with a wrong or empty data directory, give them the former one; else reset those of one cluster'
      : 'give one of them another cookie, or reset it';
    const alone = [{ ...settings, name: record.name }, peer].find(
      ({ clusterSize, founders, name }) => clusterSize === 1 && founders.includes(name),
    )?.name;
    const why = alone === undefined ? '' : `; as long as ${alone} is started with clusterSize 1 it founds its own`;
    return (
      `${peer.name} belongs to another cluster: this node to ${own.cluster} (${describeConfig(own)}), ` +
      `${peer.name} to ${peer.cluster} (${theirs}); ${advice}, which deletes the values there${why}`
    );
  }
  if (own !== null || peer.cluster !== null) return null;
  if (agreeOnFounding({ ...settings, name: record.name }, peer)) return null;
  const [what, same] =
    settings.clusterSize === peer.clusterSize ? ['other founders', 'list'] : ['another clusterSize', 'size and list'];
  return (
    `${peer.name} was started with ${what}: this node has [${settings.founders.join(', ')}] for a cluster of ${settings.clusterSize}, ` +
    `${peer.name} has [${peer.founders.join(', ')}] for a cluster of ${peer.clusterSize}; start both with the same ${same}`
  );
}

/**
 * A differing size between nodes that do work together: what was given at the start counts for nothing, which has to be
 * said, with the ways out.
 */
export function sizeDifference(record: BootRecord, settings: Settings): string | null {
  const own = newestOf(record.system);
  if (own === null || own.seats === settings.clusterSize || settings.takesAnySize === true) return null;
  const { clusterSize } = settings;
  // with one seat and nobody to join, a node that has lost its folder founds a cluster of its own
  const only = own.seats === 1 ? own.members[0]?.name : undefined;
  const asClient = only === undefined || only === record.name ? '' : `, and with ${only} in join`;
  return (
    `this node was started with clusterSize ${clusterSize}, but the cluster it belongs to has agreed on ${own.seats}, and that counts: ` +
    `if that is meant, start it with ${own.seats} from now on${asClient}; ` +
    `to change it and keep the values, resize the cluster (quorate resize ${clusterSize}, or Cluster.resizeCluster); ` +
    `to found another, stop all its nodes, and have each forget this one ` +
    `(${settings.resetCommand === undefined ? 'quorate reset --data-dir, where there is a folder; ' : ''}here: ${howToForget(settings)})`
  );
}

/** Not a plain `quorate reset`, which would forget the other nodes of this user. */
export function howToForget({ resetCommand }: Settings): string {
  if (resetCommand === undefined) return 'with dataDir: null its stop does that, a recordStorage has to be emptied';
  return `${resetCommand} does that, and deletes any values on its disk`;
}

/** A node of a command, which is gone again soon: it knows no founders, and never gets a seat. */
export function isGuest({ founders }: Settings): boolean {
  return founders.length === 0;
}

export function cannotWrite({ buckets }: Hello): boolean {
  return Object.values(buckets).some(({ unwritable }) => unwritable === true);
}

/** What a node says of a bucket; nothing for a name that only every object has. */
export function saidOf({ buckets }: Hello, bucket: string): BucketHello | undefined {
  return Object.hasOwn(buckets, bucket) ? buckets[bucket] : undefined;
}
