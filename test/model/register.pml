/*
 * The register protocol (kv/paxos/PROTOCOL.md) for one key, with three members, two proposers and one configuration
 * change. Comments cite its rules.
 *
 * The network is the set of all requests that were sent. A request may arrive at any member at any later time,
 * repeatedly, or never. A reply is kept until its proposer continues, which it may do with any quorum of replies.
 *
 * Asserted in every reachable state:
 * - `checkChosen`: the chosen cells form one lineage (9.3), so an incarnation of the key has one value. No operation is
 *   applied twice (1.2).
 * - `answer`: no answer is older than an answer that was given before its operation began (9.9). An erased value
 *   therefore never returns (1.3), and a new incarnation has a higher ballot than all earlier ones (1.4).
 * - `choose`: a cell that is known to be chosen really is chosen (3.8).
 *
 * With `-DEARLY=1`, the first proposer creates the key as a change does (3.10): its fast cell has the round before that
 * of its Prepare, and its next operation starts with an Accept at the ballot of that Prepare (3.16).
 *
 * Not modeled: the next ballots of Accepts (3.4), lifetimes (5; any value may be erased at any time), and the
 * limit of a cell's history (2.4). The only configuration change is one replacement, so that reads and retries meet
 * inherited acceptances. membership.pml models the other steps.
 *
 * `-DOFF=306` disables rule 3.6, and `-DREACH=FORGOTTEN` asserts that no key is ever purged. Both searches must fail.
 * `spin -t register.pml`, with the same definitions, then prints the steps. register.soak.test.ts lists all searches.
 */

#ifndef OFF
#define OFF 0
#endif
#ifndef REACH
#define REACH 0
#endif
#define isOff(rule) (OFF == rule)
#define reached(what) assert(REACH != what)
#define FAST_CHOSEN 1
#define FORGOTTEN 2
#define PUT_AGAIN 3
#define READ_AFTER_ERASE 4
#define JOINER_DECIDES 5
#define PREPARE_SKIPPED 6
#define OFFER_HELD 7

/* The operations that each proposer runs in order, and whether the configuration changes meanwhile. */
#define PUT 1
#define ERASE 2
#define READ 3
#define PLAN(...) PLAN_OF(__VA_ARGS__, 0, 0)
#define PLAN_OF(one, two, three, ...) ((one) + 4 * (two) + 16 * (three))
#ifndef FIRST
#define FIRST PUT
#endif
#ifndef SECOND
#define SECOND ERASE,READ
#endif
#ifndef CHANGE
#define CHANGE 0
#endif
#ifndef EARLY
#define EARLY 0
#endif
/* The number of ballots that the two proposers may use in total. */
#ifndef ATTEMPTS
#define ATTEMPTS 3
#endif

/* Sets of small numbers are bit masks. */
#define has(set, x) (((set) >> (x)) & 1)
#define only(x) (1 << (x))
#define isMany(set) (((set) & ((set) - 1)) != 0)
#define max(x, y) ((x) > (y) -> (x) : (y))

/* 2.1: ballots (epoch, round, proposer) are numbered in their order from 1; 0 means none. */
#define PROPOSERS 2
#define LAST 12
#define PER_EPOCH (CHANGE -> 6 : 12)
#define ballot(p, k) (PROPOSERS * (k) + (p) + 1)
#define proposerOf(b) (((b) - 1) % PROPOSERS)
#define epochOf(b) ((b) > PER_EPOCH -> 2 : 1)
/* 3.10: the ballot of the fast cell that comes with a Prepare. */
#define isEarly(p) (EARLY && (p) == 0)
#define offerAt(b) (isEarly(proposerOf(b)) && (b) > PROPOSERS -> (b) - PROPOSERS : (b))
/* 6.2: (epoch, round + 1, 0) */
#define floorAbove(b) (((b) - 1) / PROPOSERS * PROPOSERS + PROPOSERS + 1)

