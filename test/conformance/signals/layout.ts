/** Assigns agents to the worker threads in round-robin order, or to thread 0 if the node has no workers. */

const layout = { threads: 0, next: 0 };

/** Sets the number of worker threads, and the thread that was used last, for agents spawned from this thread. */
export function spreadOver(threads: number, last: number = 0): void {
  layout.threads = threads;
  layout.next = last;
}

export function threadCount(): number {
  return layout.threads;
}

export function nextThread(): number {
  if (layout.threads === 0) return 0;
  layout.next = (layout.next % layout.threads) + 1;
  return layout.next;
}
