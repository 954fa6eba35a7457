/**
 * The Lua scripts that make a Redis server an acceptor. They follow paxos/acceptor.ts and paxos/transfer.ts, without
 * fast rounds. Each script is atomic, and its writes are in the append-only file before its reply is sent (3.5).
 *
 * The data of a namespace is one hash, so a server loses all of it or nothing. Each register is a field `k<key>`
 * (encoding.ts). The other fields are:
 *
 *   format                   `FORMAT`. Only `status` and `upgrade` accept an earlier one, and no script a later one.
 *   member, run              the member id, and the `run_id` of the server process in which the data is trusted
 *   claim                    what the server's next member id is made from (config.ts)
 *   epoch, configuration     the newest configuration that the server has adopted
 *   synced                   the epoch of its last state transfer, or 0
 *   toVote, toBeComplete     the lowest `synced` with which it votes, and with which it is complete (7.6)
 *   clock, floor             the clock and the low-water mark (2.3)
 *   writes                   the number of batches that changed a register. With the epoch, it is the progress.
 *   resumedAt                the progress with which the server last continued from its own files
 *   witnessed                the progress of all members, as the last writer knew it (progress.ts)
 *   config                   `OLD_VERSION_STOP`
 *   snapshot, keptUntil      the id of a snapshot (archive.ts), and when it is dropped unless it is read
 *   heldUntil                the server accepts no values until then, or until the snapshot's `release`
 *   reserved                 the reservation (3.17): its ballot, since when its change waits, its end, and the field
 *
 * A sorted set is the index of the hash (key-index.ts). Its last member is a marker that says how much of it has been
 * built, so an index that was deleted or never built is recognized. While there is a snapshot, no key leaves the index,
 * and a second hash has the earlier entry of each key that has changed.
 */
import { createHash } from 'node:crypto';
import { HOLD_MS } from '../../membership/snapshot-quorum.ts';
import { RESERVATION_MS_MAX } from '../../bucket/wire.ts';
import { NEXT_CONFIG_KEY } from './config.ts';
import { INDEX_BUILT } from './status.ts';

/** Version 0.1.0 wrote no format, and called the fields `member` and `configuration` `id` and `config`. */
const FORMAT = '3';
/** Version 0.2.0 had the same fields, but stored actors in other registers. */
const FORMER_FORMAT = '2';
/**
 * Version 0.1.0 parses the field `config` as JSON before it uses a server. It reports the syntax error, which quotes a
 * text of up to 20 characters.
 */
const OLD_VERSION_STOP = 'Upgrade quorate';
const FORMAT_FIELDS = `'format', '${FORMAT}', 'config', '${OLD_VERSION_STOP}'`;

/** A server does nothing else while a script runs, so a script stops after it has handled this many bytes. */
const PAGE_BYTES = 1 << 20;
/** Keys may be large, so a script takes only this many from the index before it checks their size. */
const MEMBERS_AT_ONCE = 32;
/** Lua limits the number of arguments. */
const FIELDS_AT_ONCE = 500;
/** A value may grow to this size on a full server. A lease grows a little, because its cell names its last writers. */
const SMALL_BYTES = 1024;
/** A snapshot that has not been read for this long is dropped. */
const SNAPSHOT_IDLE_MS = 60_000;

/** The first character of the index's marker. It is not a byte, so the marker follows all keys. */
const MARKER = '\u0100';

