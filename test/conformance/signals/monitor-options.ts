/** Converts the kit's monitor and alias options to those of our API. */
import type { AliasMode, Atom, MonitorOptions } from '../../../runtime/index.ts';
import type { Arguments } from './protocol.ts';

/** Converts `[{tag, Term}, {alias, Mode}]` to monitor options. */
export function monitorOptions(args: Arguments): MonitorOptions {
  const options: { tag?: unknown; alias?: MonitorOptions['alias'] } = {};
  for (const [option, value] of (args['monitor_opts'] ?? []) as readonly (readonly [Atom, unknown])[]) {
    if (option.name === 'tag') options.tag = value;
    else options.alias = aliasMode(value as Atom) as NonNullable<MonitorOptions['alias']>;
  }
  return options as MonitorOptions;
}

/** Converts a mode to camel case: `reply_demonitor` becomes `replyDemonitor`. */
export function aliasMode(mode: Atom): AliasMode {
  return mode.name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase()) as AliasMode;
}
