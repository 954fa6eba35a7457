/** The schedules view: the next run, the current run and the recent outcomes of each schedule. */
import type { JSX } from 'preact';
import type { ObservedSchedule, ObservedTick } from '../../answers.ts';
import { duration, millis, moment, when } from '../format.ts';
import { Card, Cut, Do, Empty, Find, NodeLink, Pill, Table, Unknown } from '../parts.tsx';
import { linkTo } from '../route.ts';
import { useSeen } from '../seen.ts';

const PAST_MAX = 20;

export function SchedulesView(): JSX.Element {
  const { work, chosen } = useSeen();
  if (work === null) return <Unknown title="Schedules" />;
  const { schedules, nowAtMs } = work;
  const opened = schedules.shown.find(({ name }) => name === chosen['schedule']);
  return (
    <>
      {opened !== undefined && <Runs schedule={opened} nowAtMs={nowAtMs} />}
      <Card title="Schedules" note={`${schedules.total}`} tools={<Find view="schedules" what="Filter by name" />}>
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
        <ul class="schedules">
          {schedules.shown.map((one) => (
            <Line key={one.name} schedule={one} nowAtMs={nowAtMs} />
          ))}
        </ul>
        <Cut total={schedules.total} shown={schedules.shown.length} />
      </Card>
    </>
  );
}

/** The recent runs of the selected schedule, newest first. */
function Runs({ schedule, nowAtMs }: { readonly schedule: ObservedSchedule; readonly nowAtMs: number }): JSX.Element {
  const { name, past } = schedule;
  const close = (
    <a class="button" href={linkTo('schedules', { ...useSeen().chosen, schedule: '' })}>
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
          { title: 'Error', look: 'wide', cell: ({ error }) => <span class="bad mono">{error}</span> },
        ]}
      />
    </Card>
  );
}

function Line({ schedule, nowAtMs }: { readonly schedule: ObservedSchedule; readonly nowAtMs: number }): JSX.Element {
  const { name, timeZone, past, running, due } = schedule;
  const { chosen } = useSeen();
  const words = when(schedule.when);
  const last = past.at(-1);
  const failed = past.findLast(({ outcome }) => outcome !== 'done');
  const isFailing = last !== undefined && last === failed && last.outcome !== 'skipped';
  return (
    <li>
      <div class="what">
        <a href={linkTo('schedules', { ...chosen, schedule: name })}>
          <b>{name}</b>
        </a>
        <span class="soft" title={String(schedule.when)}>
          {words}
          {typeof schedule.when === 'string' && ` ${timeZone}`}
        </span>
      </div>
      <Next schedule={schedule} nowAtMs={nowAtMs} />
      <Past past={past} />
      <div class="last">
        {running.map(({ tick, node, startedAtMs }) => (
          <span key={tick}>
            running on <NodeLink node={node} /> for {duration(nowAtMs - startedAtMs)}
          </span>
        ))}
        {running.length === 0 && last !== undefined && <Outcome tick={last} nowAtMs={nowAtMs} />}
        {running.length === 0 && last === undefined && <span class="soft">has not run yet</span>}
        {due.length > 0 && running.length > 0 && <span class="soft"> {due.length} queued</span>}
        {isFailing && last.error !== null && (
          <span class="bad mono error" title={last.error}>
            {last.error}
          </span>
        )}
      </div>
      <div class="act">
        <Do action={{ kind: 'run', name }} label="Run now" />
      </div>
    </li>
  );
}

function Next({ schedule, nowAtMs }: { readonly schedule: ObservedSchedule; readonly nowAtMs: number }): JSX.Element {
  const { isPaused, nextAtMs } = schedule;
  if (isPaused)
    return (
      <div class="next">
        <Pill health="soon">paused</Pill>
      </div>
    );
  if (nextAtMs === null) return <div class="next soft">no further runs</div>;
  return (
    <div class="next">
      <span>{nextAtMs - nowAtMs < 1000 ? 'now' : `in ${duration(nextAtMs - nowAtMs)}`}</span>
      <span class="soft">{moment(nextAtMs, nowAtMs)} local time</span>
    </div>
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
  const look = tick.outcome === 'done' ? '' : tick.outcome === 'skipped' ? 'soft' : 'bad';
  return (
    <span>
      <span class={look}>{tick.outcome}</span>
      {tick.node !== null && (
        <>
          {' '}
          on <NodeLink node={tick.node} />
        </>
      )}
      <span class="soft">
        {' '}
        {duration(nowAtMs - tick.endedAtMs)} ago{tick.startedAtMs !== null && `, took ${millis(tookMs(tick))}`}
      </span>
    </span>
  );
}
