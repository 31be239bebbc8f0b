// Structured JSON logging, built on pino. All fields pass through `redact` before they are written.

import pino from 'pino';
import type { LogTail } from './log-tail';
import { redact } from './redact';

export type LogFields = Readonly<Record<string, unknown>>;
/** Logs a constant message. Variable values belong in `fields`, not in the message. */
export type LogMethod = { (message: string): void; (fields: LogFields, message: string): void };
export const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/**
 * A structured logger. Use `error` if an operator must act, `warn` if action may become necessary, `info` for state
 * changes, and `debug` for details that help developers.
 */
export type Logger = {
  readonly debug: LogMethod;
  /** True if debug messages are discarded. Callers can check this to skip computing expensive fields. */
  readonly dropsDebug?: boolean;
  readonly info: LogMethod;
  readonly warn: LogMethod;
  readonly error: LogMethod;
  /** Returns a logger that adds these fields to each line, such as `{ component: 'membership' }`. */
  readonly child: (fields: LogFields) => Logger;
};

export type LoggerOptions = {
  readonly level: LogLevel;
  /** The destination. Default: standard output. Tests can pass any object with a `write` method. */
  readonly stream?: 'stdout' | 'stderr' | { readonly write: (line: string) => void };
  /** Prefixes each line with its sd-daemon(3) priority, so that `journalctl -p err` finds errors. */
  readonly forJournal?: boolean;
  /** An in-memory buffer that also receives each line. */
  readonly tail?: Pick<LogTail, 'add'>;
};

/**
 * Creates a logger that writes JSON lines with a level name and an ISO 8601 time. An error in any field (by convention
 * `err`) is written with all its causes. Secrets are redacted by field name.
 */
export const createLogger = (options: LoggerOptions): Logger => {
  const { stream = 'stdout' } = options;
  const rawStream =
    typeof stream === 'string' ? pino.destination({ fd: stream === 'stdout' ? 1 : 2, sync: true }) : stream;
  const output = options.forJournal === true ? withPriority(rawStream) : rawStream;
  const destination = {
    write: (line: string): void => {
      output.write(line);
      options.tail?.add(line, /^\{"level":"(?:warn|error)"/.test(line));
    },
  };
  const base = pino(
    {
      level: options.level,
      base: { pid: process.pid },
      timestamp: pino.stdTimeFunctions.isoTime,
      // `redact` has already serialized errors. pino's default serializer for `err` would drop the code and data.
      serializers: { err: (value: unknown) => value },
      formatters: { level: (label) => ({ level: label }) },
    },
    destination,
  );
  return wrapPino(base);
};

/** A logger that discards everything, for tests and for callers that have no log. */
export const silentLogger: Logger = Object.freeze({
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => silentLogger,
});

/** The syslog priority of each log level. */
const PRIORITIES: Readonly<Record<string, number>> = { error: 3, warn: 4, info: 6, debug: 7 };

/** Wraps a stream so that each line starts with its priority. journald removes the prefix. */
const withPriority = (stream: { readonly write: (line: string) => unknown }) => ({
  write: (line: string) => void stream.write(`<${PRIORITIES[/^\{"level":"(\w+)"/.exec(line)?.[1] ?? ''] ?? 6}>${line}`),
});

const wrapPino = (target: pino.Logger): Logger => {
  const method =
    (level: 'debug' | 'info' | 'warn' | 'error'): LogMethod =>
    (first: string | LogFields, message?: string) => {
      if (!target.isLevelEnabled(level)) return;
      if (typeof first === 'string') target[level](first);
      else target[level](redact(first) as LogFields, message ?? '');
    };
  return Object.freeze({
    debug: method('debug'),
    dropsDebug: !target.isLevelEnabled('debug'),
    info: method('info'),
    warn: method('warn'),
    error: method('error'),
    child: (fields: LogFields) => wrapPino(target.child(redact(fields) as LogFields)),
  });
};
