/**
 * What a Redis or Valkey server does as an acceptor: scripts with the rules of `paxos/acceptor.ts`
 * (PROTOCOL.md, 3, 4 and 6), each atomic and in the append-only file before its answer leaves (3.5).
 *
 * All of a bucket is one hash, so that it is lost as a whole or not at all. Its fields are `id`, `run`, `epoch`,
 * `active`, `joined`, `clock`, `floor` and `config`; `claim`, the id that a blank server may get; and `k` with the key
 * for each register, whose entry has the form of texts.ts. Numbers and ballots are digits of a fixed width and are
 * compared as texts: Lua's numbers would round them, and other characters have an order of their own in every locale.
 */
import { createHash } from 'node:crypto';

/** Fields of registers in which the next configuration is decided begin with it: they are of one epoch only. */
export const OWN = 'k$next ';

/** More than there is of an entry before the lifetime and the value of its cell. */
const HEAD_BYTES = 1000;

/** A page ends with the entry that fills it: the server does nothing else meanwhile, and votes wait behind it. */
const PAGE_BYTES = 1 << 20;
/** Entries that a walk takes at once, before it knows their size. */
const STRIDE_MAX = 16;

export interface Script {
  readonly text: string;
  readonly sha: string;
}

/** As `redis.sha1hex`. */
export function sha1hex(text: string): string {
  return createHash('sha1').update(text).digest('hex');
}

function script(text: string): Script {
  return { text, sha: sha1hex(text) };
}

/**
 * The run of the server: with the id it says that this is the memory that others know. INFO is asked in the script, as
 * between two commands there may be a restart.
 */
const RUN = `
local H = KEYS[1]
local run = string.match(redis.call('INFO', 'server'), 'run_id:(%w+)')
`;

/** Who is asked by another id has lost its memory, or never had that one; then the epoch (3.1). ARGV: id, epoch. */
const MEMBER = `${RUN}
local m = redis.call('HMGET', H, 'id', 'run', 'epoch', 'active', 'clock', 'floor', 'joined')
if m[1] ~= ARGV[1] or m[2] ~= run then return {'stranger'} end
if m[3] < ARGV[2] then return {'behind'} end
if m[3] > ARGV[2] then return {'oldEpoch', redis.call('HGET', H, 'config')} end
local active, clock, floor = m[4] == '1', m[5], m[6]
local function roundOf(ballot) return string.sub(ballot, 9, 24) end
local function maxFloor(a, b)
  if b < a then a, b = b, a end
  if roundOf(a) <= roundOf(b) then return b end
  return string.sub(b, 1, 8) .. string.sub(a, 9)
end
`;

/**
 * Hands the registers of the next page of a walk through the hash to `take`, and answers the cursor after it; `0` is
 * the first and the last. Another run, or another member, has another order: there the walk begins again. ARGV: ...,
 * cursor, how many.
 */
const SCAN = `${MEMBER}
if not active then return {'inactive'} end
local function scan(take)
  local own = m[1] .. run .. ':'
  local cursor = string.sub(ARGV[3], 1, #own) == own and string.sub(ARGV[3], #own + 1) or '0'
  local left, bytes, stride = tonumber(ARGV[4]), 0, 1
  repeat
    local page = redis.call('HSCAN', H, cursor, 'COUNT', tostring(stride))
    local held = page[2]
    for i = 1, #held, 2 do
      bytes = bytes + #held[i] + #held[i + 1]
      if string.sub(held[i], 1, 1) == 'k' and string.sub(held[i], 1, ${OWN.length}) ~= '${OWN}' then take(held[i], held[i + 1]) end
    end
    cursor, left, stride = page[1], left - stride, math.min(2 * stride, ${STRIDE_MAX})
  until cursor == '0' or left <= 0 or bytes >= ${PAGE_BYTES}
  return cursor == '0' and '0' or own .. cursor
end
`;

/** Has the time come that the entry is bound to? By this server's clock. */
const OVER = `
local function over(entry)
  local till = string.sub(entry, 132, 147)
  if till == string.rep('0', 16) then return '0' end
  local time = redis.call('TIME')
  local now = '000' .. time[1] .. string.sub('000000' .. time[2], -6, -4)
  return till <= now and '1' or '0'
end
`;

/**
 * What a client asks in one turn, one step after the other. ARGV: id, epoch, then for each its kind, field, ballot, and
 * two parts more:
 *
 * - `prepare`: what is to be taken at once (flags, time and cell), or nothing
 * - `accept`: what is to be accepted, and the next ballot or nothing
 * - `chosen`: 1 when it was a fast one
 * - `forget`: the floor
 *
 * The parts of an entry stand where texts.ts has them. Without an answer a step leaves an empty one. When the
 * answers fill a page the other steps are not taken.
 */