/* 7: in epoch 2 member D replaces C. */
#define A 0
#define B 1
#define C 2
#define D 3
#define MEMBERS 4
#define membersOf(e) ((e) == 1 -> 7 : 11)
#define isQuorum(set) isMany(set)

/* An acceptance encodes its ballot and whether it was fast (3.3); 0 means none. It determines one cell (9.2). */
#define classic(b) (2 * (b))
#define fast(b) (2 * (b) + 1)
#define isFast(a) ((a) & 1)
#define ballotOf(a) ((a) / 2)

/* 2.4: a cell is the set of the ballots that changed it, plus LIVE unless it is a tombstone. The last put is its value. */
#define LIVE 1
#define changesOf(cell) ((cell) & ~LIVE)
#define cellAt(a) (isFast(a) -> LIVE | only(ballotOf(a)) : written[ballotOf(a)])

/* 3.7 */
#define isChosen(a) \
  (isFast(a) && !isOff(307) -> accepters[a] == membersOf(epochOf(ballotOf(a))) : isQuorum(accepters[a]))

/* 2.2, 2.3: the member has no entry for the key while `promised` is 0. `floor` is the low-water mark. */
typedef Member {
  unsigned epoch : 2;
  unsigned promised : 4;
  unsigned accepted : 5;
  unsigned floorBefore : 4;
  unsigned floor : 4
};
typedef Reply {
  unsigned accepted : 5;
  unsigned floorBefore : 4;
  unsigned isOwn : 1
};
#define IDLE 0
#define READING 1
#define PREPARING 2
#define ACCEPTING 3
typedef Proposing {
  unsigned plan : 6;
  unsigned kind : 2;
  unsigned phase : 2;
  unsigned ballot : 4;
  unsigned answered : 4; /* the members that have replied */
  unsigned life : 4;     /* the incarnation to erase */
  unsigned since : 5;    /* the newest answer when the operation began */
  unsigned result : 5;
  short offers           /* 3.12: the ballots at which the operation has offered its change */
};

Member member[MEMBERS];
Proposing proposer[PROPOSERS];
Reply reply[8]; /* MEMBERS for each proposer */
#define replyTo(p, m) reply[(p) * MEMBERS + (m)]

/* The ballots of the requests that were sent, the cell of each Accept, and the members that made each acceptance. */
short prepares, fasts, accepts;
short written[LAST + 1];
byte accepters[2 * LAST + 2];

/* For the assertions. An answer is twice the ballot that created the value, plus 1 if the value has been erased. */
byte newestAnswer;
short forgottenAt, firstOffers;

byte mergedFrom; /* the first of D's two sources, as a set */
byte attempts;
byte b, quorum; /* the arguments of the current step, and 0 between steps */
bool isHinted;
/* These are valid only within one d_step, because pan does not restore hidden variables. */
hidden short i, j, k, found, cell, changes, oldest;
hidden byte choice, isKnown, isUnanimous, isForgotten, holders;

/* 9.3: of any two chosen cells, the later contains the changes of the earlier, unless a purge lies between them. */
inline checkChosen() {
  changes = 0;
  for (i : 2 .. 2 * LAST + 1) {
    if
    :: isChosen(i) ->
      changes = changes | changesOf(cellAt(i));
      for (j : i + 1 .. 2 * LAST + 1) {
        if
        :: isChosen(j) && (changesOf(cellAt(i)) & ~cellAt(j)) != 0 ->
          found = forgottenAt >> ballotOf(i) << ballotOf(i);
          assert((found & (only(ballotOf(j)) - 1)) != 0 && (changesOf(cellAt(i)) & cellAt(j)) == 0)
        :: else
        fi
      }
    :: else
    fi
  }
  /* 1.2: no operation is applied twice. Its offers run from its first offer up to its proposer's next first offer. */
  for (i : 1 .. LAST) {
    if
    :: has(changes, i) ->
      j = i + PROPOSERS;
      do
      :: j <= LAST && !has(firstOffers, j) -> assert(!has(changes, j)); j = j + PROPOSERS
      :: else -> break
      od
    :: else
    fi
  }
}

