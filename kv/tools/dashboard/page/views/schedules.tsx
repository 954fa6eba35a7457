/** The schedules view: the next run, the current run and the recent outcomes of each schedule. */
import type { JSX } from 'preact';
import type { CoordinationResponse, ObservedSchedule, ObservedTick } from '../../api-types.ts';
import { ActionButton } from '../actions.tsx';
import { Card, Filter, NodeLink, Panel, Pill, Table } from '../components.tsx';
import { useDashboard } from '../context.ts';
import { duration, millis, moment, until, when } from '../format.ts';
import { isScheduleRun } from '../health.ts';
import { Loaded, NoMatch, WorkPager } from '../states.tsx';

const PAST_MAX = 20;

export function SchedulesView(): JSX.Element {
  const { work, chosen, cluster } = useDashboard();
  const opened = work.value?.schedules.shown.find(({ name }) => name === chosen['schedule']);
  return (
    <>
      {opened !== undefined && <Runs key={opened.id} schedule={opened} nowAtMs={cluster.nowAtMs} />}
      <Card title="Schedules" note={work.value?.schedules.total} tools={<Filter what="Filter by name" />}>
        <Loaded polled={work}>
          {(value) => (
            <>
              <Schedules work={value} />
              <WorkPager work={value} total={value.schedules.total} />
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}

function Schedules({ work: { schedules, nowAtMs } }: { readonly work: CoordinationResponse }): JSX.Element {
  const { chosen } = useDashboard();
  if (schedules.shown.length === 0)
    return (
      <NoMatch what="schedule">
        No schedules exist. Call <code>cron('report', '0 6 * * *', job)</code> on every instance to create one.
      </NoMatch>
    );
  const runNow = ({ id, name }: ObservedSchedule): JSX.Element => (
    <ActionButton action={{ kind: 'run', id }} label="Run now" question={`Run the job ${name} once more?`} />
  );
  return (
    <div class="schedules">
      <Table
        rows={schedules.shown}
        keyOf={({ name }) => name}
        chosen={chosen['schedule']}
        columns={[
          { title: 'Schedule', className: 'name', cell: (one) => <Name schedule={one} /> },
          { title: 'Next run', cell: (one) => <Next schedule={one} nowAtMs={nowAtMs} /> },
          { title: 'Recent runs', cell: ({ past }) => <Past past={past} /> },
          { title: 'Last run', className: 'long last', cell: (one) => <LastRun schedule={one} nowAtMs={nowAtMs} /> },
          { title: '', className: 'right', cell: runNow },
        ]}
      />
      <Legend />
    </div>
  );
}

interface ScheduleProps {
  readonly schedule: ObservedSchedule;
  readonly nowAtMs: number;
}

/** The recent runs of the selected schedule, newest first. */
function Runs({ schedule, nowAtMs }: ScheduleProps): JSX.Element {
  const { name, past } = schedule;
  return (
    <Panel
      title={name}
      note={past.length === 0 ? 'has not run yet' : `the last ${past.length} runs`}
      closes={['schedule']}
    >
      <Table
        rows={[...past].reverse()}
        keyOf={keyOfTick}
        columns={[
          { title: 'Scheduled time', cell: ({ tick }) => <span class="mono">{tick.slice(name.length + 1)}</span> },
          { title: 'Outcome', cell: (tick) => <Outcome tick={tick} nowAtMs={nowAtMs} /> },
          { title: 'Error', className: 'long', cell: ({ error }) => <span class="bad mono">{error}</span> },
        ]}
      />
    </Panel>
  );
}

function Name({ schedule: { name, when: given, timeZone } }: { readonly schedule: ObservedSchedule }): JSX.Element {
  const { linkHere } = useDashboard();
  return (
    <>
      <a href={linkHere({ schedule: name })}>{name}</a>
      <div class="soft" title={String(given)}>
        {when(given)}
        {typeof given === 'string' && ` ${timeZone}`}
      </div>
    </>
  );
}

function LastRun({ schedule: { past, running, due }, nowAtMs }: ScheduleProps): JSX.Element {
  const last = past.at(-1);
  return (
    <>
      {running.map(({ tick, node, startedAtMs }) => (
        <div key={tick}>
          running on <NodeLink node={node} /> for {duration(nowAtMs - startedAtMs)}
        </div>
      ))}
      {running.length === 0 && last !== undefined && <Outcome tick={last} nowAtMs={nowAtMs} />}
      {running.length === 0 && last === undefined && <span class="soft">has not run yet</span>}
      {due.length > 0 && running.length > 0 && <div class="soft">{due.length} queued</div>}
      {last?.error != null && (
        <span class="bad mono clamp" title={last.error}>
          {last.error}
        </span>
      )}
    </>
  );
}

function Next({ schedule: { name, isPaused, nextAtMs }, nowAtMs }: ScheduleProps): JSX.Element {
  const { cluster } = useDashboard();
  if (isPaused) return <Pill health="warning">paused</Pill>;
  if (nextAtMs === null) return <span class="soft">no further runs</span>;
  if (!isScheduleRun(cluster, name)) return <Pill health="warning">no instance runs it</Pill>;
  return (
    <>
      {until(nextAtMs, nowAtMs)}
      <div class="soft">{moment(nextAtMs, nowAtMs)} local time</div>
    </>
  );
}

function Legend(): JSX.Element {
  return (
    <ul class="legend soft" aria-label="Legend">
      <li>
        <i class="done" /> done
      </li>
      <li>
        <i class="failed" /> failed, died or missed
      </li>
      <li>
        <i class="skipped" /> skipped or replaced
      </li>
      <li>The newest run is on the right. A taller bar took longer.</li>
    </ul>
  );
}

const keyOfTick = ({ tick, startedAtMs, endedAtMs }: ObservedTick): string => `${tick} ${startedAtMs ?? endedAtMs}`;

/** It is not known when a run has died, but only when that was noticed. */
const tookMs = ({ outcome, startedAtMs, endedAtMs }: ObservedTick): number =>
  startedAtMs === null || outcome === 'died' ? 0 : endedAtMs - startedAtMs;

function describeTimes(tick: ObservedTick, show: (atMs: number) => string): string {
  if (tick.startedAtMs === null) return show(tick.endedAtMs);
  return tick.outcome === 'died'
    ? `started ${show(tick.startedAtMs)}`
    : `${show(tick.endedAtMs)}, took ${millis(tookMs(tick))}`;
}

/**
 * A bar for each recent run. Its color shows the outcome, and its height shows the duration relative to the longest
 * run.
 */
function Past({ past }: { readonly past: readonly ObservedTick[] }): JSX.Element {
  const most = Math.max(1, ...past.map(tookMs));
  const failed = past.filter(({ outcome }) => outcome !== 'done').length;
  const blank = Array.from({ length: PAST_MAX - past.length }, (_, i) => <i key={`blank ${i}`} class="blank" />);
  return (
    <div class="past" role="img" aria-label={`${past.length - failed} of the last ${past.length} runs succeeded`}>
      {blank}
      {past.map((one) => (
        <i
          key={keyOfTick(one)}
          class={one.outcome}
          style={{ height: `${Math.round(6 + 20 * Math.sqrt(tookMs(one) / most))}px` }}
          title={`${one.outcome}${one.node === null ? '' : ` on ${one.node}`}, ${describeTimes(one, (atMs) => new Date(atMs).toLocaleString('en-GB'))}${one.error === null ? '' : `\n${one.error}`}`}
        />
      ))}
    </div>
  );
}

function Outcome({ tick, nowAtMs }: { readonly tick: ObservedTick; readonly nowAtMs: number }): JSX.Element {
  const className = tick.outcome === 'done' ? '' : tick.outcome === 'skipped' ? 'soft' : 'bad';
  return (
    <div>
      <span class={className}>{tick.outcome}</span>
      {tick.node !== null && (
        <>
          {' '}
          on <NodeLink node={tick.node} />
        </>
      )}
      <div class="soft">{describeTimes(tick, (atMs) => `${duration(nowAtMs - atMs)} ago`)}</div>
    </div>
  );
}
