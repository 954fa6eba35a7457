/** The NestJS module and decorator in real Nest applications. Their jobs are fired by hand. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { Inject, Module, type INestApplicationContext, type Provider } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Cron, CronExpression, ScheduleModule, SchedulerRegistry, type CronOptions } from '@nestjs/schedule';
import { latestTick } from '../../../../kv/tools/frameworks/nestjs-ticks.ts';
import { OncePerTick, QUORATE, QuorateModule } from '../../../../kv/tools/frameworks/nestjs.ts';
import { Actor, actors, kv, type Actors, type Quorate } from '../../../../kv/index.ts';
import { prepareStreams, subscribeToAll } from './streams.ts';
import { unlessSoak } from '../../../kit/soak.ts';

const ALONE = { dataDir: null, logger: false } as const;

const BY_HAND = { disabled: true, waitForCompletion: true };

async function startApp(t: TestContext, ...providers: Provider[]): Promise<INestApplicationContext> {
  @Module({ providers })
  class Feature {}
  @Module({ imports: [Feature, QuorateModule.forRoot(ALONE), ScheduleModule.forRoot()] })
  class App {}
  const app = await NestFactory.createApplicationContext(App, { logger: false, abortOnError: false });
  t.after(() => app.close());
  return app;
}

async function fireAll(app: INestApplicationContext): Promise<void> {
  for (const job of app.get(SchedulerRegistry).getCronJobs().values()) await job.fireOnTick();
}

test('every module can inject the node, which runs until the application has shut down', async (t) => {
  class Service {
    @Inject(QUORATE) readonly quorate!: Quorate;
    saved: unknown;
    async onApplicationShutdown(): Promise<void> {
      this.saved = await kv.update('key', () => 'saved');
    }
  }
  const app = await startApp(t, Service);
  const service = app.get(Service);
  await service.quorate.ready();
  await app.close();
  assert.deepEqual([service.saved, service.quorate.node.isStopping], ['saved', true]);
});

test('an actor gets a provider through a factory provider, and its running call ends before the shutdown', async (t) => {
  const requests = new EventEmitter();
  class Http {
    get(path: string): Promise<string> {
      return new Promise((respond) => requests.emit('request', () => respond(`body of ${path}`)));
    }
    beforeApplicationShutdown(): void {
      requests.emit('closing');
    }
  }
  class Page extends Actor {
    state = { body: '' };
    readonly #http: Http;
    constructor(http: Http) {
      super();
      this.#http = http;
    }
    async load(): Promise<string> {
      return (this.state.body = await this.#http.get(this.key));
    }
  }
  const useFactory = (http: Http): Actors<Page> => actors('page', Page, { create: () => new Page(http) });
  const app = await startApp(t, Http, { provide: 'pages', inject: [Http], useFactory });
  const { node } = app.get<Quorate>(QUORATE);
  const loaded = app.get<Actors<Page>>('pages').get('/home').load();
  const [respond] = (await once(requests, 'request')) as [() => void];
  requests.once('closing', () => setImmediate(respond));
  await app.close();
  assert.deepEqual([await loaded, node.isStopping], ['body of /home', true]);
});

test('open streams end before the application waits for its server', { timeout: 30_000 }, async (t) => {
  const server = createServer({ keepAliveTimeout: 60_000 });
  // Like the server of a platform adapter, this one closes between the two shutdown hooks of the module.
  class Platform {
    onApplicationShutdown(): Promise<unknown> {
      return once(server.close(), 'close');
    }
  }
  const app = await startApp(t, Platform);
  await app.get<Quorate>(QUORATE).ready();
  const open = await prepareStreams();
  server.on('request', (request, response) => open(request.url ?? '').pipe(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const responses = await subscribeToAll(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await app.close();
  for (const { body } of responses) assert.match(await body, /still works/);
});

test('a method runs once per tick in either decorator order, and always when it is called directly', async (t) => {
  const runs: string[] = [];
  const date = new Date('2100-01-01');
  class Jobs {
    readonly runs = runs;

    @OncePerTick()
    @Cron(date, BY_HAND)
    above(): number {
      return this.runs.push('above');
    }

    @Cron(date, BY_HAND)
    @OncePerTick()
    below(): void {
      this.runs.push('below');
    }
  }
  const apps = [await startApp(t, Jobs), await startApp(t, Jobs)] as const;
  await Promise.all(apps.map(fireAll));
  assert.deepEqual(runs.sort(), ['above', 'below']);
  assert.equal(apps[0].get(Jobs).above(), 3);
});

test('the name option of @Cron identifies a job whose class has been renamed', async (t) => {
  let runs = 0;
  class Before {
    @Cron(new Date('2100-01-01'), { ...BY_HAND, name: 'report' })
    @OncePerTick()
    run(): void {
      runs++;
    }
  }
  class After extends Before {}
  for (const provider of [Before, After]) await fireAll(await startApp(t, provider));
  assert.equal(runs, 1);
});

test(
  'a timer that fires at any time before the next tick is attributed to its own tick',
  { skip: unlessSoak },
  async (t) => {
    const presets = 'yearly monthly weekly daily hourly minutely secondly weekdays weekends'.split(' ');
    const expressions = [
      ...Object.values(CronExpression),
      ...presets.map((name) => `@${name}`),
      '0 9 13 * fri',
      '*/90 * * * *',
      '0 5/48 * * *',
      '0 0 * * 5/2',
      '0 0 * * FRI/2',
      '0 0 1 */12 *',
    ];
    const zones: [CronOptions, string | undefined][] = [
      [{}, undefined],
      [{ timeZone: 'America/New_York' }, 'America/New_York'],
      [{ utcOffset: 330 }, 'UTC+5:30'],
      [{ timeZone: 'UTC+2' }, 'UTC+2'],
      [{ timeZone: 'utc-0:30' }, 'utc-0:30'],
      [{ timeZone: 'BST' }, 'BST'],
      [{ timeZone: 'local' }, undefined],
    ];
    class Jobs {
      @Cron('* * * * *', { ...BY_HAND, name: 'job' })
      run(): void {}
    }
    const job = (await startApp(t, Jobs)).get(SchedulerRegistry).getCronJob('job');
    const CronTime = job.cronTime.constructor as new (source: string) => typeof job.cronTime;
    for (const cronTime of expressions) {
      for (const [options, zone] of zones) {
        const after = (ms: number): number => new CronTime(cronTime).getNextDateFrom(new Date(ms), zone).toMillis();
        const tickMs = after(Date.parse('2030-06-14T21:59:58Z'));
        const ticks = [tickMs, tickMs + 40, after(tickMs) - 1].map((ms) => latestTick({ ...options, cronTime }, ms));
        assert.deepEqual(ticks, [tickMs, tickMs, tickMs], `${cronTime} in ${zone}`);
      }
    }
  },
);

test('listed hours tick in an hour that the clock repeats or skips, and a single hour ticks once', () => {
  const tickAt = (cronTime: string, now: string): string =>
    new Date(latestTick({ cronTime, timeZone: 'Europe/Berlin' }, Date.parse(now))).toISOString().slice(11, 16);
  assert.equal(tickAt('0,30 0-4 * * *', '2027-10-31T01:30Z'), '01:30');
  assert.equal(tickAt('0 2,14 * * *', '2027-03-28T01:00Z'), '01:00');
  assert.equal(tickAt('30 2 * * *', '2027-10-31T01:30Z'), '00:30');
});