inline accept(m, a) {
  member[m].accepted = a;
  if
  :: !has(accepters[a], m) ->
    accepters[a] = accepters[a] | only(m);
    if
    :: isChosen(a) ->
      checkChosen();
      if
      :: isFast(a) -> reached(FAST_CHOSEN)
      :: m == D -> reached(JOINER_DECIDES)
      :: else
      fi
    :: else
    fi
  :: else
  fi
}

inline sendReply(m, p) {
  found = member[m].accepted;
  replyTo(p, m).accepted = found;
  replyTo(p, m).floorBefore = (member[m].promised == 0 -> member[m].floor : member[m].floorBefore);
  /* 3.8: an acceptance counts only if it is of this epoch and was not inherited. */
  replyTo(p, m).isOwn = has(accepters[found], m) && epochOf(ballotOf(found)) == member[m].epoch;
  proposer[p].answered = proposer[p].answered | only(m)
}

/* 3.1, 7.3, 7.4: D enters epoch 2 when its state transfer is complete. */
#define isActive(m, e) (has(membersOf(e), m) && (member[m].epoch == e || isOff(301) && member[m].epoch > e))
/* 3.2, 3.4 */
#define isAllowed(m, x) \
  (member[m].promised != 0 -> x >= member[m].promised || isOff(304) : x >= member[m].floor || isOff(603))
/* Whether the request can arrive and would have an effect. */
#define getsPrepare(m, x) (has(prepares, x) && isActive(m, epochOf(x)) && isAllowed(m, x) && \
  (member[m].promised != x || has(fasts, x) && member[m].accepted == fast(offerAt(x)) && \
  !has(accepters[fast(offerAt(x))], m)))
#define getsAccept(m, x) (has(accepts, x) && isActive(m, epochOf(x)) && isAllowed(m, x) && \
  (member[m].accepted != classic(x) || !has(accepters[classic(x)], m)))
/* 6.1, 6.2 */
#define getsForget(m, x) (has(accepts, x) && !(written[x] & LIVE) && \
  (accepters[classic(x)] == membersOf(epochOf(x)) || isOff(601) && isQuorum(accepters[classic(x)])) && \
  isActive(m, epochOf(x)) && member[m].accepted == classic(x) && (member[m].promised == x || isOff(602)))

/* Reduces the state space: drops requests that all members refuse, and acceptances that can never be chosen. */
#define mayTake(m, x) (has(membersOf(epochOf(x)), m) && (member[m].epoch == 0 || isOff(602) || \
  (member[m].epoch <= epochOf(x) || isOff(301)) && isAllowed(m, x)))
inline tidy() {
  for (i : 1 .. LAST) {
    if
    :: has(prepares | accepts, i) && !mayTake(A, i) && !mayTake(B, i) && !mayTake(C, i) && !mayTake(D, i) ->
      prepares = prepares & ~only(i);
      if
      :: has(fasts, i) && !isChosen(fast(offerAt(i))) -> accepters[fast(offerAt(i))] = 0; fasts = fasts & ~only(i)
      :: else
      fi;
      if
      :: !isChosen(classic(i)) -> accepters[classic(i)] = 0
      :: else
      fi
    :: else
    fi
  }
}

inline onPrepare(m) {
  k = offerAt(b);
  if
  :: member[m].promised == 0 -> member[m].floorBefore = member[m].floor
  :: else
  fi;
  if
  :: has(fasts, b) && member[m].accepted == 0 && member[m].promised < k &&
     (k >= member[m].floorBefore || isOff(303) || isOff(603)) -> accept(m, fast(k))
  :: has(fasts, b) && member[m].accepted == fast(k) -> accept(m, fast(k))
  :: else
  fi;
  member[m].promised = (isOff(316) && member[m].accepted == fast(k) -> k : b);
  if
  :: proposer[proposerOf(b)].ballot == b && proposer[proposerOf(b)].phase == PREPARING -> sendReply(m, proposerOf(b))
  :: else
  fi
}

