/*
 * Membership changes and state transfer (kv/paxos/PROTOCOL.md, 7) for one key. Comments cite its rules.
 *
 * The model asserts that no chosen value is lost and that no purged value returns (`checkNothingIsLost`). It has no
 * values: a ballot stands for the cell that it writes, and any classic ballot may be a tombstone.
 *
 * Simplifications:
 * - All configurations are decided at the start. This allows every schedule that 7.10 and 8.2 allow, and more.
 * - Every request may arrive at any time, repeatedly, or never. A member that is down or has lost its hard state is a
 *   member that takes no further step. A restart with an intact directory only interrupts a state transfer.
 * - A node adopts a configuration when it first acts in it. Adopting it earlier would only refuse more requests.
 * - The first ballot skips its Prepare, which can find nothing. The last skips its Accept, which no ballot can miss.
 * - Registers are independent, so other buckets appear only as the delay between `merge` and `finishTransfer`.
 *
 * Not modeled: the copy before the seal (7.9), destroy, restart, force, and the return of a former member (8.5).
 * register.pml covers reads and retries.
 *
 * `-DOFF=SEAL` switches that rule off, and the search must then fail. `spin -t membership.pml`, with the same
 * definitions, prints the schedule; compile pan.c with -DBFS to get the shortest one. membership.soak.test.ts lists
 * the searches.
 */

/* The rules that can be switched off. */
#define TABLE_OUTLIVES_BUCKET 1
#define SEAL 2
#define EVERY_BUCKET 3
#define ENOUGH_SOURCES 4
#define COMPLETE_SOURCES 5
#define RESYNC 6
#define STOP_AT_NEXT_STEP 7
#define NO_FAST_VALUE 8
#define NO_PURGE 9
#define NO_LATE_ACCEPT 10
#define LOSE_ALL_TABLES 11
#define LOST_EPOCH 12
#ifndef OFF
#define OFF 0
#endif
#define isOff(rule) (OFF == rule)

/* The scope of a search: SIZE initial members, and the steps FIRST and SECOND. */
#define ADD 1
#define REMOVE 2
#define REPLACE 3
#define REPLACE_ITSELF 4
#define ADD_VACANCY 5
#ifndef SIZE
#define SIZE 3
#endif
#ifndef SECOND
#define SECOND 0
#endif
/* The number of ballots (2 or 3), and of members that may lose their tables. */
#ifndef BALLOTS
#define BALLOTS 2
#endif
#ifndef LOSSES
#define LOSSES 0
#endif
#define EPOCHS (SECOND -> 3 : 2)
#define NODES 5
/* Among five members only A and then B run a state transfer. The search would be too large otherwise. */
#define isInScope(n) (SIZE < 5 || n == 0 || n == 1 && node[0].syncedEpoch == 2)

/* Sets of small numbers are bit masks. */
#define has(set, x) (((set) >> (x)) & 1)
#define only(x) (1 << (x))
#define count(set) (has(set, 0) + has(set, 1) + has(set, 2) + has(set, 3) + has(set, 4))
#define max(x, y) ((x) > (y) -> (x) : (y))

typedef Config {
  byte members;
  byte size;
  byte syncEpoch /* the last epoch that required a state transfer of every member */
};
typedef Node {
  /* The hard state (8.1). */
  unsigned epoch : 2;
  unsigned syncedEpoch : 2;
  unsigned lostEpoch : 2;
  /* The table. After a purge, `promised` is the floor. */
  unsigned promised : 3;
  unsigned accepted : 2;
  /* The running state transfer. */
  unsigned transferEpoch : 2;
  unsigned sourceEpoch : 2; /* the configuration in which the sources are complete */
  unsigned sources : 5;     /* the sources that have been read */
  unsigned copied : 2;      /* the choice among them */
  unsigned isMerged : 1
};
/* Ballots are numbered in their order from 1; 0 means none. A fast ballot has no second phase. */
typedef Ballot {
  unsigned epoch : 2;
  unsigned isFast : 1;
  unsigned promises : 5;
  unsigned found : 2; /* the choice among the promises */
  unsigned isPrepared : 1;
  unsigned acceptors : 5
};

