/** Runs the backend's Lua scripts in this process with fengari, and provides `redis.call` to them. */
import { createRequire } from 'node:module';

/** A Redis reply. Null becomes `false` in a script. */
export type Value = string | number | null | readonly Value[];

type State = object;

/** The parts of Lua's C API that this file uses. fengari has no type declarations. */
interface Fengari {
  readonly lualib: { luaL_openlibs(L: State): void };
  readonly lauxlib: { luaL_newstate(): State; luaL_loadstring(L: State, text: Uint8Array): number };
  readonly lua: {
    readonly LUA_TSTRING: number;
    readonly LUA_TTABLE: number;
    lua_createtable(L: State, items: number, fields: number): void;
    lua_getglobal(L: State, name: Uint8Array): number;
    lua_gettop(L: State): number;
    lua_pcall(L: State, args: number, results: number, handler: number): number;
    lua_pushboolean(L: State, is: boolean): void;
    lua_pushinteger(L: State, count: number): void;
    lua_pushjsfunction(L: State, fn: (L: State) => number): void;
    lua_pushstring(L: State, text: Uint8Array): void;
    lua_rawgeti(L: State, at: number, index: number): number;
    lua_rawlen(L: State, at: number): number;
    lua_rawseti(L: State, at: number, index: number): void;
    lua_setglobal(L: State, name: Uint8Array): void;
    lua_settop(L: State, top: number): void;
    lua_tostring(L: State, at: number): Uint8Array;
    lua_type(L: State, at: number): number;
  };
}

const require = createRequire(import.meta.url);
const { lua, lauxlib, lualib } = require('fengari') as Fengari;

type Call = (args: readonly string[]) => Value;

const L = lauxlib.luaL_newstate();
const compiled: Set<string> = new Set();
let call: Call;
/** The error that a command of the running script has thrown. It aborts the script and becomes its reply. */
let refusal: unknown;

lualib.luaL_openlibs(L);
define('CALL', (args) => call(args));
define('ERROR_OF', (args) => {
  try {
    call(args);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
});
// The scripts use only the error of `redis.pcall`.
compile(
  'PRELUDE',
  'unpack = table.unpack redis = { call = CALL, pcall = function(...) local e = ERROR_OF(...) return e and { err = e } end }',
);
run('PRELUDE');

/**
 * Runs a script, which is compiled once per `name`. If a command throws, this rethrows the error, and the effects of
 * the earlier commands remain.
 */
export function runScript(
  name: string,
  text: string,
  keys: readonly string[],
  args: readonly string[],
  onCall: Call,
): Value {
  if (!compiled.has(name)) compile(name, text);
  call = onCall;
  setGlobal('KEYS', keys);
  setGlobal('ARGV', args);
  return run(name);
}

function compile(name: string, text: string): void {
  if (lauxlib.luaL_loadstring(L, Buffer.from(text)) !== 0)
    throw new Error(`Cannot compile the Lua script: ${String(read(L, -1))}`);
  lua.lua_setglobal(L, Buffer.from(name));
  compiled.add(name);
}

function run(name: string): Value {
  refusal = null;
  lua.lua_getglobal(L, Buffer.from(name));
  const isFailed = lua.lua_pcall(L, 0, 1, 0) !== 0;
  const result = read(L, -1);
  lua.lua_settop(L, 0);
  if (isFailed) throw refusal ?? new Error(`ERR in a script: ${String(result)}`);
  return result;
}

function define(name: string, fn: Call): void {
  lua.lua_pushjsfunction(L, (state) => {
    const args = Array.from({ length: lua.lua_gettop(state) }, (_, i) => read(state, i + 1));
    try {
      if (!args.every((one) => typeof one === 'string')) throw new Error('ERR arguments must be strings');
      push(state, fn(args));
    } catch (error) {
      throw (refusal = error);
    }
    return 1;
  });
  lua.lua_setglobal(L, Buffer.from(name));
}

function setGlobal(name: string, value: Value): void {
  push(L, value);
  lua.lua_setglobal(L, Buffer.from(name));
}

function push(state: State, value: Value): void {
  if (value === null) return lua.lua_pushboolean(state, false);
  if (typeof value === 'string') return lua.lua_pushstring(state, Buffer.from(value));
  if (typeof value === 'number') return lua.lua_pushinteger(state, value);
  lua.lua_createtable(state, value.length, 0);
  for (const [i, item] of value.entries()) {
    push(state, item);
    lua.lua_rawseti(state, -2, i + 1);
  }
}

function read(state: State, at: number): Value {
  const type = lua.lua_type(state, at);
  if (type === lua.LUA_TSTRING) return Buffer.from(lua.lua_tostring(state, at)).toString();
  if (type !== lua.LUA_TTABLE) return null;
  return Array.from({ length: lua.lua_rawlen(state, at) }, (_, i) => {
    lua.lua_rawgeti(state, at, i + 1);
    const item = read(state, -1);
    lua.lua_settop(state, -2);
    return item;
  });
}
