/*
 * The redo logs and the hand-over of one shard, over linearizable registers with versions. Hosts take any log at any
 * time, which covers recovery, false suspicion and the reuse of a log. Every step may be delayed without limit, which
 * covers pauses, crashes and writes that land late. A step that would fence its host is never enabled, so the other
 * writes of that host can still land.
 *
 * Asserted: no host writes an entry after its successor has opened the log; the owner and a snapshot of all registers
 * see the last committed value of each row; a reader gets a value that its row had during the read.
 *
 * Three abstractions keep the search small:
 * - Hosts are numbered from 1 in the order in which they take a log, so the number of a host is also its epoch.
 * - Versions never repeat, so the model only records who knows the current version. Version 0 is the exception.
 * - Only the latest batch of a host can be voided. Its stamp is the number of the host, and all other stamps are 0.
 *
 * Not modeled: messages, reads through the owner under its lease, and the removal of voided stamps.
 *
 * `-DOFF=SEAL` disables that rule, and `-DREACH=WRAPPED` asserts that no slot is reused. Both searches must fail.
 * `spin -t shards.pml`, with the same definitions, then prints the steps. shards.soak.test.ts lists all searches.
 */

#ifndef HOSTS
#define HOSTS 2
#endif
#ifndef LOGS
#define LOGS 1
#endif
#ifndef SLOTS
#define SLOTS 2
#endif
#ifndef ROWS
#define ROWS 1
#endif
/* How many entries all hosts write together. Each entry changes one row. */
#ifndef ENTRIES
#define ENTRIES 3
#endif
/* The largest number of entries in one commit: 1 or 2. */
#ifndef PARTS
#define PARTS 1
#endif
#ifndef READERS
#define READERS 0
#endif

mtype = { EPOCH_CHECK, SEAL, SECOND_CHECK, KNOWN_VERSION, ENTRY_EPOCH, RING_SPACE, LAST_MARK, CATCH_UP, KEEP_PARTS };
mtype = { VERSION_FIRST, CONFIRM_FIRST, NO_REPEAT, VOID, KEEP_VOIDED, PUBLISH_FIRST, REWRITE, APPLY_FIRST, HOST_CHECK };
mtype = { FULL_RING, LATER_ENTRY, EMPTY_APPLIED, HEADER_BEFORE, HEADER_AFTER, MAP_CHECK };
mtype = { WRAPPED, LATE_CREATION, DROPPED_PART, MOVED, REACQUIRED, READ_FROM_LOG, EMPTIED, UNSEALED };
mtype = { TAKEN, SCANNING, SEALING, SEALED, OPENED, SERVING, WRITTEN, AT_ZERO, AT_CURRENT, AT_ANY };
#ifndef OFF
#define OFF 0
#endif
#ifndef REACH
#define REACH 0
#endif
#define isOff(rule) (OFF == rule)
#define reached(what, condition) assert(REACH != what || !(condition))
#define has(set, member) ((set >> (member)) & 1)
#define only(member) (1 << (member))
#define eachRow for (r : 0 .. ROWS - 1)

/* Entries are numbered from 1, and an empty slot has the number 0. The value 0 is a deletion or a missing row. */
typedef Entry { byte number, epoch, row, value; bool isLast }
/* The unapplied rows, the entries that wrote them, and the first part of an incomplete commit. */
typedef Overlay { byte value[ROWS], number[ROWS], partNumber, partRow, partValue }

/* The map. */
#define FREE LOGS
byte hostOf[LOGS], owner = FREE, voided;

/* The logs. `knownBy` is the set of hosts that know the current version of a slot. */
typedef Header { byte epoch, from = 1, applying, voided }
Header header[LOGS];
Entry slots[LOGS * SLOTS];
byte knownBy[LOGS * SLOTS];
#define at(n) (log * SLOTS + (n) % SLOTS)
#define slot slots[at(next)]

/* The rows, and the version that each write in flight expects. A write that can only fail is dropped. */
byte stored[ROWS], stamp[ROWS];
mtype expected[HOSTS * ROWS];
#define expects(host) expected[(host - 1) * ROWS + r]
#define see(r, voidedStamps) (rows.number[r] -> rows.value[r] : (has(voidedStamps, stamp[r]) -> 0 : stored[r]))

