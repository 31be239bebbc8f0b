/** The record of a run: its readable timeline, the product's log, and the first violation. */
import { errorChain } from '@quorate/core/errors/app-error';
import type { LogFields, Logger, LogMethod } from '@quorate/kit/logger';
import { getCurrentProcess } from './kernel/host';
import { world } from './kernel/world';
import { printLine } from './node/install';
import { LOG_LEVELS, type Request } from './protocol';

export const record = {
  logLevel: 'silent' as NonNullable<Request['log']>,
  /** The run ends as soon as this is set. */
  violation: null as string | null,
  faultCount: 0,
  /** Called in the logging process with each line of the product's log, except for debug messages. */
  onLog: null as ((line: string) => void) | null,
};

/** Adds a line to the timeline, with the time in seconds. The default subject is the current host. */
export const note = (text: string, subject = world.current === world.root ? '' : getCurrentProcess().host.name): void =>
  printLine(`${(world.nowMs / 1_000).toFixed(3).padStart(9)}  ${subject.padEnd(7)} ${text}`);

/** Fails the run, because a guarantee does not hold. */
export const violate = (text: string): void => {
  if (record.violation === null) note(`VIOLATION: ${text}`);
  record.violation ??= text;
};

export const toJson = (value: unknown): string =>
  JSON.stringify(value, (_key, item: unknown) => {
    if (item instanceof Error) return errorChain(item);
    return typeof item === 'bigint' ? String(item) : item;
  });

/** Creates a logger for the product, which writes to the timeline. */
export const createTimelineLogger = (context: LogFields = {}): Logger => {
  const isShown = (level: Request['log'] & string) => LOG_LEVELS.indexOf(level) >= LOG_LEVELS.indexOf(record.logLevel);
  const createMethod =
    (level: 'debug' | 'info' | 'warn' | 'error'): LogMethod =>
    (fields: LogFields | string, message?: string) => {
      const onLog = level === 'debug' ? null : record.onLog;
      if ((!isShown(level) && onLog === null) || world.current.exit !== null) return;
      const line = `${level}: ${typeof fields === 'string' ? `${fields} ${toJson(context)}` : `${message} ${toJson({ ...context, ...fields })}`}`;
      onLog?.(line);
      if (isShown(level)) note(line);
    };
  return {
    dropsDebug: !isShown('debug'),
    debug: createMethod('debug'),
    info: createMethod('info'),
    warn: createMethod('warn'),
    error: createMethod('error'),
    child: (fields) => createTimelineLogger({ ...context, ...fields }),
  };
};