inline onAccept(m) {
  if
  :: member[m].promised == 0 -> member[m].floorBefore = member[m].floor
  :: else
  fi;
  member[m].promised = max(b, member[m].promised);
  accept(m, classic(b))
}

inline onForget(m) {
  member[m].floor = max(member[m].floor, floorAbove(b));
  member[m].promised = 0;
  member[m].accepted = 0;
  member[m].floorBefore = 0;
  forgottenAt = forgottenAt | only(b);
  reached(FORGOTTEN)
}

/* 7.4, 7.5: D copies from two members of epoch 1. It reads each of them some time after that member was sealed. */
inline merge(m) {
  if
  :: mergedFrom == 0 ->
    mergedFrom = only(m);
    member[D].accepted = member[m].accepted;
    member[D].floorBefore = member[m].floorBefore;
    member[D].floor = member[m].floor
  :: else ->
    i = member[D].accepted;
    j = member[m].accepted;
    if
    :: i == j -> choice = j
    :: else -> choice = max((isFast(i) -> 0 : i), (isFast(j) -> 0 : j))
    fi;
    member[D].floor = max(member[D].floor, member[m].floor);
    member[D].floorBefore = (choice == 0 -> 0 : max(member[D].floor, max(member[D].floorBefore, member[m].floorBefore)));
    member[D].accepted = choice;
    member[D].promised = ballotOf(choice);
    member[D].epoch = 2;
    mergedFrom = 0
  fi
}

/* 3.6, 3.8: computes the choice among the replies of `quorum`, and whether it is known to be chosen. */
inline choose(p) {
  choice = 0;
  isUnanimous = true;
  found = 0;
  for (i : 0 .. MEMBERS - 1) {
    if
    :: has(quorum, i) ->
      j = replyTo(p, i).accepted;
      isUnanimous = isUnanimous && isFast(j) && (found == 0 || found == j);
      found = j;
      if
      :: !isFast(j) || isOff(306) -> choice = max(choice, j)
      :: else
      fi
    :: else
    fi
  }
  if
  :: choice == 0 && isUnanimous -> choice = found
  :: else
  fi;
  cell = cellAt(choice);
  holders = 0;
  for (i : 0 .. MEMBERS - 1) {
    if
    :: has(quorum, i) && choice != 0 && replyTo(p, i).accepted == choice && (replyTo(p, i).isOwn || isOff(308)) ->
      holders = holders | only(i)
    :: else
    fi
  }
  isKnown = (isFast(choice) -> holders == membersOf(epochOf(proposer[p].ballot)) : isQuorum(holders));
  assert(!isKnown || isChosen(choice));
  isKnown = isKnown || isHinted && choice != 0 && isChosen(choice)
}

inline clearReplies(p) {
  proposer[p].answered = 0;
  for (i : 0 .. MEMBERS - 1) {
    replyTo(p, i).accepted = 0;
    replyTo(p, i).floorBefore = 0;
    replyTo(p, i).isOwn = 0
  }
}

inline finish(p) {
  proposer[p].kind = 0;
  proposer[p].phase = IDLE;
  proposer[p].life = 0;
  proposer[p].since = 0;
  proposer[p].result = 0;
  proposer[p].offers = 0;
  clearReplies(p)
}

/* Checks and records the result of an operation. 0 means that the key never existed or was purged. */
inline answer(p, what) {
  found = what;
  printf("proposer %d answers %d\n", p, found);
  if
  :: found == 0 && proposer[p].since != 0 ->
    /* The value that existed when the operation began is gone, so some operation must have erased it. */
    found = proposer[p].since | 1;
    isForgotten = has(proposer[p].since, 0);
    for (i : 1 .. LAST) {
      isForgotten = isForgotten || has(accepts, i) && !(written[i] & LIVE) && has(written[i], found / 2)
    }
    assert(isForgotten)
  :: else
  fi;
  assert(found >= proposer[p].since);
  if
  :: proposer[p].kind == PUT && has(proposer[p].since, 0) && found > proposer[p].since && forgottenAt != 0 -> reached(PUT_AGAIN)
  :: proposer[p].kind == READ && has(proposer[p].since, 0) -> reached(READ_AFTER_ERASE)
  :: else
  fi;
  newestAnswer = max(newestAnswer, found);
  finish(p)
}