/** The run id is read inside each script, because the server may restart between two commands. */
const IN_ANY_FORMAT = `
local HASH, INDEX, BEFORE, NEXT_CONFIG = KEYS[1], KEYS[2], KEYS[3], 'k${NEXT_CONFIG_KEY}'
local sub = string.sub
local NO_EPOCH, NO_ROUND, NO_BALLOT = string.rep('0', 8), string.rep('0', 16), string.rep('0', 40)
local info = redis.call('INFO', 'server')
local run = string.match(info, 'run_id:(%w+)')
local function microseconds() return string.match(info, 'server_time_usec:(%d+)') end
local function startsWith(text, prefix) return sub(text or '', 1, #prefix) == prefix end

local head = redis.call('HMGET', HASH, 'format', 'member', 'epoch', 'writes', 'resumedAt')
local isFormer = head[1] == '${FORMER_FORMAT}'
if head[1] and head[1] ~= '${FORMAT}' and not isFormer then return false end
local id, epoch, writes, resumedAt = head[2], head[3] or NO_EPOCH, head[4] or NO_ROUND, head[5] or ''
local session = run .. ' ' .. (id or '') .. ' ' .. resumedAt .. ' '

-- Data that is restored into a running server has the right run id, but less progress than the caller has seen.
local function distrustIfBehind(seen)
  local isBehind = startsWith(seen, session) and seen > session .. epoch .. writes
  if isBehind and redis.call('HDEL', HASH, 'run') == 1 then redis.call('HDEL', HASH, 'claim') end
  return isBehind
end

-- Redis checks maxmemory only at the first write of a script, and never for HDEL. No field has an empty name.
local function allowWhenFull() redis.call('HDEL', HASH, '') end
-- Returns why the server has no room in memory or on its disk, or nil. HSETNX changes no field that exists.
local function testWrite(field, value)
  local reply = redis.pcall('HSETNX', HASH, field, value)
  if type(reply) ~= 'table' then return nil end
  if string.find(reply.err, 'OOM ') then allowWhenFull()
  elseif not string.find(reply.err, 'MISCONF ') then redis.call('HSETNX', HASH, field, value) end
  return reply.err
end

local function indexState()
  local marker = redis.call('ZRANGEBYLEX', INDEX, '[${MARKER}', '+')[1]
  return marker and string.sub(marker, #'${MARKER}' + 1)
end
local function markIndex(state) redis.call('ZADD', INDEX, '0', '${MARKER}' .. state) end
`;

const PRELUDE = `${IN_ANY_FORMAT}
if isFormer then return false end
`;

/**
 * Returns nil unless the server is that member in that epoch (3.1). ARGV: id, epoch, ... The merge after a rollback
 * passes the run id in place of the epoch, because it works on servers that are not trusted yet.
 */
