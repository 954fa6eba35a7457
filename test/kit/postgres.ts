/** Real Postgres and PgBouncer servers. If one is missing, the test is skipped, except with `CI=true`. */
import { execFile, execFileSync, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Client } from 'pg';
import { findPrograms, prepareDirectory, type ProgramOptions } from '../../bench/load/postgres-programs.ts';
import { freePort } from './ports.ts';
import { endWithTest, type Owner } from './programs.ts';
import { until } from './wait.ts';

function findPgBouncer(): string | undefined {
  return ['pgbouncer', '/usr/sbin/pgbouncer'].find((path) => spawnSync(path, ['--version']).status === 0);
}

/** The `skip` option of a test that needs Postgres and PgBouncer. */
export function skipWithoutPostgres(): string | false {
  if ((findPrograms() !== undefined && findPgBouncer() !== undefined) || process.env['CI'] === 'true') return false;
  return 'Postgres or PgBouncer is not installed (with CI=true this is a failure)';
}

/** Returns the directory of the programs of a major version, which `TESTS_POSTGRES_13` or the like names. */
export function programsOfVersion(major: number): string | undefined {
  return process.env[`TESTS_POSTGRES_${major}`];
}

/** Creates the directory `data`. A copy costs a tenth of `initdb`, so the files of a test run share one template. */
function createData(programs: string, options: ProgramOptions): void {
  const [data, cache] = [join(options.cwd, 'data'), process.env['TESTS_CACHE']];
  const template = cache === undefined ? undefined : join(cache, `postgres${encodeURIComponent(programs)}`);
  if (template !== undefined && existsSync(template)) return void execFileSync('cp', ['-a', template, data]);
  const args = ['-D', 'data', '-U', 'test', '-A', 'trust', '--no-locale', '--no-sync'];
  execFileSync(join(programs, 'initdb'), args, options);
  if (template === undefined) return;
  // The rename keeps other files from seeing a partial template. It fails if another file was faster.
  const fresh = `${template}.${process.pid}`;
  execFileSync('cp', ['-a', data, fresh]);
  try {
    renameSync(fresh, template);
  } catch (error) {
    if (!existsSync(template)) throw error;
  }
}

interface ServerOptions {
  /** The directory of the programs. The default is the installed version. */
  readonly programs?: string | undefined;
  /** Each setting has the form `name=value`. */
  readonly settings?: readonly string[];
}

export interface Database {
  urlOf(role?: string): string;
  query<Row>(sql: string): Promise<Row[]>;
}

export class PostgresServer {
  readonly port: number;
  readonly url: string;
  readonly #test: Owner;
  readonly #programs: string;
  readonly #settings: readonly string[];
  readonly #options: ProgramOptions;
  #server: ChildProcess | null = null;
  #databases = 0;