inline write(p, content) {
  printf("proposer %d writes %d at %d\n", p, content, proposer[p].ballot);
  written[proposer[p].ballot] = content;
  accepts = accepts | only(proposer[p].ballot);
  proposer[p].phase = ACCEPTING;
  clearReplies(p)
}

inline offer(p, at) {
  if
  :: proposer[p].offers == 0 -> firstOffers = firstOffers | only(at)
  :: else
  fi;
  proposer[p].offers = proposer[p].offers | only(at)
}

/* Sets `found` to the answer for `cell`. Its last change is a put, or the erase of the put before it. */
inline describe() {
  found = LAST;
  do
  :: found > 0 && !has(cell, found) -> found--
  :: else -> break
  od;
  if
  :: found > 0 && !(cell & LIVE) ->
    found--;
    do
    :: !has(cell, found) -> found--
    :: else -> break
    od;
    found = 2 * found + 1
  :: else -> found = 2 * found
  fi
}

/* 3.11 to 3.13 */
inline decide(p) {
  choose(p);
  changes = proposer[p].offers & ~only(proposer[p].ballot);
  oldest = changes & -changes;
  /* A retry may answer without writing only if none of its earlier offers can still be chosen. */
  isKnown = isKnown && (changes == 0 || !isFast(choice) && changes < only(ballotOf(choice)));
  isForgotten = false;
  for (i : 0 .. MEMBERS - 1) {
    isForgotten = isForgotten || has(quorum, i) && changes != 0 && oldest < only(replyTo(p, i).floorBefore)
  }
  /* A member that still holds the first offer has accepted no tombstone since. */
  for (i : 0 .. MEMBERS - 1) {
    j = replyTo(p, i).accepted;
    if
    :: isForgotten && has(quorum, i) && j != 0 && (only(ballotOf(j)) == oldest || isOff(3131)) ->
      isForgotten = false;
      reached(OFFER_HELD)
    :: else
    fi
  }
  describe();
  k = proposer[p].ballot;
  if
  :: (cell & proposer[p].offers) != 0 && !isOff(312) ->
    if
    :: proposer[p].kind == PUT ->
      for (i : 1 .. LAST) {
        if
        :: has(cell & proposer[p].offers, i) -> found = 2 * i
        :: else
        fi
      }
    :: else -> found = 2 * proposer[p].life + 1
    fi;
    proposer[p].result = found
  :: else ->
    if
    :: isForgotten && !isOff(313) -> isKnown = true; choice = 255
    :: proposer[p].kind == PUT && !(cell & LIVE) && (!isForgotten || isOff(313)) ->
      isKnown = false;
      offer(p, k);
      cell = cell | LIVE | only(k);
      proposer[p].result = 2 * k
    :: proposer[p].kind == ERASE && (cell & LIVE) && found == 2 * proposer[p].life && (!isForgotten || isOff(313)) ->
      isKnown = false;
      offer(p, k);
      cell = changesOf(cell) | only(k);
      proposer[p].result = found + 1
    :: else ->
      isKnown = isKnown || choice == 0 && changes == 0;
      proposer[p].result = found
    fi
  fi;
  if
  :: choice == 255 -> finish(p) /* unknown */
  :: choice != 255 && isKnown -> answer(p, proposer[p].result)
  :: else -> write(p, cell)
  fi
}

inline sendPrepare(p) {
  proposer[p].phase = PREPARING;
  prepares = prepares | only(proposer[p].ballot);
  clearReplies(p)
}

