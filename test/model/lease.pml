/*
 * The node lease and one lock, over linearizable registers with versions. A node holds the lock under its lease, a
 * watcher expires that lease, and a rival competes for the lock. Every step may be delayed without limit, which also
 * covers pauses and lost messages. The only exception is that a holder stops at most S after its deadline.
 *
 * Time is discrete. In each tick, each clock independently advances by 1 or 2 units, so the nominal rate is 1.5 and
 * rho is 1/3. F and T are in clock units and S is in ticks. T (1 - rho) > F (1 + rho) + S (1 - rho^2) then becomes
 * T > 2 (F + S). Steps within a tick happen in any order.
 *
 * Asserted whenever a holder starts: no other holder is working, and its token is higher than all earlier tokens.
 *
 * The rival's lease never expires: two holders can overlap only if the earlier one loses its queue entry, and that
 * depends on its own lease alone. The watcher follows one version at a time, and each lease requests the lock once.
 * Not modeled: fenced takeover, which lets holders overlap, and immediate expiry when a node is known to be gone.
 *
 * `-DOFF=COMPARE` disables that rule, and `-DREACH=TAKEOVER` asserts that no takeover happens. Both searches must fail.
 * `spin -t lease.pml`, with the same definitions, then prints the steps. lease.soak.test.ts lists all searches.
 */

#define F 2
#define S 2
#ifndef T
#define T 9
#endif
/* The node uses the lease ids from 0 to LEASES - 1, in order. */
#ifndef LEASES
#define LEASES 2
#endif
#define RIVAL LEASES
/* How many writes the first lease accepts, including its creation. Each later lease accepts one write fewer. */
#ifndef WRITES
#define WRITES 2
#endif

mtype = { WAIT_FROM_RETURN, DEADLINE_FROM_SEND, COMPARE, FRESH_ID, CREATE_FIRST, VALID_GRANT, STOP_FIRST };
mtype = { TAKEOVER, RENEWED, REQUEUED, EXCLUSION, TOKENS };
mtype = { IDLE, SENT, APPLIED, WAITING };
#ifndef OFF
#define OFF 0
#endif
#ifndef REACH
#define REACH 0
#endif
/* The name of an assertion to skip, so that a control can test the other assertion. */
#ifndef SKIP
#define SKIP 0
#endif
#define isOff(rule) (OFF == rule)
#define reached(what) assert(REACH != what)

/* The lease registers. A version keeps increasing across deletion. */
bool exists[LEASES];
byte version[LEASES];

/* The lock register. The first entry of the queue has the lock. */
chan queue = [LEASES + 2] of { byte };
byte lockVersion;

/* Messages in flight, by lease. Each takes effect at any later time, or never. */
bool lateWrite[LEASES], enqueuing[LEASES], releasing[LEASES], seenAbsent[LEASES];
byte grant[LEASES + 1];

/* The node. `left` counts down to the deadline, and `offered` to F after the current write was sent. */
byte lease, left, offered, overdue;
mtype write = IDLE;
bool created, requested, working;
#define isValid (left > 0)

/* The watcher. `wait` counts down from T. */
mtype watch = IDLE;
byte watched, seen, wait;

bool rivalWorking;
byte lastToken;

inline commit(l) { exists[l] = true; version[l]++; printf("lease %d has version %d\n", l, version[l]) }

/* A creation always writes. A renewal rewrites the register only if it still exists. */
#define canWrite(l, isCreation) (version[l] < WRITES - l && (isCreation || exists[l]))

/* The token is the version of the write that put the entry first. */
inline grantToFirst() { if :: queue?<first> -> grant[first] = lockVersion; first = 0 :: empty(queue) fi }

inline enqueue(l) {
  queue!l; lockVersion++; printf("lease %d queues\n", l);
  if :: len(queue) == 1 -> grantToFirst() :: else fi
}

inline dequeue(l) {
  lockVersion++; printf("lease %d leaves the queue\n", l);
  if :: queue?[eval(l)] -> queue?_; grantToFirst() :: else -> queue??eval(l) fi
}

inline start(l, isWorking) {
  printf("lease %d starts with token %d\n", l, grant[l]);
  assert(SKIP == EXCLUSION || !(working || rivalWorking));
  assert(SKIP == TOKENS || grant[l] > lastToken);
  isWorking = true; lastToken = grant[l]; grant[l] = 0
}

/* The outcome is unknown, so a write that has not taken effect yet may still do so. */
inline stopWaitingForWrite() { lateWrite[lease] = lateWrite[lease] || write == SENT; write = IDLE; offered = 0 }

