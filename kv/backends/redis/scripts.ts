/**
 * The Lua scripts that make a Redis server an acceptor. They follow paxos/acceptor.ts and paxos/transfer.ts, without
 * fast rounds. Each script is atomic, and its writes are in the append-only file before its reply is sent (3.5).
 *
 * A namespace is one hash, so a server loses all of it or nothing. Each register is a field `k<key>` (encoding.ts). The
 * other fields are:
 *
 *   id, run                  the member id, and the `run_id` of the server process in which the data is trusted
 *   claim                    what the server's next member id is made from (config.ts)
 *   epoch, config            the newest configuration that the server has adopted
 *   synced                   the epoch of its last state transfer, or 0
 *   toVote, toBeComplete     the lowest `synced` with which it votes, and with which it is complete (7.6)
 *   clock, floor             the clock and the low-water mark (2.3)
 */
import { createHash } from 'node:crypto';
import { NEXT_CONFIG_KEY } from './config.ts';

/** A server does nothing else while a script runs, so a script stops after it has handled this many bytes. */
const PAGE_BYTES = 1 << 20;

/** The run id is read inside each script, because the server may restart between two commands. */
const PRELUDE = `
local HASH, NEXT_CONFIG = KEYS[1], 'k${NEXT_CONFIG_KEY}'
local NO_EPOCH, NO_ROUND, NO_BALLOT = string.rep('0', 8), string.rep('0', 16), string.rep('0', 40)
local run = string.match(redis.call('INFO', 'server'), 'run_id:(%w+)')
local function startsWith(text, prefix) return string.sub(text or '', 1, #prefix) == prefix end
`;

/** Returns nil unless the server is that member in that epoch (3.1). ARGV: id, epoch, ... */
const AS_MEMBER = `${PRELUDE}
local state = redis.call('HMGET', HASH, 'id', 'run', 'epoch', 'synced', 'toVote', 'toBeComplete', 'clock', 'floor')
if state[1] ~= ARGV[1] or state[2] ~= run or state[3] ~= ARGV[2] then return false end
local epoch, clock, floor = state[3], state[7], state[8]
local isVoter, isComplete = state[4] >= state[5], state[4] >= state[6]

local function roundOf(ballot) return string.sub(ballot, 9, 24) end
local function max(a, b) return a > b and a or b end
local function maxLowWater(a, b)
  if b < a then a, b = b, a end
  if roundOf(a) <= roundOf(b) then return b end
  return string.sub(b, 1, 8) .. string.sub(a, 9)
end
local function observe(ballot) clock = max(clock, roundOf(ballot)) end
local function saveClockAndFloor()
  if clock ~= state[7] or floor ~= state[8] then redis.call('HSET', HASH, 'clock', clock, 'floor', floor) end
end

local function parse(text)
  return text and { promised = string.sub(text, 1, 40), acceptedAt = string.sub(text, 41, 80),
    lowWaterBefore = string.sub(text, 81, 120), acceptedEpoch = string.sub(text, 121, 128),
    chosen = string.sub(text, 129, 129), content = string.sub(text, 130) }
end
local function newEntry()
  return { promised = NO_BALLOT, acceptedAt = NO_BALLOT, lowWaterBefore = floor, acceptedEpoch = NO_EPOCH, chosen = '0',
    content = '' }
end
local function store(field, e)
  local text = e.promised .. e.acceptedAt .. e.lowWaterBefore .. e.acceptedEpoch .. e.chosen .. e.content
  redis.call('HSET', HASH, field, text)
  return text
end
`;

/**
 * Handles a batch of requests, and returns the clock and one reply for each request that fitted into the page.
 * ARGV: id, epoch, and for each request its kind, key, ballot, second ballot and content.
 */
const VOTE = `${AS_MEMBER}
if not isVoter then return false end
local handle = {}

function handle.prepare(field, text, ballot)
  observe(ballot)
  local entry, round = parse(text) or newEntry(), roundOf(ballot)
  if ballot < entry.promised or round < roundOf(entry.lowWaterBefore) or round <= roundOf(entry.acceptedAt) then
    return { 'nack', text and entry.promised or floor, floor }
  end
  entry.promised = ballot
  return { 'promise', store(field, entry), floor }
end

function handle.accept(field, text, ballot, promised, content)
  observe(promised)
  local entry = parse(text) or newEntry()
  local lowest = text and entry.promised or floor
  local isRepeated = entry.acceptedAt == ballot and (entry.chosen == '1' or entry.acceptedEpoch == epoch)
  if ballot < lowest and not isRepeated then return { 'nack', lowest, floor } end
  if entry.acceptedAt ~= ballot then entry.acceptedAt, entry.chosen, entry.content = ballot, '0', content end
  entry.promised, entry.acceptedEpoch = max(entry.promised, promised), epoch
  store(field, entry)
  return { 'accepted' }
end

function handle.read(field, text)
  return { 'state', text or '', floor }
end

function handle.chosen(field, text, ballot)
  local entry = parse(text)
  if entry and entry.acceptedAt == ballot and entry.chosen == '0' then
    entry.chosen = '1'
    store(field, entry)
  end
  return {}
end

function handle.purge(field, text, ballot, above)
  local entry = isComplete and parse(text)
  if entry and startsWith(entry.content, '0') and entry.acceptedAt == ballot and entry.promised == ballot then
    observe(above)
    floor = maxLowWater(floor, above)
    redis.call('HSET', HASH, 'floor', floor)
    redis.call('HDEL', HASH, field)
  end
  return {}
end

local replies, bytes = {}, 0
for i = 3, #ARGV, 5 do
  local field = 'k' .. ARGV[i + 1]
  local text = redis.call('HGET', HASH, field)
  replies[#replies + 1] = handle[ARGV[i]](field, text, ARGV[i + 2], ARGV[i + 3], ARGV[i + 4])
  bytes = bytes + #(text or '')
  if bytes >= ${PAGE_BYTES} then break end
end
saveClockAndFloor()
return { clock, replies }
`;