  /** Starts a server with an empty database. It does not sync, so it must not lose power. */
  static async start(test: Owner, options: ServerOptions = {}): Promise<PostgresServer> {
    const server = new PostgresServer(test, await freePort(), options);
    createData(server.#programs, server.#options);
    await server.resume();
    return server;
  }

  private constructor(test: Owner, port: number, { programs = findPrograms() ?? '', settings = [] }: ServerOptions) {
    const cwd = mkdtempSync(join(tmpdir(), 'quorate-postgres-'));
    this.#test = test;
    this.#programs = programs;
    this.#settings = settings;
    this.port = port;
    this.url = urlAt(port);
    this.#options = prepareDirectory(cwd);
    test.after(async () => {
      await this.stop();
      rmSync(cwd, { recursive: true, force: true });
    });
  }

  /** This URL also works from other network namespaces. */
  get socketUrl(): string {
    return `postgres://test@${encodeURIComponent(this.#options.cwd)}:${this.port}/postgres`;
  }

  async resume(): Promise<void> {
    const args = ['-D', 'data', '-h', '127.0.0.1', '-p', String(this.port), '-k', this.#options.cwd, '-F'];
    args.push(...this.#settings.flatMap((setting) => ['-c', setting]));
    this.#server = await this.#spawn(join(this.#programs, 'postgres'), args, 'ready to accept');
  }

  /** SIGQUIT stops without a checkpoint, as a crash does, but leaves no children behind. SIGINT shuts down cleanly. */
  async stop(signal: 'SIGQUIT' | 'SIGINT' = 'SIGQUIT'): Promise<void> {
    const server = this.#server;
    this.#server = null;
    if (server?.exitCode === null && server.kill(signal)) await once(server, 'close');
  }

  /** Copies the data while the server is stopped. Resolves to a function that restarts the server on that copy. */
  async backUp(): Promise<() => Promise<void>> {
    const [data, backup] = ['data', 'backup'].map((name) => join(this.#options.cwd, name)) as [string, string];
    await this.stop();
    execFileSync('cp', ['-a', data, backup]);
    await this.resume();
    return async () => {
      await this.stop();
      rmSync(data, { recursive: true });
      renameSync(backup, data);
      await this.resume();
    };
  }

  /** Starts a standby from a base backup. It receives no later writes, like a replica that lags. */
  async copyAsStandby(test: Owner): Promise<PostgresServer> {
    const standby = new PostgresServer(test, await freePort(), { programs: this.#programs, settings: this.#settings });
    const args = ['-D', 'data', '-d', this.url, '--checkpoint=fast', '--no-sync'];
    await promisify(execFile)(join(this.#programs, 'pg_basebackup'), args, standby.#options);
    standby.#write('standby.signal', '');
    await standby.resume();
    return standby;
  }

  /** Lets this user connect only with TLS and a password. */
  async requireTls(user: string, { cert, key }: { readonly cert: string; readonly key: string }): Promise<void> {
    const rules = readFileSync(join(this.#options.cwd, 'data', 'pg_hba.conf'), 'utf8');
    this.#write('pg_hba.conf', `hostssl all ${user} all scram-sha-256\nhost all ${user} all reject\n${rules}`);
    this.#write('server.crt', cert);
    this.#write('server.key', key);
    await this.query('ALTER SYSTEM SET ssl = on');
    await this.stop('SIGINT');
    await this.resume();
  }

  #write(name: string, text: string): void {
    const { cwd, uid = -1, gid = -1 } = this.#options;
    writeFileSync(join(cwd, 'data', name), text, { mode: 0o600 });
    chownSync(join(cwd, 'data', name), uid, gid);
  }

  async query<Row>(sql: string, url: string = this.url): Promise<Row[]> {
    const client = new Client(url);
    await client.connect();
    return client
      .query(sql)
      .then(({ rows }) => rows as Row[])
      .finally(() => client.end());
  }

  /** Creates another database, which is quicker than another server, and runs `sql` in it. */
  async createDatabase(sql = ''): Promise<Database> {
    const name = `db${++this.#databases}`;
    await this.query(`CREATE DATABASE ${name}`);
    const urlOf = (role = 'test'): string => `postgres://${role}@127.0.0.1:${this.port}/${name}`;
    await this.query(sql, urlOf());
    return { urlOf, query: (text) => this.query(text, urlOf()) };
  }

  /** Starts PgBouncer in transaction mode, with fewer server connections than clients. Resolves to its port. */
  async startPooler(): Promise<number> {
    const port = await freePort();
    const settings = [
      '[databases]',
      `postgres = host=127.0.0.1 port=${this.port} user=test`,
      '[pgbouncer]',
      `listen_addr = 127.0.0.1\nlisten_port = ${port}\nunix_socket_dir =\nauth_type = any`,
      'pool_mode = transaction\ndefault_pool_size = 2\nserver_round_robin = 1',
      // By default PgBouncer refuses clients for 15 s after it has failed to reach the database.
      'server_login_retry = 1',
    ];
    writeFileSync(join(this.#options.cwd, 'pgbouncer.ini'), `${settings.join('\n')}\n`);
    const pooler = await this.#spawn(findPgBouncer() ?? 'pgbouncer', ['pgbouncer.ini'], 'process up');
    this.#test.after(() => pooler.kill('SIGKILL'));
    return port;
  }

  async #spawn(program: string, args: readonly string[], readyLine: string): Promise<ChildProcess> {
    const server = spawn(program, args, { ...this.#options, stdio: ['ignore', 'ignore', 'pipe'] });
    endWithTest(this.#test, server);
    let log = '';
    server.stderr.on('data', (chunk: Buffer) => (log = (log + String(chunk)).slice(-10_000)));
    await until(() => log.includes(readyLine) || server.exitCode !== null, `${program} to start`);
    if (server.exitCode !== null) throw new Error(log);
    return server;
  }
}

/** The URL of the database through a pooler or a proxy. */
export function urlAt(port: number): string {
  return `postgres://test@127.0.0.1:${port}/postgres`;
}