/* 4.1 to 4.3 */
inline decideRead(p) {
  choose(p);
  holders = 0;
  isForgotten = false;
  for (i : 0 .. MEMBERS - 1) {
    if
    :: has(quorum, i) && replyTo(p, i).accepted == choice -> holders = holders | only(i)
    :: has(quorum, i) && replyTo(p, i).accepted != choice ->
      isForgotten = isForgotten || replyTo(p, i).floorBefore > ballotOf(choice)
    :: else
    fi
  }
  describe();
  if
  :: choice == 0 || (isKnown || isOff(401)) && (!isForgotten || isQuorum(holders) || isOff(402)) -> answer(p, found)
  :: else -> sendPrepare(p)
  fi
}

/* 5.1: an erase targets the newest acceptance that any member holds. */
#define newestHeld max(max(member[A].accepted, member[B].accepted), max(member[C].accepted, member[D].accepted))
inline begin(p) {
  proposer[p].kind = proposer[p].plan & 3;
  proposer[p].plan = proposer[p].plan >> 2;
  proposer[p].since = newestAnswer;
  if
  :: proposer[p].kind == ERASE ->
    cell = cellAt(newestHeld);
    describe();
    proposer[p].life = found / 2
  :: else
  fi
}

/* 3.10: a first attempt is a plain read, or offers a put's value as a fast one. */
inline attempt(p) {
  attempts++;
  proposer[p].ballot = b;
  proposer[p].result = 0;
  if
  :: proposer[p].phase != IDLE && !isOff(310) -> sendPrepare(p)
  :: else ->
    if
    :: proposer[p].phase == IDLE -> begin(p)
    :: else
    fi;
    if
    :: proposer[p].kind == READ -> proposer[p].phase = READING
    :: proposer[p].kind == PUT -> fasts = fasts | only(b); k = offerAt(b); offer(p, k); sendPrepare(p)
    :: else -> sendPrepare(p)
    fi
  fi;
  printf("proposer %d attempts %d, operation %d\n", p, b, proposer[p].kind)
}

/* Chooses any ballot from 1 to 12 for which the condition holds, and passes it to the next step in `b`. */
#define ANY(gets, m) \
  :: gets(m, 1) -> b = 1 :: gets(m, 2) -> b = 2 :: gets(m, 3) -> b = 3 :: gets(m, 4) -> b = 4 \
  :: gets(m, 5) -> b = 5 :: gets(m, 6) -> b = 6 :: gets(m, 7) -> b = 7 :: gets(m, 8) -> b = 8 \
  :: gets(m, 9) -> b = 9 :: gets(m, 10) -> b = 10 :: gets(m, 11) -> b = 11 :: gets(m, 12) -> b = 12

#define getsRead(m, p) \
  (proposer[p].phase == READING && !has(proposer[p].answered, m) && isActive(m, epochOf(proposer[p].ballot)))
#define canServe(m) (member[m].epoch == 2 && !has(mergedFrom, m))

proctype Acceptor(byte m) {
end:
  do
  :: atomic {
      if ANY(getsPrepare, m) fi;
      d_step { printf("%c gets Prepare %d\n", 'A' + m, b); onPrepare(m); tidy(); b = 0 }
    }
  :: atomic {
      if ANY(getsAccept, m) fi;
      d_step { printf("%c gets Accept %d\n", 'A' + m, b); onAccept(m); tidy(); b = 0 }
    }
  :: atomic {
      if ANY(getsForget, m) fi;
      d_step { printf("%c purges %d\n", 'A' + m, b); onForget(m); tidy(); b = 0 }
    }
  :: d_step { getsRead(m, 0) -> sendReply(m, 0); b = 0 }
  :: d_step { getsRead(m, 1) -> sendReply(m, 1); b = 0 }
#if CHANGE
  :: d_step {
      member[m].epoch == 1 -> printf("%c adopts epoch 2\n", 'A' + m);
      member[m].epoch = 2;
      tidy();
      b = 0
    }
  :: atomic {
      m == D && member[D].epoch == 0 && (canServe(A) || canServe(B) || canServe(C)) ->
      if
      :: canServe(A) -> b = A
      :: canServe(B) -> b = B
      :: canServe(C) -> b = C
      fi;
      d_step { printf("D merges %c\n", 'A' + b); merge(b); b = 0 }
    }
#endif
  od
}