const AS_MEMBER = `${PRELUDE}
local state = redis.call('HMGET', HASH, 'run', 'synced', 'toVote', 'toBeComplete', 'clock', 'floor', 'snapshot', 'reserved')
local isTrusted, isRollback = state[1] == run, ARGV[2] == run
if id ~= ARGV[1] or not (isRollback or (isTrusted and epoch == ARGV[2])) then return false end
local clock, floor, hasWritten = state[5], state[6], false
local isVoter, isComplete = state[2] >= state[3], state[2] >= state[4]

local snapshot, isHeld = state[7], false
local function dropSnapshot()
  redis.call('DEL', BEFORE)
  redis.call('HDEL', HASH, 'snapshot', 'keptUntil', 'heldUntil')
  snapshot = false
end
local function inMs(ms) return string.format('%.0f', microseconds() + 1000 * ms) end
if snapshot then
  local times, now = redis.call('HMGET', HASH, 'keptUntil', 'heldUntil'), tonumber(microseconds())
  if not startsWith(snapshot, run) or now > tonumber(times[2] or times[1]) then dropSnapshot() end
  isHeld = snapshot and times[2]
end

local function roundOf(ballot) return sub(ballot, 9, 24) end
local function max(a, b) return a > b and a or b end
local function maxLowWater(a, b)
  if b < a then a, b = b, a end
  if roundOf(a) <= roundOf(b) then return b end
  return string.sub(b, 1, 8) .. string.sub(a, 9)
end
local function observe(ballot) clock = max(clock, roundOf(ballot)) end

-- A command costs more than its arguments, so fields and members of the index are collected, and written by save.
local fields, members, unsaved = {}, {}, {}
local function put(field, text)
  local count = #fields
  fields[count + 1], fields[count + 2], unsaved[field] = field, text, text
end
local function load(field) return unsaved[field] or redis.call('HGET', HASH, field) end
local function save()
  if clock ~= state[5] then put('clock', clock) end
  if floor ~= state[6] then put('floor', floor) end
  state[5], state[6] = clock, floor
  if #fields > 0 then redis.call('HSET', HASH, unpack(fields)) end
  if #members > 0 then redis.call('ZADD', INDEX, unpack(members)) end
  fields, members, unsaved = {}, {}, {}
end

local function parse(text)
  return text and { promised = sub(text, 1, 40), acceptedAt = sub(text, 41, 80), lowWaterBefore = sub(text, 81, 120),
    acceptedEpoch = sub(text, 121, 128), chosen = sub(text, 129, 129), content = sub(text, 130) }
end
local function newEntry()
  return { promised = NO_BALLOT, acceptedAt = NO_BALLOT, lowWaterBefore = floor, acceptedEpoch = NO_EPOCH, chosen = '0',
    content = '' }
end
local function store(field, e)
  local text = e.promised .. e.acceptedAt .. e.lowWaterBefore .. e.acceptedEpoch .. e.chosen .. e.content
  if #fields >= ${2 * FIELDS_AT_ONCE} then save() end
  put(field, text)
  hasWritten = true
  return text
end

-- A tombstone hides a key only once it is known to be chosen. Otherwise: A and B accept a value, A alone accepts a
-- tombstone, a listing of A and C lacks the key, and a later read from B and C returns the value.
local function reindex(field, position, entry)
  if position == '' or not entry or entry.content == '' then return end
  local member = position .. string.sub(field, 2)
  if #members >= ${2 * FIELDS_AT_ONCE} then save() end
  local count = #members
  if entry.chosen == '1' and startsWith(entry.content, '0') and not snapshot then
    if count > 0 then save() end
    redis.call('ZREM', INDEX, member)
  else members[count + 1], members[count + 2] = '0', member end
end
`;

/**
 * Handles a batch of requests, and returns the clock, one reply for each request that fitted into the page, the
 * progress, and why requests were refused, if any were. A refused request is ignored, like a lost message. ARGV: id,
 * epoch, the session and progress that the caller has seen, the new value of `witnessed`, and the requests. They are
 * one argument, because a client's cost is mostly per argument. Each begins with its kind, two ballots and three
 * sizes, which are those of its key, its position in the index and its content.
 */
