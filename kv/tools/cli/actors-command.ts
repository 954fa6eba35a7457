/** `quorate actors` and `quorate parked` read and repair durable actors. Only `call` needs a running instance. */
import { isUtf8 } from 'node:buffer';
import { hostname, userInfo } from 'node:os';
import { buffer } from 'node:stream/consumers';
import { messageOf, type Scheduler } from '../../../runtime/internal.ts';
import { labelOf, assertActorKey, type Address } from '../../actors/address.ts';
import { channelAt } from '../../actors/client/channel.ts';
import { setPaused } from '../../actors/client/logs.ts';
import { headsOf } from '../../actors/client/stored-actors.ts';
import type { Repair } from '../../actors/hosting/repair.ts';
import { listParked, type ParkedMessage } from '../../actors/messages/parked.ts';
import { EXISTING, EXISTS_BYTES, HAS_MESSAGES, headIn, stateVersionOf, type Head } from '../../actors/storage/head.ts';
import { StoreError } from '../../errors.ts';
import { decodeValue } from '../../key.ts';
import { hostsOf, listActorTypes } from '../admin/actor-types.ts';
import { inspectActor, listRows, type InspectedActor } from '../admin/actors.ts';
import { asTyped, parseJson, parseTyped, toJson } from '../admin/json.ts';
import { callActor, repairActor, replacement } from '../admin/repairs.ts';
import { printFailing, printGroups, printTasks, printTypes, timeOf } from './actor-work.ts';
import type { DataCommand } from './commands.ts';
import { CommandError, EXIT_CODES } from './exit-codes.ts';
import { withGuest } from './guest.ts';
import { printEach, printJson, printLines, printNotice } from './print.ts';

type Action = (at: Scheduler, command: DataCommand, address: Address) => Promise<unknown>;

const json = (value: unknown): string => JSON.stringify(toJson(value));
const refused = (message: string): CommandError => new CommandError('refused', message);

const listKeys =
  (flag: number): Action =>
  (at, { json: isJson, after, limit }, { type, key: prefix }) =>
    printEach(headsOf(at, type, { prefix, after }, EXISTS_BYTES, flag), limit, ([key]) =>
      isJson ? json({ key }) : key,
    );

const ACTIONS: Readonly<Record<string, Action>> = {
  'actors types': printTypes,
  'actors groups': printGroups,
  'actors tasks': printTasks,
  'actors failing': printFailing,
  'actors list': listKeys(EXISTING),
  'actors waiting': listKeys(HAS_MESSAGES),
  'actors export': (at, { after, limit }, { type, key: prefix }) =>
    printEach(headsOf(at, type, { prefix, after }, Infinity), limit, ([key, head]) => {
      const stored = headIn(head) as Head;
      return json({ key, stateVersion: stateVersionOf(stored), state: decodeValue(stored.state) });
    }),
  async 'actors show'(at, command, address) {
    const actor = await inspectActor(at, address);
    if (!actor.exists && actor.inbox.length === 0)
      throw refused(`${labelOf(address.type, address.key)} does not exist.`);
    if (command.json) printJson(toJson(actor));
    else printLines(describeActor(actor));
  },
  'actors rows': (at, { json: isJson, limit }, address) =>
    printEach(listRows(at, address), limit, ([, row]) =>
      isJson ? json(row) : `${row.collection} ${json(row.key)}: ${json(row.value)}`,
    ),
  async 'actors call'(at, command, address) {
    const [, , method = '', ...args] = command.args;
    const label = labelOf(address.type, address.key, method);
    if (method.startsWith('<')) throw refused(`${label} is not a method.`);
    if ((await hostsOf(at, address.type)).length === 0)
      throw refused(`No running instance hosts ${address.type}. Start one.`);
    const result = await callActor(at, address, method, args.map(checkedArgument).map(parseTyped)).catch(
      (error: unknown) => {
        throw error instanceof StoreError ? error : refused(`${label} threw: ${messageOf(error)}`);
      },
    );
    if (command.json) printJson(toJson(result ?? null));
    else if (result !== undefined) printLines([asTyped(result)]);
  },
  async 'actors replace'(at, command, address) {
    const [, , state = ''] = command.args;
    const value = parseJson(state === '-' ? await readInput() : checkedArgument(state));
    const etag = (command.etag ?? '').trim().toLowerCase();
    await repair(
      at,
      command,
      address,
      replacement(address, value, etag),
      'has changed since it was read, or has no state. Read it again with quorate actors show',
    );
  },
  'actors cancel': (at, command, address) => decide(at, command, address, 'discard'),
  'actors destroy': (at, command, address) => repair(at, command, address, { kind: 'destroy' }, 'does not exist'),
  'actors erase': (at, command, address) => repair(at, command, address, { kind: 'erase' }, ''),
  'actors pause': (at, command, { type }) => pause(at, command, type, true),
  'actors resume': (at, command, { type }) => pause(at, command, type, false),
  async 'parked list'(at, command) {
    const [type, key] = command.args;
    async function* all(): AsyncGenerator<ParkedMessage & { readonly type: string }> {
      for (const one of type === undefined ? await listActorTypes(at) : [type])
        for await (const message of listParked(channelAt(at, one).committed, key)) yield { type: one, ...message };
    }
    const count = await printEach(all(), command.limit, (message) => {
      const error = messageOf(message.error);
      if (command.json) return json({ ...message, error, parkedAt: message.parkedAt.toISOString() });
      const { id, method, args, attempts, isBlocking } = message;
      return `${id} ${labelOf(message.type, message.key, method)} ${json(args)}, ${attempts} attempts${isBlocking ? ', blocks later messages' : ''}: ${error}`;
    });
    if (count === 0 && !command.json) printNotice('There are no parked messages.');
  },
  'parked retry': (at, command, address) => decide(at, command, address, 'retry'),
  'parked discard': (at, command, address) => decide(at, command, address, 'discard'),
};