/* What the assertions compare with. `allowed` is the set of values that row 0 has had since the read began. */
byte taken, written, openedBy[LOGS], committed[ROWS], allowed;
bool isMapUnchanged;

inline changeMap() { isMapUnchanged = false }

inline put(entry, target, content) { rows.number[target] = entry; rows.value[target] = content }

inline dropPart() { rows.partNumber = 0; rows.partRow = 0; rows.partValue = 0 }

/* Adds the entry `next` to the unapplied rows. */
inline replay() {
  if
  :: slot.isLast || isOff(LAST_MARK) ->
       if :: rows.partNumber -> put(rows.partNumber, rows.partRow, rows.partValue); dropPart() :: else fi;
       put(next, slot.row, slot.value)
  :: else -> rows.partNumber = next; rows.partRow = slot.row; rows.partValue = slot.value
  fi;
  next++
}

/* The host learns the versions of the other slots at the latest permitted moment, just before its check succeeds. */
inline open() {
  for (i : 1 .. SLOTS - 1) { knownBy[at(next + i)] = knownBy[at(next + i)] | only(me) };
  eachRow { if :: isOff(REWRITE) && rows.value[r] == stored[r] && !has(myVoided, stamp[r]) -> put(0, r, 0) :: else fi };
  openedBy[log] = (openedBy[log] > me -> openedBy[log] : me);
  reached(DROPPED_PART, rows.partNumber);
  dropPart(); r = 0; i = 0; printf("host %d has opened the log\n", me)
}

inline emptySlot(n) {
  slots[at(n)].number = 0; slots[at(n)].epoch = 0; slots[at(n)].row = 0; slots[at(n)].value = 0;
  slots[at(n)].isLast = false; knownBy[at(n)] = only(me)
}

inline publish() { voided = voided | myVoided; changeMap() }

inline commit(target, content) {
  committed[target] = content; printf("row %d is committed with value %d\n", target, content);
  if :: target == 0 && allowed -> allowed = allowed | only(content) :: else fi
}

/* Swaps the next slot. The host learns the outcome in a later step, from the bytes of the slot. */
inline writeEntry(changed, content, last) {
  if
  :: has(knownBy[at(next)], me) || isOff(KNOWN_VERSION) ->
       printf("host %d writes entry %d\n", me, next);
       assert(openedBy[log] <= me);
       reached(WRAPPED, next > SLOTS); reached(MOVED, log > 0 && committed[changed]);
       slot.number = next; slot.epoch = me; slot.row = changed; slot.value = content;
       slot.isLast = last; knownBy[at(next)] = only(me); written++;
       if :: last && rows.partNumber -> commit(rows.partRow, rows.partValue) :: else fi;
       if :: last -> commit(changed, content) :: else fi;
       phase = WRITTEN
  :: else ->
       if
       :: isOff(ENTRY_EPOCH) && slot.number == next && slot.row == changed && slot.value == content &&
          slot.isLast == last -> phase = WRITTEN
       :: else
       fi
  fi
}

inline writeRow(content, by) {
  printf("host %d writes value %d to row %d\n", me, content, r);
  if
  :: content || stored[r] ->
       reached(LATE_CREATION, !stored[r] && has(voided, by) && !committed[r]);
       stored[r] = content; stamp[r] = (content -> by : 0);
       for (i : 1 .. HOSTS) { if :: expects(i) == AT_CURRENT -> expects(i) = 0 :: else fi }
  :: else
  fi
}

/* Confirms the previous batch and announces the next, which the host has chosen. */
inline swapHeader() {
  from = (rows.partNumber && !isOff(KEEP_PARTS) -> rows.partNumber : next);
  header[log].applying = 0;
  eachRow {
    if :: stamp[r] == me -> stamp[r] = 0 :: else fi;
    if
    :: expects(me) -> header[log].applying = me; batch.number[r] = rows.number[r]; batch.value[r] = rows.value[r]
    :: else
    fi;
    if
    :: rows.number[r] && rows.number[r] < from && !(expects(me) && isOff(CONFIRM_FIRST)) -> from = rows.number[r]
    :: else
    fi
  };
  header[log].from = from; isCaughtUp = isCaughtUp || from == next; isCopyConfirmed = copy > 0; r = 0;
  printf("host %d swaps the header: from %d\n", me, from)
}