const STEPS: Script = script(`${MEMBER}${OVER}
if not active then return {'inactive'} end
local ZERO, EPOCH = string.rep('0', 40), ARGV[2]
local field, held, promised, acceptedAt, fast
local function look(f)
  field, held = f, redis.call('HGET', H, f)
  if held then
    promised, acceptedAt, fast = string.sub(held, 1, 40), string.sub(held, 41, 80), string.sub(held, 129, 129) == '1'
  end
end
local function hear(ballot)
  local round = roundOf(ballot)
  if round > clock then clock = round end
end
local function store(entry)
  held = entry
  redis.call('HSET', H, field, entry)
end

local function isRoundTooLow(round, offered)
  if round < roundOf(string.sub(held, 81, 120)) then return true end
  if fast and offered ~= '' then return round < roundOf(acceptedAt) end
  return round <= roundOf(acceptedAt)
end

local step = {}
function step.prepare(ballot, offered)
  hear(ballot)
  if not held then
    if roundOf(ballot) < roundOf(floor) then return {'nack', clock, floor, floor} end
    if offered == '' then store(ballot .. ZERO .. floor .. '00000000' .. '00-' .. string.rep('0', 16))
    else store(ballot .. ballot .. floor .. EPOCH .. offered) end
  elseif ballot < promised or isRoundTooLow(roundOf(ballot), offered) then return {'nack', clock, promised, floor}
  elseif offered ~= '' and acceptedAt == ZERO and promised < ballot then
    store(ballot .. ballot .. string.sub(held, 81, 120) .. EPOCH .. offered)
  else store(ballot .. string.sub(held, 41)) end
  if string.sub(held, 41, 80) == ballot and string.sub(held, 129, 129) == '1' then return {'taken', clock} end
  return {'promise', clock, held, over(held)}
end

function step.accept(ballot, offered, next)
  if next == '' then next = ballot end
  hear(next)
  if held and next < promised then next = promised end
  if not held then
    if ballot < floor then return {'nack', clock, floor, floor} end
    store(next .. ballot .. floor .. EPOCH .. offered)
  elseif not fast and acceptedAt == ballot then
    store(next .. string.sub(held, 41, 120) .. EPOCH .. string.sub(held, 129))
  else
    if ballot < promised then return {'nack', clock, promised, floor} end
    store(next .. ballot .. string.sub(held, 81, 120) .. EPOCH .. offered)
  end
  return {'accepted', clock}
end

function step.read()
  return {'state', clock, held or '', floor}
end

function step.chosen(ballot, wasFast)
  if held and acceptedAt == ballot and string.sub(held, 129, 130) == wasFast .. '0' then
    store(string.sub(held, 1, 129) .. '1' .. string.sub(held, 131))
  end
  return {}
end

function step.forget(ballot, above)
  if held and not fast and string.sub(held, 131, 131) == '0' and acceptedAt == ballot and promised == ballot then
    hear(above)
    floor = maxFloor(floor, above)
    redis.call('HSET', H, 'floor', floor)
    redis.call('HDEL', H, field)
  end
  return {}
end

local before, replies, bytes = clock, {'done'}, 0
for i = 3, #ARGV, 5 do
  look(ARGV[i + 1])
  replies[#replies + 1] = step[ARGV[i]](ARGV[i + 2], ARGV[i + 3], ARGV[i + 4])
  bytes = bytes + #(held or '')
  if bytes >= ${PAGE_BYTES} then break end
end
if clock ~= before then redis.call('HSET', H, 'clock', clock) end
return replies
`);

/**
 * How the server stands. One that has no memory of this bucket in this run gets a claim: an id for it to be a member
 * under. It has the run in it, since an old file may bring back an old claim. ARGV: random digits.
 */
const STATUS: Script = script(`${RUN}
local m = redis.call('HMGET', H, 'id', 'run', 'epoch', 'active', 'joined', 'config', 'claim')
local claim = m[7]
if m[2] ~= run and not (claim and string.sub(claim, 1, #run) == run) then
  claim = run .. '-' .. ARGV[1]
  redis.call('HSET', H, 'claim', claim)
end
local successor = m[6] and redis.call('HGET', H, '${OWN}' .. m[6])
return {run, m[1] or '', m[2] == run and '1' or '0', m[3] or '', m[4] or '0', m[6] or '', claim or '', successor or ''}
`);

/**
 * The first configuration, which begins to count when all servers have taken the same one: each takes one only, ever.
 * ARGV: epoch, configuration. Answers the one it has.
 */
const FOUND: Script = script(`${RUN}
local m = redis.call('HMGET', H, 'id', 'claim', 'config')
if m[1] then return m[3] end
if not m[2] or string.sub(m[2], 1, #run) ~= run or not string.find(ARGV[2], m[2], 1, true) then return '' end
redis.call('HSET', H, 'id', m[2], 'run', run, 'epoch', ARGV[1], 'config', ARGV[2], 'active', '0', 'joined', ARGV[1],
  'clock', string.rep('0', 16), 'floor', string.rep('0', 40))
redis.call('HDEL', H, 'claim')
return ARGV[2]
`);