export function runActorsCommand(command: DataCommand): Promise<number> {
  const [type, key = ''] = command.args;
  return withGuest(command, async ({ node: { scheduler: at } }) => {
    assertActorKey('actors', key);
    const types = type === undefined ? null : await listActorTypes(at);
    if (types?.includes(type as string) === false)
      throw refused(`There is no actor type ${type}. The types are: ${types.join(', ') || 'none'}.`);
    await ACTIONS[`${command.command} ${command.action}`]?.(at, command, { type: type ?? '', key });
    return EXIT_CODES.ok.code;
  });
}

async function readInput(): Promise<string> {
  const bytes = await buffer(process.stdin);
  if (!isUtf8(bytes)) throw new CommandError('usage', 'The standard input is not UTF-8 text. Save it as UTF-8.');
  return new TextDecoder().decode(bytes);
}

/** Node.js has already replaced each byte of an argument that is not UTF-8 with U+FFFD. */
function checkedArgument(text: string): string {
  if (!text.includes('\uFFFD')) return text;
  const remedy = 'Convert it to UTF-8. For the replacement character itself, write \\ufffd in a JSON string.';
  throw new CommandError('usage', `An argument is not UTF-8 text. ${remedy}`);
}

async function pause(at: Scheduler, command: DataCommand, type: string, isPaused: boolean): Promise<void> {
  await setPaused(at, type, isPaused);
  if (command.json) printJson({ type, isPaused });
  else printLines([`${isPaused ? 'Paused' : 'Resumed'} the messages, tasks and timers of ${type}.`]);
}

function decide(at: Scheduler, command: DataCommand, address: Address, kind: 'retry' | 'discard'): Promise<void> {
  const id = (command.args[2] ?? '').trim().toLowerCase();
  return repair(at, command, address, { kind, id }, `has no ${kind === 'retry' ? 'parked ' : ''}message ${id}`);
}

async function repair(
  at: Scheduler,
  command: DataCommand,
  address: Address,
  change: Repair,
  otherwise: string,
): Promise<void> {
  const label = labelOf(address.type, address.key);
  if (!(await repairActor(at, address, { ...change, by: `${userName()}@${hostname()}` })))
    throw refused(`${label} ${otherwise}.`);
  const done = {
    replace: 'Replaced the state of',
    destroy: 'Destroyed',
    erase: 'Erased',
    cancel: 'Canceled the message of',
    retry: 'Retrying the message of',
    discard: 'Discarded the message of',
  };
  if (command.json) printJson({ ...address, action: change.kind });
  else printLines([`${done[change.kind]} ${label}.`]);
}

/** The user of a container often has no name. */
function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return `uid ${process.getuid?.()}`;
  }
}

function describeActor({ type, key, node, state, timers, inbox, hasMoreInbox }: InspectedActor): string[] {
  const part = (name: string, text: string | null): string => (text === null ? '' : `, ${name}: ${text}`);
  return [
    `${labelOf(type, key)}: ${node === null ? 'not hosted' : `hosted by ${node}`}`,
    ...(state === null
      ? ['no stored state']
      : [
          `state (version ${state.version}, etag ${state.etag}):`,
          ...JSON.stringify(toJson(state.value), null, 2).split('\n'),
        ]),
    ...timers.map(
      ({ name, method, args, dueMs, failures, error }) =>
        `timer ${name}: ${method} ${json(args)} at ${timeOf(dueMs)}${failures > 0 ? `, ${failures} failures` : ''}${part('error', error)}`,
    ),
    ...inbox.map(
      ({ id, status, method, args, dueMs, error, progress }) =>
        `message ${id} (${status}${dueMs ? `, due ${timeOf(dueMs)}` : ''}): ${method} ${json(args)}` +
        part('progress', progress === undefined ? null : json(progress)) +
        part('error', error),
    ),
    ...(hasMoreInbox ? ['More messages follow.'] : []),
  ];
}