const VOTE = `${AS_MEMBER}
if not isVoter or distrustIfBehind(ARGV[3]) then return false end
local handle = {}

-- A server has one reservation, which goes to the change that has waited longest (bucket/acceptor/reservations.ts).
local reserved, nowMs = state[8], math.floor(microseconds() / 1000)
if reserved then
  local leftMs = string.sub(reserved, 57, 72) - nowMs
  if leftMs <= 0 or leftMs > ${RESERVATION_MS_MAX} then
    redis.call('HDEL', HASH, 'reserved')
    reserved = false
  end
end
local function isReserved(field) return reserved and string.sub(reserved, 73) == field end
local function ownsReservation(ballot) return string.sub(reserved, 25, 40) == string.sub(ballot, 25) end

function handle.prepare(field, text, ballot, _, _, reservation)
  local waitedMs, forMs
  if reservation ~= '' then waitedMs, forMs = string.match(reservation, '(%d+) (%d+)') end
  local isOlder = waitedMs and (not reserved or nowMs - waitedMs < tonumber(string.sub(reserved, 41, 56)))
  local isOwner = isReserved(field) and ownsReservation(ballot)
  if isReserved(field) and not isOwner and not isOlder then return { 'nack', string.sub(reserved, 1, 40), floor } end
  observe(ballot)
  local entry, round = parse(text) or newEntry(), roundOf(ballot)
  if ballot < entry.promised or round < roundOf(entry.lowWaterBefore) or round <= roundOf(entry.acceptedAt) then
    return { 'nack', text and entry.promised or floor, floor }
  end
  entry.promised = ballot
  if isOlder or (isOwner and waitedMs) then
    reserved = ballot .. string.format('%016.0f%016.0f', nowMs - waitedMs, nowMs + forMs) .. field
    redis.call('HSET', HASH, 'reserved', reserved)
  end
  return { 'promise', store(field, entry), floor }
end

function handle.accept(field, text, ballot, position, promised, content)
  if isHeld then return {} end
  observe(promised)
  local entry = parse(text) or newEntry()
  local lowest = text and entry.promised or floor
  local isRepeated = entry.acceptedAt == ballot and (entry.chosen == '1' or entry.acceptedEpoch == epoch)
  if ballot < lowest and not isRepeated then return { 'nack', lowest, floor } end
  if entry.acceptedAt ~= ballot then
    if snapshot then redis.call('HSETNX', BEFORE, field, text or '') end
    local isCreated = startsWith(content, '1') and not startsWith(entry.content, '1')
    entry.acceptedAt, entry.chosen, entry.content = ballot, '0', content
    if isCreated then reindex(field, position, entry) end
  end
  entry.promised, entry.acceptedEpoch = max(entry.promised, promised), epoch
  store(field, entry)
  return { 'accepted' }
end

-- An Accept that has a new change of its proposer.
function handle.change(field, text, ballot, ...)
  if isReserved(field) and ownsReservation(ballot) then
    redis.call('HDEL', HASH, 'reserved')
    reserved = false
  end
  return handle.accept(field, text, ballot, ...)
end

function handle.read(field, text)
  return { 'state', text or '', floor }
end

function handle.chosen(field, text, ballot, position)
  local entry = parse(text)
  if entry and entry.acceptedAt == ballot and entry.chosen == '0' then
    entry.chosen = '1'
    store(field, entry)
    if startsWith(entry.content, '0') then reindex(field, position, entry) end
  end
  return {}
end

function handle.purge(field, text, ballot, position, above)
  local entry = isComplete and not snapshot and parse(text)
  if entry and startsWith(entry.content, '0') and entry.acceptedAt == ballot and entry.promised < above then
    observe(above)
    floor = maxLowWater(floor, above)
    -- A script that fails keeps its writes, so the mark is written first (6.2).
    save()
    redis.call('HDEL', HASH, field)
    redis.call('ZREM', INDEX, position .. string.sub(field, 2))
    hasWritten = true
  end
  return {}
end

local isTested, problem, refusal = false, nil, ''
-- A server without memory accepts what adds no key and enlarges no value, so deletes and lease renewals continue. It
-- also completes a write that it has promised, because otherwise the key could stay half written and unreadable.
local function isRefused(kind, text, content)
  if kind == 'read' then return false end
  if not isTested then isTested, problem = true, testWrite('member', id) end
  if not problem then return false end
  if not string.find(problem, 'OOM ') then return true end
  if not text then return kind == 'prepare' or kind == 'accept' end
  local stored = string.sub(text, 130)
  return startsWith(content, '1') and stored ~= '' and #content > math.max(#stored, ${SMALL_BYTES})
end

local requests, at, replies, bytes = ARGV[5], 1, {}, 0
while at <= #requests do
  local kind, ballot, second, keySize, positionSize, contentSize, keyAt =
    string.match(requests, '^(%l+) (%d+) (%d*) (%d+) (%d+) (%d+) ()', at)
  local positionAt = keyAt + tonumber(keySize)
  local contentAt = positionAt + tonumber(positionSize)
  at = contentAt + tonumber(contentSize)
  local field, position = 'k' .. sub(requests, keyAt, positionAt - 1), sub(requests, positionAt, contentAt - 1)
  local text, content = load(field), sub(requests, contentAt, at - 1)
  if isRefused(kind, text, content) then replies[#replies + 1], refusal = {}, problem
  else replies[#replies + 1] = handle[kind](field, text, ballot, position, second, content) end
  bytes = bytes + #(text or '')
  if bytes >= ${PAGE_BYTES} then break end
end
if hasWritten then
  writes = string.format('%016d', tonumber(writes) + 1)
  put('writes', writes)
  put('witnessed', ARGV[4])
end
save()
return { clock, replies, epoch .. writes, refusal }
`;