#define holdsHeader (header[log].epoch == me)
#define isHost (hostOf[log] == me || isOff(HOST_CHECK))
#define isOpen (phase == SERVING || phase == WRITTEN)
#define isRingFull (next >= from + SLOTS)
#define isBatchDone (!expected[(me - 1) * ROWS] && !expected[me * ROWS - 1])

active [HOSTS] proctype host() {
  byte me = _pid + 1, log, next, from, myVoided, copy, r, i;
  mtype phase;
  bool owns, isCaughtUp, isCopyConfirmed;
  Overlay rows, batch;
end:
  do
  :: atomic { taken == me - 1 -> if :: log = 0 :: LOGS > 1 && me > 1 -> log = 1 fi;
       taken++; hostOf[log] = me; changeMap(); owns = owner == log; myVoided = voided;
       phase = TAKEN; printf("host %d takes log %d\n", me, log) }

  /* Opening: swap the header, read the entries, seal the next slot, swap the header again, publish the voided stamps. */
  :: d_step { phase == TAKEN && (header[log].epoch < me || isOff(EPOCH_CHECK)) ->
       if :: isOff(KEEP_VOIDED) -> header[log].voided = 0 :: else fi;
       if
       :: header[log].applying && !isOff(VOID) -> header[log].voided = header[log].voided | only(header[log].applying)
       :: else
       fi;
       header[log].epoch = me; header[log].applying = 0; myVoided = myVoided | header[log].voided;
       from = header[log].from; next = from; phase = SCANNING; printf("host %d claims the header\n", me) }
  :: d_step { phase == SCANNING && slot.number == next -> replay() }
  :: d_step { phase == SCANNING && slot.number != next && (slot.number < next || isRingFull || isOff(LATER_ENTRY)) ->
       reached(UNSEALED, isRingFull);
       knownBy[at(next)] = knownBy[at(next)] | only(me);
       phase = (isOff(SEAL) || (isRingFull && !isOff(FULL_RING)) -> SEALED : SEALING) }
  :: d_step { phase == SEALING && !has(knownBy[at(next)], me) -> phase = SCANNING }
  :: d_step { phase == SEALING && has(knownBy[at(next)], me) ->
       emptySlot(next); phase = SEALED; printf("host %d seals entry %d\n", me, next) }
  :: d_step { phase == SEALED && (holdsHeader || isOff(SECOND_CHECK)) ->
       open(); isCaughtUp = from == next || isOff(CATCH_UP); phase = OPENED }
  :: d_step { phase == OPENED && (!(myVoided & ~voided) || isOff(PUBLISH_FIRST)) -> phase = SERVING }
  :: d_step { phase == OPENED && (myVoided & ~voided) && isHost -> publish(); phase = SERVING }

  /* Committing, once the inherited entries are applied: a put or a deletion, as a commit or as one of its two parts. */
  :: atomic { phase == SERVING && isCaughtUp && owns && written < ENTRIES && (!isRingFull || isOff(RING_SPACE)) ->
       if :: r = 0 :: ROWS > 1 -> r = 1 fi;
       if :: i = 0 :: i = written + 1 :: stored[r] -> i = stored[r] fi;
       if
       :: d_step { writeEntry(r, i, true) }
       :: d_step { PARTS > 1 && !rows.partNumber -> writeEntry(r, i, false) }
       fi;
       r = 0; i = 0 }
  :: d_step { phase == WRITTEN && slot.number == next && (slot.epoch == me || isOff(ENTRY_EPOCH)) ->
       knownBy[at(next)] = knownBy[at(next)] | only(me); replay(); phase = SERVING }

  /* Applying: any of the unapplied rows, each at version 0 or at the version that it has before the header swap. */
  :: atomic { isOpen && holdsHeader && isBatchDone ->
       eachRow {
         if
         :: skip
         :: rows.number[r] -> expects(me) = AT_ZERO
         :: rows.number[r] && stored[r] -> expects(me) = (isOff(VERSION_FIRST) -> AT_ANY : AT_CURRENT)
         fi;
         batch.number[r] = 0; batch.value[r] = 0
       };
       d_step { swapHeader() } }
  :: atomic { !isBatchDone -> if :: expected[(me - 1) * ROWS] -> r = 0 :: expected[me * ROWS - 1] -> r = ROWS - 1 fi;
       d_step {
         if
         :: expects(me) != AT_ZERO || !stored[r] ->
              if :: isOff(NO_REPEAT) && !stored[r] && !copy && r == 0 -> copy = batch.value[r] :: else fi;
              writeRow(batch.value[r], me);
              if :: rows.number[r] == batch.number[r] -> put(0, r, 0) :: else fi
         :: else
         fi;
         expects(me) = 0; batch.number[r] = 0; batch.value[r] = 0; r = 0; i = 0 } }
  /* The registers rule this out: the first copy of a repeated creation lands after the host has written the row. */
  :: d_step { isCopyConfirmed && !stored[0] -> writeRow(copy, 0); i = 0 }

  /* An idle host empties its slots. */
  :: atomic { phase == SERVING && !rows.partNumber && (from == next || isOff(EMPTY_APPLIED)) ->
       select (i : 0 .. SLOTS - 1);
       d_step {
         if :: slots[at(i)].number && has(knownBy[at(i)], me) -> reached(EMPTIED, true); emptySlot(i) :: else fi;
         i = 0 } }

  /* Handing over. */
  :: d_step { phase == SERVING && isCaughtUp && isHost && owner == FREE ->
       reached(REACQUIRED, me == 1 && next > 1);
       owner = log; owns = true; myVoided = myVoided | voided; changeMap(); printf("host %d acquires the shard\n", me) }
  :: d_step { phase == SERVING && isHost && owns && !rows.partNumber && (from == next || isOff(APPLY_FIRST)) ->
       publish(); owner = FREE; owns = false; printf("host %d releases the shard\n", me) }

  /* The owner reads its rows. */
  :: d_step { phase == SERVING && owns && holdsHeader ->
       eachRow { assert(committed[r] == see(r, myVoided)) }; r = 0 }
  od
}