Config config[4];
Node node[NODES];
Ballot ballot[4];
byte purged; /* the ballots whose tombstone some member has purged */
byte losses;
hidden byte i, j;

#define isMember(n, e) has(config[e].members, n)
#define quorum(e) (config[e].size / 2 + 1)
#define transferQuorum(e) (count(config[e].members) - quorum(e) + 1)

/* 7.1, 7.6, 7.7: a member votes if it is complete in this epoch or in the previous one. */
#define isComplete(n, e) (isMember(n, e) && node[n].syncedEpoch >= config[e].syncEpoch)
#define wasComplete(n, e) (isComplete(n, e - 1) || isOff(STOP_AT_NEXT_STEP) && node[n].syncedEpoch > 0)
#define isPastLoss(n, e) (e > node[n].lostEpoch || isOff(LOST_EPOCH))
#define mayVote(n, e) (isMember(n, e) && isPastLoss(n, e) && (isComplete(n, e) || wasComplete(n, e)))
/* 7.3: a member refuses the ballots of older epochs. */
#define votesOn(n, b) (b <= BALLOTS && node[n].epoch <= ballot[b].epoch && mayVote(n, ballot[b].epoch))

/* 3.6: the highest classic acceptance, or else a unanimous fast one. */
#define classic(b) (ballot[b].isFast -> 0 : b)
#define choice(a, b) (a == b -> a : max(classic(a), classic(b)))
/* 3.7: a fast ballot needs all members, a classic one a quorum. */
#define isUnanimous(b) (ballot[b].acceptors == config[ballot[b].epoch].members)
#define isChosen(b) (ballot[b].isFast -> isUnanimous(b) : count(ballot[b].acceptors) >= quorum(ballot[b].epoch))

/*
 * A ballot that may write builds on every chosen ballot below it: it has found that ballot or a later classic one.
 * After a purge it may also start from nothing, or from a new fast value.
 */
#define mayWrite(b) (ballot[b].isPrepared || ballot[b].isFast && isChosen(b))
#define buildsOn(b, a) (ballot[b].found == a || classic(ballot[b].found) > a)
#define startsAfterPurge(b, a) ((purged & (only(b) - only(a))) != 0 && (ballot[b].found == 0 || ballot[b].found > a))
inline checkNothingIsLost() {
  for (i : 1 .. BALLOTS) {
    for (j : i + 1 .. BALLOTS) {
      assert(!isChosen(i) || !mayWrite(j) || buildsOn(j, i) || startsAfterPurge(j, i))
    }
  }
  skip /* Spin rejects a d_step that ends with a loop. */
}

/* 3.2. The proposer continues with the first quorum of promises. */
#define mayPromise(n, b) (votesOn(n, b) && b >= node[n].promised && \
  !ballot[b].isFast && !ballot[b].isPrepared && !has(ballot[b].promises, n))
inline promise(n, b) {
  printf("%c promises ballot %d in epoch %d and reports %d\n", 'A' + n, b, ballot[b].epoch, node[n].accepted);
  node[n].epoch = ballot[b].epoch;
  node[n].promised = b;
  ballot[b].found = (ballot[b].promises == 0 -> node[n].accepted : choice(ballot[b].found, node[n].accepted));
  ballot[b].promises = ballot[b].promises | only(n);
  if
  :: count(ballot[b].promises) == quorum(ballot[b].epoch) ->
    ballot[b].isPrepared = true;
    ballot[b].promises = 0;
    checkNothingIsLost()
  :: else
  fi
}

/* 3.3, 3.4, and two restrictions of 7.6. A member may already hold the cell because it has inherited it. */
#define mayAcceptFast(n, b) (ballot[b].isFast && b >= node[n].promised && \
  (node[n].accepted == 0 || node[n].accepted == b) && (isComplete(n, ballot[b].epoch) || isOff(NO_FAST_VALUE)))
#define mayAcceptClassic(n, b) (ballot[b].isPrepared && b < BALLOTS && \
  (b >= node[n].promised || node[n].accepted == b && (isChosen(b) || isOff(NO_LATE_ACCEPT))))