/**
 * Takes over a decided configuration (7.3). Whom it lists by its claim begins blank: whatever it may still hold from
 * an earlier life would count as its votes. Whom it does not list stays as it is: that may be a server of others,
 * named by mistake. ARGV: id or nothing, epoch, configuration.
 */
const ADOPT: Script = script(`${RUN}
local m = redis.call('HMGET', H, 'id', 'run', 'epoch', 'claim', 'config')
if m[4] and string.sub(m[4], 1, #run) == run and string.find(ARGV[3], m[4], 1, true) then
  redis.call('DEL', H)
  redis.call('HSET', H, 'id', m[4], 'run', run, 'epoch', ARGV[2], 'config', ARGV[3], 'active', '0', 'joined', ARGV[2],
    'clock', string.rep('0', 16), 'floor', string.rep('0', 40))
elseif m[2] == run and m[1] == ARGV[1] and m[3] < ARGV[2] and string.find(ARGV[3], m[1], 1, true) then
  redis.call('HSET', H, 'epoch', ARGV[2], 'config', ARGV[3])
  redis.call('HDEL', H, '${OWN}' .. m[5])
end
return {'heard'}
`);

/**
 * After a restart of all: what the append-only file brought back is the memory that it had. ARGV: id, and the run that
 * was looked at: a later one may have a backup.
 */
const TRUST: Script = script(`${RUN}
if redis.call('HGET', H, 'id') == ARGV[1] and run == ARGV[2] then
  redis.call('HSET', H, 'run', run)
end
return {'heard'}
`);

/** These registers, as many as fill a page, and the epoch since which it votes. ARGV: ..., fields. */
const SOME: Script = script(`${MEMBER}
if not active then return {'inactive'} end
local found, bytes = {}, 0
for i = 3, #ARGV do
  local entry = redis.call('HGET', H, ARGV[i]) or ''
  found[#found + 1] = ARGV[i]
  found[#found + 1] = entry
  bytes = bytes + #entry
  if bytes >= ${PAGE_BYTES} then break end
end
return {'page', clock, floor, m[7], found}
`);

/**
 * The fields of some registers after the other, with a checksum: nothing else shows that a name or a page is missing,
 * and a merge would lack those keys. ARGV: ..., cursor, how many, a text that they have in them.
 */
const NAMES: Script = script(`${SCAN}
local found = {}
local cursor = scan(function(field)
  if string.find(field, ARGV[5], 1, true) then found[#found + 1] = field end
end)
return {'page', found, cursor, redis.sha1hex(cursor .. ' ' .. table.concat(found, ' '))}
`);

/**
 * The beginnings of these registers' entries, which have all but a long value. ARGV: ..., fields as one JSON text:
 * clients take long for thousands of arguments.
 */
const HEADS: Script = script(`${MEMBER}
if not active then return {'inactive'} end
local found = {}
for i, field in ipairs(cjson.decode(ARGV[3])) do
  found[i] = string.sub(redis.call('HGET', H, field) or '', 1, ${HEAD_BYTES})
end
return {'page', found}
`);

/** Fields and entries, of what nobody needs any more: what ended, whose time has come, and what was only promised. */
const WASTE: Script = script(`${SCAN}${OVER}
local found = {}
local cursor = scan(function(field, entry)
  if over(entry) == '1' or (string.sub(entry, 131, 131) ~= '1' and string.sub(entry, 132, 147) == string.rep('0', 16)) then
    found[#found + 1] = field
    found[#found + 1] = entry
  end
end)
return {'page', found, cursor}
`);

/** What a member that merges takes over. ARGV: ..., field, entry, field, entry, ... */
const TAKE: Script = script(`${MEMBER}
if active then return {'active'} end
for i = 3, #ARGV, 2 do redis.call('HSET', H, ARGV[i], ARGV[i + 1]) end
return {'heard'}
`);

/** From now on it votes. ARGV: ..., clock, floor. */
const ACTIVATE: Script = script(`${MEMBER}
if active then return {'active'} end
if clock < ARGV[3] then clock = ARGV[3] end
floor = maxFloor(floor, ARGV[4])
redis.call('HSET', H, 'active', '1', 'joined', ARGV[2], 'clock', clock, 'floor', floor)
return {'heard'}
`);

/** It never had a vote: then nothing is lost with it. */
const CLEAR: Script = script(`${MEMBER}
if active then return {'active'} end
redis.call('DEL', H)
return {'heard'}
`);

export type ScriptName =
  | 'steps'
  | 'status'
  | 'found'
  | 'adopt'
  | 'trust'
  | 'some'
  | 'names'
  | 'heads'
  | 'waste'
  | 'take'
  | 'activate'
  | 'clear';

export const SCRIPTS: Readonly<Record<ScriptName, Script>> = {
  steps: STEPS,
  status: STATUS,
  found: FOUND,
  adopt: ADOPT,
  trust: TRUST,
  some: SOME,
  names: NAMES,
  heads: HEADS,
  waste: WASTE,
  take: TAKE,
  activate: ACTIVATE,
  clear: CLEAR,
};