/**
 * Returns the next cursor and a page of keys. The cursor contains the run id, because a restart changes the order.
 * ARGV: id, epoch, cursor (empty at both ends), prefix, and `all` or `garbage`.
 */
const SCAN = `${AS_MEMBER}
local cursor = startsWith(ARGV[3], run) and string.sub(ARGV[3], #run + 1) or '0'
local prefix, keys, visited, bytes = 'k' .. ARGV[4], {}, 0, 0
repeat
  -- HSCAN returns the values too, so it begins with few of them.
  local count = math.min(visited + 1, 16)
  local page = redis.call('HSCAN', HASH, cursor, 'COUNT', tostring(count))
  for i = 1, #page[2], 2 do
    local field, text = page[2][i], page[2][i + 1]
    bytes = bytes + #field + #text
    local isSelected = ARGV[5] == 'all' or string.sub(text, 130, 130) ~= '1'
    if isSelected and startsWith(field, prefix) and field ~= NEXT_CONFIG then
      keys[#keys + 1] = string.sub(field, 2)
    end
  end
  cursor, visited = page[1], visited + count
until cursor == '0' or visited >= 1000 or bytes >= ${PAGE_BYTES}
return { cursor == '0' and '' or run .. cursor, keys }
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
 * back a key that it has purged since. ARGV: id, epoch, the source's low-water mark, and pairs of key and entry.
 */
const MERGE = `${AS_MEMBER}
if isComplete then return false end
floor = maxLowWater(floor, ARGV[3])
observe(floor)
for i = 4, #ARGV, 2 do
  local field = 'k' .. ARGV[i]
  local own = parse(redis.call('HGET', HASH, field))
  local entry, source = own or newEntry(), ARGV[i + 1] == '' and newEntry() or parse(ARGV[i + 1])
  entry.lowWaterBefore = maxLowWater(entry.lowWaterBefore, source.lowWaterBefore)
  if entry.acceptedAt < source.acceptedAt then
    observe(source.acceptedAt)
    source.promised, source.lowWaterBefore = max(entry.promised, source.acceptedAt), entry.lowWaterBefore
    source.acceptedEpoch = NO_EPOCH
    store(field, source)
  elseif own then
    store(field, entry)
  end
end
saveClockAndFloor()
return 'ok'
`;

/** Ends a state transfer or the bootstrap. ARGV: id, epoch. */
const COMPLETE = `${AS_MEMBER}
redis.call('HSET', HASH, 'synced', epoch)
return 'ok'
`;

/**
 * Returns the server's status. ARGV: random characters for a new claim, and 1 to test that the server accepts writes.
 */
const STATUS = `${PRELUDE}
local state = redis.call('HMGET', HASH, 'id', 'run', 'synced', 'config', 'claim', NEXT_CONFIG)
-- A claim from another run may come from a backup, and may have been used since.
local claim = startsWith(state[5], run) and state[5] or run .. ARGV[1]
if claim ~= state[5] or ARGV[2] == '1' then redis.call('HSET', HASH, 'claim', claim) end
local isTrusted, hasProposal = state[2] == run, #(state[6] or '') > 129
return { run, claim, state[1] or '', state[3] or '0', state[4] or '', isTrusted and '1' or '', hasProposal and '1' or '' }
`;

/**
 * Adopts a configuration (7.3). A new member starts empty, because its old entries would count as its votes. A server
 * takes only one first configuration. ARGV: id, epoch, configuration, toVote, toBeComplete.
 */
const ADOPT = `${PRELUDE}
local state = redis.call('HMGET', HASH, 'id', 'run', 'epoch', 'claim')
local id, isTrusted, epoch, claim = state[1], state[2] == run, state[3], state[4]
if startsWith(claim, run) and startsWith(ARGV[1], claim .. '@') and (not id or tonumber(ARGV[2]) > 1) then
  redis.call('DEL', HASH)
  redis.call('HSET', HASH, 'id', ARGV[1], 'run', run, 'synced', NO_EPOCH, 'clock', NO_ROUND, 'floor', NO_BALLOT)
elseif id ~= ARGV[1] or not isTrusted or epoch >= ARGV[2] then
  return false
end
redis.call('HSET', HASH, 'epoch', ARGV[2], 'config', ARGV[3], 'toVote', ARGV[4], 'toBeComplete', ARGV[5])
redis.call('HDEL', HASH, NEXT_CONFIG)
return 'ok'
`;

/** Continues with the data that survived a restart. ARGV: id, and the run id, since a later run may have other data. */
const TRUST = `${PRELUDE}
if redis.call('HGET', HASH, 'id') ~= ARGV[1] or run ~= ARGV[2] then return false end
redis.call('HSET', HASH, 'run', run)
return 'ok'
`;

/** Empties a member that has never voted. ARGV: id. */
const CLEAR = `${PRELUDE}
if redis.call('HGET', HASH, 'id') ~= ARGV[1] or redis.call('HGET', HASH, 'synced') ~= NO_EPOCH then return false end
redis.call('DEL', HASH)
return 'ok'
`;

export type ScriptName = 'vote' | 'scan' | 'fetch' | 'merge' | 'complete' | 'status' | 'adopt' | 'trust' | 'clear';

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
  fetch: script(FETCH),
  merge: script(MERGE),
  complete: script(COMPLETE),
  status: script(STATUS),
  adopt: script(ADOPT),
  trust: script(TRUST),
  clear: script(CLEAR),
};
