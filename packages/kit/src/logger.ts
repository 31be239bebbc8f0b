import pino from 'pino';
import type { LogTail } from './log-tail';
import { redact } from './redact';

export type LogFields = Readonly<Record<string, unknown>>;
/** Either a constant message, or facts and a constant message. */
export type LogMethod = { (message: string): void; (fields: LogFields, message: string): void };
export const LOG_LEVELS = ['debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];

/** `error`: someone must act. `warn`: it may come to that. `info`: state changed. `debug`: for us. */
export type Logger = {
  readonly debug: LogMethod;
  /** True where such lines go nowhere: for whom it is dear to gather what they would say. */
  readonly dropsDebug?: boolean;
  readonly info: LogMethod;
  readonly warn: LogMethod;
  readonly error: LogMethod;
  /** A logger that adds these fields to each line, such as `{ component: 'membership' }`. */
  readonly child: (fields: LogFields) => Logger;
};

export type LoggerOptions = {
  readonly level: LogLevel;
  /** Default stdout. Anything with `write` for tests. */
  readonly stream?: 'stdout' | 'stderr' | { readonly write: (line: string) => void };
  /** Puts the priority of sd-daemon(3) before each line, so that "journalctl -p err" finds errors. */
  readonly forJournal?: boolean;
  /** Is given each line as well. */
  readonly tail?: Pick<LogTail, 'add'>;
};

/** JSON lines: level as a word, time in ISO 8601, errors (any field, by habit `err`) with all causes, secrets redacted by name. */
export const createLogger = (options: LoggerOptions): Logger => {
  const { stream = 'stdout' } = options;
  const plain = typeof stream === 'string' ? pino.destination({ fd: stream === 'stdout' ? 1 : 2, sync: true }) : stream;
  const marked = options.forJournal === true ? withPriority(plain) : plain;
  const destination = {
    write: (line: string): void => {
      marked.write(line);
      options.tail?.add(line, /^\{"level":"(?:warn|error)"/.test(line));
    },
  };
  const base = pino(
    {
      level: options.level,
      base: { pid: process.pid },
      timestamp: pino.stdTimeFunctions.isoTime,
      // `redact` has described errors already; pino's own serialiser of `err` would lose code and data.
      serializers: { err: (value: unknown) => value },
      formatters: { level: (label) => ({ level: label }) },
    },
    destination,
  );
  return wrap(base);
};

/** Says nothing; for tests and for callers that have no log. */
export const silentLogger: Logger = Object.freeze({
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  child: () => silentLogger,
});

/** Syslog's priorities, by the first word of each line. */
const PRIORITIES: Readonly<Record<string, number>> = { error: 3, warn: 4, info: 6, debug: 7 };

/** journald takes the mark off again. */
const withPriority = (stream: { readonly write: (line: string) => unknown }) => ({
  write: (line: string) => void stream.write(`<${PRIORITIES[/^\{"level":"(\w+)"/.exec(line)?.[1] ?? ''] ?? 6}>${line}`),
});

const wrap = (target: pino.Logger): Logger => {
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
    child: (fields: LogFields) => wrap(target.child(redact(fields) as LogFields)),
  });
};