inline clear() { eachRow { put(0, r, 0) }; dropPart(); r = 0; log = 0; next = 0 }

/* A backup reads all registers at one moment. */
active proctype backup() {
  byte log, next, r;
  Overlay rows;
  do
  :: d_step { log = owner;
       if
       :: log != FREE -> next = header[log].from; do :: slot.number == next -> replay() :: else -> break od
       :: else
       fi;
       eachRow { assert(committed[r] == see(r, voided)) };
       clear() }
  od
}

/* Reads row 0 once, one register at a time. A read can begin at any time, so a reader never needs to restart. */
active [READERS] proctype reader() {
  byte log, from, next, myVoided, r;
  Overlay rows;
  d_step { log = owner; myVoided = voided; isMapUnchanged = true; allowed = only(committed[0]) };
  if
  :: log != FREE ->
       d_step { from = header[log].from; next = from };
       do
       :: d_step { slot.number == next -> replay() }
       :: slot.number != next -> break
       od;
endHeader:
       atomic { from == header[log].from || isOff(HEADER_AFTER) || isOff(HEADER_BEFORE) ->
         if :: isOff(HEADER_BEFORE) && rows.number[0] < header[log].from -> put(0, 0, 0) :: else fi;
         from = 0; log = 0; next = 0 }
  :: else
  fi;
endMap:
  atomic { isMapUnchanged || isOff(MAP_CHECK) ->
    printf("the reader gets value %d\n", see(0, myVoided));
    assert(has(allowed, see(0, myVoided)));
    reached(READ_FROM_LOG, rows.number[0] > SLOTS);
    allowed = 0; myVoided = 0; changeMap(); clear() }
}
