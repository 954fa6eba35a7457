/**
 * The dashboard's components on each node: the event log, the reporter, and the HTTP servers of `quorate.observe()`.
 */
import type { LocalNode } from '../../../runtime/index.ts';
import { runProcess, type LogLine } from '../../../runtime/internal.ts';
import type { NodeFigures } from './answers.ts';
import { Diary } from './diary.ts';
import { nodeFigures, type Measured, type Reason } from './figures.ts';
import { serveObserver, type ObserverPage } from './observe.ts';
import type { ObserveOptions } from './options.ts';
import { startReporter, type ReporterArgs } from './reporter.ts';

export class Observatory {
  readonly #node: LocalNode;
  readonly #diary: Diary;
  readonly #measure: () => Promise<Measured>;
  readonly #reasons: () => readonly Reason[];
  readonly #pages: Set<ObserverPage> = new Set();
  #isOver = false;

  constructor(node: LocalNode, measure: () => Promise<Measured>, reasons: () => readonly Reason[]) {
    this.#node = node;
    this.#measure = measure;
    this.#reasons = reasons;
    this.#diary = new Diary(node, () => node.scheduler.env.systemTime());
  }

  start(threads: ReporterArgs['threads']): Promise<void> {
    const reporter = { threads, diary: this.#diary, figures: () => this.#figures() };
    return runProcess(this.#node.scheduler, (self) => startReporter(self, reporter));
  }

  async #figures(): Promise<NodeFigures> {
    const node = this.#node.name;
    const nowAtMs = this.#node.scheduler.env.systemTime();
    return nodeFigures(await this.#measure(), { node, nowAtMs, reasons: this.#reasons(), happened: this.#diary.lines });
  }

  /** Adds a line of the node's log to the event log. */
  onLog([level, text, fields]: LogLine): void {
    // Quorum changes are skipped, because the dashboard's header shows the quorum.
    if (!('hasQuorum' in fields)) this.#diary.add({ kind: 'said', subject: '', text, isBad: level === 'error' });
  }

  async serve(options: ObserveOptions): Promise<ObserverPage> {
    const page = await serveObserver(this.#node, () => this.#node.name, options);
    this.#pages.add(page);
    if (this.#isOver) await page.stop();
    return page;
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await Promise.all(Array.from(this.#pages, (page) => page.stop()));
  }
}
