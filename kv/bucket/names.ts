/** The registered names of a bucket's processes. */

export function acceptorName(bucket: string): string {
  return `${bucket}.Acceptor`;
}

export function proposerName(bucket: string): string {
  return `${bucket}.Proposer`;
}

export function learnerName(bucket: string): string {
  return `${bucket}.Learner`;
}

/** The process that makes callers wait for a bucket, instead of failing, while the system thread restarts. */
export function standInName(bucket: string): string {
  return `${bucket}.StandIn`;
}