/**
 * Returns the next cursor and a page of keys. The cursor contains the run id, because a restart changes the order.
 * ARGV: id, epoch, cursor (empty at both ends), and `all` or `garbage`.
 */
const SCAN = `${AS_MEMBER}
local cursor = startsWith(ARGV[3], run) and string.sub(ARGV[3], #run + 1) or '0'
local keys, visited, bytes = {}, 0, 0
repeat
  -- HSCAN returns the values too, so it begins with few of them.
  local count = math.min(visited + 1, 16)
  local page = redis.call('HSCAN', HASH, cursor, 'COUNT', tostring(count))
  for i = 1, #page[2], 2 do
    local field, text = page[2][i], page[2][i + 1]
    bytes = bytes + #field + #text
    local isSelected = ARGV[4] == 'all' or string.sub(text, 130, 130) ~= '1'
    if isSelected and startsWith(field, 'k') and field ~= NEXT_CONFIG then
      keys[#keys + 1] = string.sub(field, 2)
    end
  end
  cursor, visited = page[1], visited + count
until cursor == '0' or visited >= 1000 or bytes >= ${PAGE_BYTES}
return { cursor == '0' and '' or run .. cursor, keys }
`;

/**
 * Returns the members of the index between two positions, and whether more may follow. ARGV: id, epoch, the first
 * position, the position after the last, the limit, and '1' for descending order.
 */
const RANGE = `${AS_MEMBER}
if not isVoter or indexState() ~= '${INDEX_BUILT}' then return false end
local command, from, to = 'ZRANGEBYLEX', '[' .. ARGV[3], '(' .. ARGV[4]
if ARGV[6] == '1' then command, from, to = 'ZREVRANGEBYLEX', to, from end
local limit, members, bytes = tonumber(ARGV[5]), {}, 0
repeat
  local count = math.min(limit - #members, ${MEMBERS_AT_ONCE})
  local page = redis.call(command, INDEX, from, to, 'LIMIT', '0', tostring(count))
  for _, member in ipairs(page) do members[#members + 1], bytes = member, bytes + #member end
  if #page < count then return { members, '' } end
  from = '(' .. page[count]
until #members >= limit or bytes >= ${PAGE_BYTES}
return { members, '1' }
`;

/**
 * Adds a page of a scan to the index, unless the state of the index has changed since. ARGV: id, run id, the expected
 * state, the next state, and pairs of key and position.
 */
const INDEX = `${AS_MEMBER}
if indexState() ~= ARGV[3] then return false end
for i = 5, #ARGV, 2 do
  local field = 'k' .. ARGV[i]
  reindex(field, ARGV[i + 1], parse(redis.call('HGET', HASH, field)))
end
save()
markIndex(ARGV[4])
if ARGV[3] ~= ARGV[4] then redis.call('ZREM', INDEX, '${MARKER}' .. ARGV[3]) end
return 'ok'
`;

/** For a state transfer, returns the low-water mark and as many entries as fit into a page. ARGV: id, epoch, keys. */
const FETCH = `${AS_MEMBER}
local entries, bytes = {}, 0
for i = 3, #ARGV do
  entries[i - 2] = redis.call('HGET', HASH, 'k' .. ARGV[i]) or ''
  bytes = bytes + #entries[i - 2]
  if bytes >= ${PAGE_BYTES} then break end
end
return { floor, entries }
`;

/**
 * Merges one source's page into a member that may be voting. A complete member refuses, because a late page could bring
 * back a key that it has purged since. ARGV: id, epoch, the source's low-water mark, and for each key the key,
 * its entry and its position in the index.
 */