active proctype node() {
  do
  :: d_step { write == IDLE && (isValid || !created) -> write = SENT; offered = F; printf("node sends a write\n") }
  :: d_step { write == SENT && canWrite(lease, !created) -> commit(lease); write = APPLIED }
  /* A reply after the deadline does not revive the lease. */
  :: d_step { write == APPLIED && (isValid || !created) ->
       if :: working && offered > left -> reached(RENEWED) :: else fi;
       left = (created && isOff(DEADLINE_FROM_SEND) -> F : offered);
       created = true; write = IDLE; offered = 0; printf("node gets the reply\n") }
  :: d_step { write != IDLE && created -> stopWaitingForWrite() }
  /* An absent lease counts as expired, so a request must not name a lease before its creation is confirmed. */
  :: d_step { !requested && (isValid || isOff(CREATE_FIRST)) -> requested = true; enqueuing[lease] = true }
  :: d_step { grant[lease] > 0 && !working && (isValid || isOff(VALID_GRANT)) ->
       start(lease, working); if :: lease > 0 -> reached(REQUEUED) :: else fi }
  :: d_step { working -> working = false; overdue = 0; printf("node stops working\n") }
  /* A graceful release abandons the lease early and then deletes it without a comparison. */
  :: d_step { isValid && (!working || isOff(STOP_FIRST)) -> left = 0; releasing[lease] = true }
  :: d_step { !isValid && !working && (created || write != IDLE) && lease + 1 < LEASES ->
       stopWaitingForWrite(); created = false; requested = false; grant[lease] = 0;
       lease = (isOff(FRESH_ID) -> lease : lease + 1); printf("node continues with lease %d\n", lease) }
  od
}

active proctype rival() {
  byte first;
  d_step { enqueue(RIVAL) };
end:
  d_step { grant[RIVAL] > 0 ->
    if :: lastToken > 0 && lease == 0 && !releasing[0] -> reached(TAKEOVER) :: else fi;
    start(RIVAL, rivalWorking) };
  d_step { rivalWorking = false; dequeue(RIVAL) }
}

/* Applies the operations on one lease that no node waits for. */
active [LEASES] proctype store() {
  byte l = _pid - 2, first;
  do
  :: d_step { lateWrite[l] && canWrite(l, version[l] == 0) -> commit(l) }
  :: d_step { releasing[l] && exists[l] -> exists[l] = false; printf("lease %d is released\n", l) }
  :: d_step { enqueuing[l] && len(queue) <= LEASES -> enqueuing[l] = false; enqueue(l) }
  /* Reading the lease and removing its entry are separate operations, because they use different registers. */
  :: d_step { queue??[eval(l)] && !exists[l] && !seenAbsent[l] -> seenAbsent[l] = true }
  :: d_step { queue??[eval(l)] && seenAbsent[l] -> dequeue(l) }
  od
}

inline forget() { watch = IDLE; watched = 0; seen = 0; wait = 0 }

active proctype watcher() {
  do
  :: atomic { watch == IDLE ->
       do :: watched < LEASES - 1 -> watched++ :: break od;
       watch = SENT; wait = (isOff(WAIT_FROM_RETURN) -> T : 0) }
  :: d_step { watch == SENT && exists[watched] -> seen = version[watched]; watch = APPLIED }
  /* A hint can be about any write that was ever committed. */
  :: atomic { watch == SENT && version[watched] > 0 && !isOff(WAIT_FROM_RETURN) ->
       seen = version[watched]; do :: seen > 1 -> seen-- :: break od; watch = APPLIED }
  :: d_step { watch == APPLIED ->
       watch = WAITING; wait = (isOff(WAIT_FROM_RETURN) -> wait : T);
       printf("watcher learns version %d of lease %d\n", seen, watched) }
  :: d_step { watch == WAITING && wait == 0 && exists[watched] && (version[watched] == seen || isOff(COMPARE)) ->
       exists[watched] = false; printf("watcher expires lease %d\n", watched); forget() }
  :: d_step { watch != IDLE -> forget() }
  od
}

#define minus(timer, units) (timer > units -> timer - units : 0)

/* Time cannot pass while a holder is S beyond its deadline, which forces the holder to stop. */
active proctype time() {
  do
  :: atomic { overdue < S -> printf("tick\n");
       overdue = overdue + (working && !isValid);
       if
       :: left = minus(left, 1); offered = minus(offered, 1)
       :: left > 1 || offered > 1 -> left = minus(left, 2); offered = minus(offered, 2)
       fi;
       if :: wait = minus(wait, 1) :: wait > 1 -> wait = wait - 2 fi }
  od
}