#define mayAccept(n, b) \
  (votesOn(n, b) && !has(ballot[b].acceptors, n) && (mayAcceptFast(n, b) || mayAcceptClassic(n, b)))
inline accept(n, b) {
  printf("%c accepts ballot %d in epoch %d (fast: %d)\n", 'A' + n, b, ballot[b].epoch, ballot[b].isFast);
  node[n].epoch = ballot[b].epoch;
  node[n].promised = max(node[n].promised, b);
  node[n].accepted = b;
  ballot[b].acceptors = ballot[b].acceptors | only(n);
  checkNothingIsLost()
}

/* 6.1, 6.2, and the remaining restriction of 7.6. */
#define mayPurge(n, b) (votesOn(n, b) && !ballot[b].isFast && isUnanimous(b) && \
  node[n].accepted == b && node[n].promised == b && (isComplete(n, ballot[b].epoch) || isOff(NO_PURGE)))
inline purge(n, b) {
  printf("%c purges ballot %d\n", 'A' + n, b);
  node[n].accepted = 0;
  node[n].promised = b + 1;
  purged = purged | only(b)
}

inline forgetSources(n) {
  node[n].sourceEpoch = 0;
  node[n].sources = 0;
  node[n].copied = 0
}

inline endTransfer(n) {
  forgetSources(n);
  node[n].transferEpoch = 0;
  node[n].isMerged = false
}

/* 7.3, 7.5: the sources are read at different times, and each is sealed first. */
#define hasEnoughSources(n) \
  (count(node[n].sources) >= (isOff(ENOUGH_SOURCES) -> 1 : transferQuorum(node[n].sourceEpoch)))
#define isSource(s, e) (isComplete(s, e) || isOff(COMPLETE_SOURCES) && isMember(s, e))
#define mayRead(n, s) \
  (node[n].sourceEpoch != 0 && isSource(s, node[n].sourceEpoch) && !has(node[n].sources, s) && !hasEnoughSources(n))
inline read(n, s) {
  printf("%c reads %d from %c\n", 'A' + n, node[s].accepted, 'A' + s);
  node[s].epoch = (isOff(SEAL) -> node[s].epoch : max(node[s].epoch, node[n].transferEpoch));
  node[n].copied = (node[n].sources == 0 -> node[s].accepted : choice(node[n].copied, node[s].accepted));
  node[n].sources = node[n].sources | only(s)
}

/*
 * 7.2, 7.5: a transfer for epoch e begins by reading s, which is complete in epoch `from`. It replaces a running
 * transfer, as after a crash or the failure of a source.
 */
#define mayStart(n, s, e, from) (isInScope(n) && e <= EPOCHS && e >= node[n].epoch && \
  isMember(n, e) && !isComplete(n, e) && isPastLoss(n, e) && isSource(s, from))
inline start(n, s, e, from) {
  printf("%c starts a transfer for epoch %d from members of epoch %d\n", 'A' + n, e, from);
  endTransfer(n);
  node[n].epoch = e;
  node[n].transferEpoch = e;
  node[n].sourceEpoch = from;
  read(n, s)
}

/* 7.4. The member keeps its own acceptance unless the sources have a classic one that takes precedence. */
#define mayMerge(n) (node[n].sourceEpoch != 0 && hasEnoughSources(n))
inline merge(n) {
  if
  :: node[n].accepted == 0 || classic(node[n].copied) > classic(node[n].accepted) ->
    node[n].accepted = node[n].copied;
    node[n].promised = max(node[n].promised, node[n].copied)
  :: else
  fi;
  printf("%c merges and holds %d\n", 'A' + n, node[n].accepted);
  forgetSources(n);
  node[n].isMerged = true
}

/* 7.4. The transfer counts for the epoch that its sources adopted, even if the member has adopted a later one. */
#define mayFinishTransfer(n) (node[n].isMerged || isOff(EVERY_BUCKET) && node[n].transferEpoch != 0)
inline finishTransfer(n) {
  printf("%c finishes its transfer for epoch %d\n", 'A' + n, node[n].transferEpoch);
  node[n].syncedEpoch = node[n].transferEpoch;
  endTransfer(n)
}