const MERGE = `${AS_MEMBER}
if isTrusted and (isComplete or isRollback) then return false end
floor = maxLowWater(floor, ARGV[3])
observe(floor)
for i = 4, #ARGV, 3 do
  local field = 'k' .. ARGV[i]
  local own = parse(load(field))
  local entry, source = own or newEntry(), ARGV[i + 1] == '' and newEntry() or parse(ARGV[i + 1])
  entry.lowWaterBefore = maxLowWater(entry.lowWaterBefore, source.lowWaterBefore)
  if entry.acceptedAt < source.acceptedAt then
    observe(source.acceptedAt)
    source.promised, source.lowWaterBefore = max(entry.promised, source.acceptedAt), entry.lowWaterBefore
    source.acceptedEpoch = NO_EPOCH
    store(field, source)
    reindex(field, ARGV[i + 2], source)
  elseif own then
    store(field, entry)
    reindex(field, ARGV[i + 2], entry)
  end
end
save()
return 'ok'
`;

/**
 * The steps of a snapshot. A new snapshot replaces an earlier one. ARGV: id, epoch, the step, the id of the snapshot,
 * and for `read` the keys.
 */
const SNAPSHOT = `${AS_MEMBER}
local step, own = ARGV[3], run .. ARGV[4]
allowWhenFull()
if step == 'hold' then
  if not isComplete or indexState() ~= '${INDEX_BUILT}' then return false end
  dropSnapshot()
  redis.call('HSET', HASH, 'snapshot', own, 'heldUntil', inMs(${HOLD_MS}))
  return { redis.call('ZCARD', INDEX) - 1 }
end
if snapshot ~= own then return false end
if step == 'close' then return { dropSnapshot() } end
redis.call('HDEL', HASH, 'heldUntil')
redis.call('HSET', HASH, 'keptUntil', inMs(${SNAPSHOT_IDLE_MS}))
local entries, bytes = {}, 0
for i = 5, #ARGV do
  local field = 'k' .. ARGV[i]
  entries[i - 4] = redis.call('HGET', BEFORE, field) or redis.call('HGET', HASH, field) or ''
  bytes = bytes + #entries[i - 4]
  if bytes >= ${PAGE_BYTES} then break end
end
return entries
`;

/** Raises the low-water mark. ARGV: id, epoch, the ballot. */
const RAISE = `${AS_MEMBER}
if not isVoter then return false end
allowWhenFull()
floor = maxLowWater(floor, ARGV[3])
observe(floor)
save()
return 'ok'
`;

/** Ends a state transfer or the bootstrap. ARGV: id, epoch. */
const COMPLETE = `${AS_MEMBER}
allowWhenFull()
redis.call('HSET', HASH, 'synced', epoch)
return 'ok'
`;

/**
 * Returns the server's status (status.ts). ARGV: random characters for a new claim or index, 1 to test that the server
 * accepts writes, and the session and progress that the caller has seen.
 */
const STATUS = `${IN_ANY_FORMAT}
distrustIfBehind(ARGV[3])
local state = redis.call('HMGET', HASH, 'id', 'run', 'synced', head[1] and 'configuration' or 'config', 'claim',
  NEXT_CONFIG, 'witnessed', 'clock')
-- A claim from another run may come from a backup, and may have been used since.
local claim = startsWith(state[5], run) and state[5] or run .. ARGV[1]
local refusal = testWrite('claim', claim)
if claim ~= state[5] or (ARGV[2] == '1' and not refusal) then redis.call('HSET', HASH, 'claim', claim) end
if not indexState() and id then markIndex(ARGV[1]) end
local function flag(is) return is and '1' or '' end
return { run, claim, id or state[1] or '', state[3] or '0', state[4] or '', flag(state[2] == run),
  flag(#(state[6] or '') > 129), flag(state[1] or isFormer), session, epoch .. writes, resumedAt, state[7] or '{}',
  string.match(info, 'uptime_in_seconds:(%d+)'), indexState() or '', state[8] or '', refusal or '', microseconds() }
`;

