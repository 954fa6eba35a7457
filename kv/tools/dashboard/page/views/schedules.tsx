/** The schedules view: the next run, the current run and the recent outcomes of each schedule. */
import type { JSX } from 'preact';
import type { ObservedSchedule, ObservedTick } from '../../api-types.ts';
import { duration, millis, moment, when } from '../format.ts';
import {
  Card,
  TruncationNote,
  ActionButton,
  Empty,
  Filter,
  NodeLink,
  Pill,
  Table,
  Unavailable,
} from '../components.tsx';
import { linkTo } from '../route.ts';
import { useDashboard } from '../context.ts';

const PAST_MAX = 20;

export function SchedulesView(): JSX.Element {
  const { work, chosen } = useDashboard();
  if (work === null) return <Unavailable title="Schedules" />;
  const { schedules, nowAtMs } = work;
  const opened = schedules.shown.find(({ name }) => name === chosen['schedule']);
  return (
    <>
      {opened !== undefined && <Runs schedule={opened} nowAtMs={nowAtMs} />}
      <Card title="Schedules" note={`${schedules.total}`} tools={<Filter view="schedules" what="Filter by name" />}>
        {schedules.total === 0 && (
          <Empty>
            {chosen['find'] === undefined ? (
              <>
                No schedules exist. Call <code>cron('report', '0 6 * * *', job)</code> on every instance to create one.
              </>
            ) : (
              `No schedule matches “${chosen['find']}”.`
            )}
          </Empty>
        )}
        {schedules.total > 0 && (
          <div class="schedules">
            <Table
              rows={schedules.shown}
              keyOf={({ name }) => name}
              chosen={opened?.name}
              columns={[
                { title: 'Schedule', className: 'name', cell: (one) => <Name schedule={one} /> },
                { title: 'Next run', cell: (one) => <Next schedule={one} nowAtMs={nowAtMs} /> },
                { title: 'Recent runs', cell: ({ past }) => <Past past={past} /> },
                {
                  title: 'Last run',
                  className: 'long last',
                  cell: (one) => <LastRun schedule={one} nowAtMs={nowAtMs} />,
                },
                {
                  title: '',
                  className: 'right',
                  cell: ({ name }) => <ActionButton action={{ kind: 'run', name }} label="Run now" />,
                },
              ]}
            />
            <Legend />
          </div>
        )}
        <TruncationNote total={schedules.total} shown={schedules.shown.length} />
      </Card>
    </>
  );
}

interface ScheduleProps {
  readonly schedule: ObservedSchedule;
  readonly nowAtMs: number;
}

/** The recent runs of the selected schedule, newest first. */
function Runs({ schedule, nowAtMs }: ScheduleProps): JSX.Element {
  const { name, past } = schedule;
  const close = (
    <a class="button" href={linkTo('schedules', { ...useDashboard().chosen, schedule: '' })}>
      Close
    </a>
  );
  return (
    <Card title={name} note={past.length === 0 ? 'has not run yet' : 'recent runs'} tools={close}>
      <Table
        rows={[...past].reverse()}
        keyOf={({ tick, endedAtMs }) => `${tick} ${endedAtMs}`}
        columns={[
          { title: 'Scheduled time', cell: ({ tick }) => <span class="mono">{tick.slice(name.length + 1)}</span> },
          { title: 'Outcome', cell: (tick) => <Outcome tick={tick} nowAtMs={nowAtMs} /> },
          { title: 'Error', className: 'wide', cell: ({ error }) => <span class="bad mono">{error}</span> },
        ]}
      />
    </Card>
  );
}

function Name({ schedule: { name, when: given, timeZone } }: { readonly schedule: ObservedSchedule }): JSX.Element {
  const { chosen } = useDashboard();
  return (
    <>
      <a href={linkTo('schedules', { ...chosen, schedule: name })}>{name}</a>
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

function Next({ schedule: { isPaused, nextAtMs }, nowAtMs }: ScheduleProps): JSX.Element {
  if (isPaused) return <Pill health="warning">paused</Pill>;
  if (nextAtMs === null) return <span class="soft">no further runs</span>;
  return (
    <>
      {nextAtMs - nowAtMs < 1000 ? 'now' : `in ${duration(nextAtMs - nowAtMs)}`}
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

const tookMs = ({ startedAtMs, endedAtMs }: ObservedTick): number =>
  startedAtMs === null ? 0 : endedAtMs - startedAtMs;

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
          key={`${one.tick} ${one.endedAtMs}`}
          class={one.outcome}
          style={{ height: `${Math.round(6 + 20 * Math.sqrt(tookMs(one) / most))}px` }}
          title={`${one.outcome}${one.node === null ? '' : ` on ${one.node}`}, ${new Date(one.endedAtMs).toLocaleString('en-GB')}${one.startedAtMs === null ? '' : `, took ${millis(tookMs(one))}`}${one.error === null ? '' : `\n${one.error}`}`}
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
      <div class="soft">
        {duration(nowAtMs - tick.endedAtMs)} ago{tick.startedAtMs !== null && `, took ${millis(tookMs(tick))}`}
      </div>
    </div>
  );
}