inline clearTable(n) {
  printf("%c loses its table\n", 'A' + n);
  node[n].promised = 0;
  node[n].accepted = 0
}

/* 7.7: a member that loses this table is no longer complete, whatever its other tables hold. */
#define mayLoseTables(n) (losses < LOSSES && node[n].syncedEpoch != 0)
inline loseTables(n) {
  losses++;
  clearTable(n);
  endTransfer(n);
  node[n].lostEpoch = node[n].epoch;
  node[n].syncedEpoch = (isOff(LOSE_ALL_TABLES) -> node[n].syncedEpoch : 0)
}

/* Options of the loop below, for ballot b and for source s. */
#define VOTE(b) \
  :: d_step { mayPromise(n, b) -> promise(n, b) } \
  :: d_step { mayAccept(n, b) -> accept(n, b) } \
  :: d_step { mayPurge(n, b) -> purge(n, b) }
#define START(s, e, from) :: d_step { mayStart(n, s, e, from) -> start(n, s, e, from) }
#define COPY(s) \
  START(s, 1, 1) START(s, 2, 1) START(s, 2, 2) START(s, 3, 2) START(s, 3, 3) \
  :: d_step { mayRead(n, s) -> read(n, s) }

proctype Member(byte n) {
end:
  do
  VOTE(1) VOTE(2) VOTE(3)
  COPY(0) COPY(1) COPY(2) COPY(3) COPY(4)
  :: d_step { mayMerge(n) -> merge(n) }
  :: d_step { mayFinishTransfer(n) -> finishTransfer(n) }
  :: d_step { mayLoseTables(n) -> loseTables(n) }
  /* The bucket stops on this node. That has no effect on the table. */
  :: d_step { isOff(TABLE_OUTLIVES_BUCKET) && node[n].promised != 0 -> clearTable(n) }
  od
}

/* Derives configuration e from its predecessor. A step may remove the member `leaver` and add the node `joiner`. */
inline decide(e, step, leaver, joiner) {
  config[e].members = config[e - 1].members;
  config[e].size = config[e - 1].size;
  if
  :: step == ADD ->
    config[e].members = config[e].members | only(joiner);
    config[e].size = max(config[e].size, count(config[e].members))
  :: step == REMOVE -> config[e].members = config[e].members & ~only(leaver); config[e].size--
  :: step == REPLACE -> config[e].members = config[e].members & ~only(leaver) | only(joiner)
  :: step == ADD_VACANCY -> config[e].size++
  :: else
  fi;
  /* 7.6: a step that lowers the number of sources requires a state transfer of every member. */
  config[e].syncEpoch = (transferQuorum(e) < transferQuorum(e - 1) && !isOff(RESYNC) -> e : config[e - 1].syncEpoch);
  printf("epoch %d has size %d and the member mask %d\n", e, config[e].size, config[e].members)
}

init {
  byte x;
  atomic {
    config[1].members = only(SIZE) - 1;
    config[1].size = SIZE;
    config[1].syncEpoch = 1;
    for (x : 0 .. SIZE - 1) {
      node[x].epoch = 1;
      node[x].syncedEpoch = 1
    }

    /* The initial members are interchangeable. The first step removes the last one, the second A or the joiner. */
    decide(2, FIRST, SIZE - 1, SIZE);
    if
    :: SECOND != 0 -> decide(3, SECOND, 0, SIZE + isMember(SIZE, 2))
    :: (SECOND == REMOVE || SECOND == REPLACE) && isMember(SIZE, 2) -> decide(3, SECOND, SIZE, SIZE + 1)
    :: else
    fi;

    /* 2.1: ballots are ordered by their epoch first. */
    for (x : 1 .. BALLOTS) {
      ballot[x].epoch = max(1, ballot[x - 1].epoch);
      do
      :: ballot[x].epoch < EPOCHS -> ballot[x].epoch++
      :: break
      od;
      if
      :: ballot[x].isFast = true
      :: skip
      fi
    }

    ballot[1].isPrepared = !ballot[1].isFast;

    for (x : 0 .. NODES - 1) {
      run Member(x)
    }
  }
}