/**
 * Adopts a configuration (7.3). A new member starts empty, because its old entries would count as its votes. A server
 * takes only one first configuration. ARGV: id, epoch, configuration, toVote, toBeComplete.
 */
const ADOPT = `${PRELUDE}
local state = redis.call('HMGET', HASH, 'run', 'claim')
local isTrusted, claim = state[1] == run, state[2]
if startsWith(claim, run) and startsWith(ARGV[1], claim .. '@') and (not id or tonumber(ARGV[2]) > 1) then
  redis.call('DEL', HASH, INDEX, BEFORE)
  markIndex('${INDEX_BUILT}')
  redis.call('HSET', HASH, 'member', ARGV[1], 'run', run, 'synced', NO_EPOCH, 'clock', NO_ROUND, 'floor', NO_BALLOT,
    ${FORMAT_FIELDS})
elseif id ~= ARGV[1] or not isTrusted or epoch >= ARGV[2] then
  return false
end
allowWhenFull()
redis.call('HSET', HASH, 'epoch', ARGV[2], 'configuration', ARGV[3], 'toVote', ARGV[4], 'toBeComplete', ARGV[5])
redis.call('HDEL', HASH, NEXT_CONFIG)
return 'ok'
`;

/** Continues with the data that survived a restart. ARGV: id, and the run id, since a later run may have other data. */
const TRUST = `${PRELUDE}
if id ~= ARGV[1] or run ~= ARGV[2] or redis.call('HGET', HASH, 'run') == run then return false end
allowWhenFull()
redis.call('HSET', HASH, 'resumedAt', epoch .. writes)
redis.call('HSET', HASH, 'run', run)
return 'ok'
`;

/** Empties a member that has never voted. ARGV: id. */
const CLEAR = `${PRELUDE}
if id ~= ARGV[1] or redis.call('HGET', HASH, 'synced') ~= NO_EPOCH then return false end
redis.call('DEL', HASH, INDEX)
return 'ok'
`;

/**
 * Converts the hash of an earlier version, whose scripts then refuse to write. Those of 0.2.0 check the format, and
 * those of 0.1.0 need `id` or the claim.
 */
const UPGRADE = `${IN_ANY_FORMAT}
if isFormer then
  allowWhenFull()
  redis.call('HSET', HASH, ${FORMAT_FIELDS})
  return 'ok'
end
local old = redis.call('HMGET', HASH, 'id', 'config')
if not old[1] then return false end
redis.call('HSET', HASH, 'member', old[1], 'configuration', old[2], ${FORMAT_FIELDS})
redis.call('HDEL', HASH, 'id', 'claim')
-- An index may be left from an earlier upgrade, after which the hash was restored.
redis.call('DEL', INDEX)
return 'ok'
`;

export type ScriptName =
  | 'vote'
  | 'scan'
  | 'range'
  | 'index'
  | 'fetch'
  | 'merge'
  | 'snapshot'
  | 'raise'
  | 'complete'
  | 'status'
  | 'adopt'
  | 'trust'
  | 'clear'
  | 'upgrade';

export interface Script {
  readonly text: string;
  readonly sha: string;
}

function script(text: string): Script {
  return { text, sha: createHash('sha1').update(text).digest('hex') };
}

export const SCRIPTS: Readonly<Record<ScriptName, Script>> = {
  vote: script(VOTE),
  scan: script(SCAN),
  range: script(RANGE),
  index: script(INDEX),
  fetch: script(FETCH),
  merge: script(MERGE),
  snapshot: script(SNAPSHOT),
  raise: script(RAISE),
  complete: script(COMPLETE),
  status: script(STATUS),
  adopt: script(ADOPT),
  trust: script(TRUST),
  clear: script(CLEAR),
  upgrade: script(UPGRADE),
};