/* 2.3, 3.15: a ballot is above the proposer's last, and at most one round above all others or first in its epoch. */
#define isNext(p, x) (x > proposer[p].ballot && \
  (x <= max(proposer[0].ballot, proposer[1].ballot) + PROPOSERS || CHANGE && x <= PER_EPOCH + PROPOSERS && x > PER_EPOCH))
#define takesTwoRounds(p) (isEarly(p) && proposer[p].phase == IDLE && (proposer[p].plan & 3) == PUT)
#define canUse(p, x) \
  (takesTwoRounds(p) -> isNext(p, x - PROPOSERS) && epochOf(x - PROPOSERS) == epochOf(x) : isNext(p, x))
#define canBegin(operation) \
  ((operation) == PUT || (operation) == READ || (operation) == ERASE && newestHeld != 0 && (cellAt(newestHeld) & LIVE))
#define canAttempt(p, x) (proposerOf(x) == p && attempts < ATTEMPTS && canUse(p, x) && \
  (proposer[p].phase != IDLE || canBegin(proposer[p].plan & 3)))
#define without(p, m) proposer[p].answered & ~only(m)
#define canMiss(p, m) has(proposer[p].answered, m) && isQuorum(without(p, m))

/* Chooses the quorum whose replies have arrived, and whether a reply carries the hint that its cell is chosen. */
inline receive(p) {
  if
  :: quorum = proposer[p].answered
  :: canMiss(p, A) -> quorum = without(p, A)
  :: canMiss(p, B) -> quorum = without(p, B)
  :: canMiss(p, C) -> quorum = without(p, C)
  :: canMiss(p, D) -> quorum = without(p, D)
  fi;
  if
  :: isHinted = true
  :: isHinted = false
  fi
}

/* 3.16: all members have promised the ballot, and no Accept has used it. */
inline eraseAtOnce(p) {
  begin(p);
  proposer[p].life = offerAt(proposer[p].ballot);
  proposer[p].result = 2 * proposer[p].life + 1;
  offer(p, proposer[p].ballot);
  write(p, only(proposer[p].life) | only(proposer[p].ballot));
  reached(PREPARE_SKIPPED)
}

proctype Proposer(byte p) {
end:
  do
  /* An operation begins, or times out and retries. */
  :: atomic { if ANY(canAttempt, p) fi; d_step { attempt(p); b = 0 } }
  :: atomic {
      proposer[p].phase == READING && isQuorum(proposer[p].answered) -> receive(p);
      d_step { decideRead(p); quorum = 0; isHinted = false }
    }
  :: atomic {
      proposer[p].phase == PREPARING && isQuorum(proposer[p].answered) -> receive(p);
      d_step { decide(p); quorum = 0; isHinted = false }
    }
  /* 3.7. A fast value can also become chosen while the Accept is in flight. */
  :: d_step {
      proposer[p].phase == ACCEPTING && isChosen(classic(proposer[p].ballot)) -> answer(p, proposer[p].result); b = 0
    }
  :: d_step {
      proposer[p].phase >= PREPARING && has(fasts, proposer[p].ballot) && isChosen(fast(offerAt(proposer[p].ballot))) ->
      k = offerAt(proposer[p].ballot);
      if
      :: isEarly(p) && proposer[p].phase == PREPARING && (proposer[p].plan & 3) == ERASE -> answer(p, 2 * k); eraseAtOnce(p)
      :: else -> answer(p, 2 * k)
      fi;
      b = 0
    }
  od
}

init {
  d_step {
    member[A].epoch = 1;
    member[B].epoch = 1;
    member[C].epoch = 1;
    proposer[0].plan = PLAN(FIRST);
    proposer[1].plan = PLAN(SECOND)
  }
  atomic {
    run Acceptor(A);
    run Acceptor(B);
    run Acceptor(C);
#if CHANGE
    run Acceptor(D);
#endif
    run Proposer(0);
    run Proposer(1)
  }
}
