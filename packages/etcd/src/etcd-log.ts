import { tryParseJson } from '@quorate/core/text/json';
import { type Clock, systemClock } from '@quorate/kit/clock';
import { createLogTail, type LogTail } from '@quorate/kit/log-tail';
import type { Logger } from '@quorate/kit/logger';
import * as z from 'zod';

/** etcd logs a few hundred lines during shutdown, and the reason for the shutdown comes before them. */
const MAX_LINES = 400;
/**
 * A member that exits on its own logs the reason first. The shutdown that follows takes seconds, even on a slow host.
 */
const RECENT_MS = 60_000;
const GO_STACK = /^goroutine \d+ /;

export type EtcdLog = {
  /** Adds one raw line of etcd's output. */
  readonly add: (line: string) => void;
  /** The latest lines in readable form, oldest first. */
  readonly lastLines: () => readonly string[];
  /** The lines of `lastLines` from the last minute. Only these can explain an exit that happens now. */
  readonly recentLines: () => readonly string[];
  readonly appliedIndexSeen: () => bigint | null;
  /** The latest lines in their original format. */
  readonly tail: LogTail;
};

/**
 * Creates a collector for one etcd process's log. It keeps the latest lines, tracks the applied snapshot index, and
 * forwards each line to the daemon's logger.
 */
export const createEtcdLog = (deps: {
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
  readonly clock?: Pick<Clock, 'monotonic'>;
}): EtcdLog => {
  const { clock = systemClock } = deps;
  const entries: { readonly text: string; readonly atMs: number }[] = [];
  let appliedIndex: bigint | null = null;
  let inTrace = false;
  const tail = createLogTail();
  return Object.freeze({
    tail,
    add: (text: string) => {
      const line = parseZapLine(text);
      // The stack trace of a Go panic would push the panic message out of the buffer.
      inTrace = line.level === 'raw' && (inTrace || GO_STACK.test(text));
      if (inTrace) return deps.logger.debug({ line: text }, 'etcd stack trace');
      tail.add(text, line.level !== 'info' && line.level !== 'debug');
      entries.push({ text: formatLine(line), atMs: clock.monotonic() });
      if (entries.length > MAX_LINES) entries.shift();
      appliedIndex = highest(appliedIndex, parseAppliedIndex(line));
      forwardLine(deps.logger, line);
    },
    lastLines: () => entries.map(({ text }) => text),
    recentLines: () => entries.filter(({ atMs }) => clock.monotonic() - atMs <= RECENT_MS).map(({ text }) => text),
    appliedIndexSeen: () => appliedIndex,
  });
};

/**
 * The levels that are forwarded as warnings. etcd's own warnings are about slow requests and unreachable peers, which
 * the daemon detects in other ways.
 */
const ERROR_LEVELS: ReadonlySet<string> = new Set(['error', 'dpanic', 'panic', 'fatal', 'raw']);

/** etcd 3.6 logs an error for each listener that it closes during a normal shutdown. */
const isClosedListener = ({ message, fields }: ZapLine): boolean =>
  message.startsWith('setting up serving from embedded etcd failed') &&
  /server closed|use of closed network connection/i.test(String(fields['error']));

const forwardLine = (logger: Pick<Logger, 'debug' | 'warn'>, line: ZapLine): void => {
  const fields = { level: line.level, message: line.message, ...line.fields };
  if (ERROR_LEVELS.has(line.level) && !isClosedListener(line)) logger.warn({ etcd: fields }, 'etcd reported an error');
  else logger.debug({ etcd: fields }, 'etcd log output');
};

/** Returns the Raft index of an "applied snapshot" line, or null for any other line. */
const parseAppliedIndex = (line: ZapLine): bigint | null => {
  if (line.message !== 'applied snapshot') return null;
  const index = line.fields['incoming-leader-snapshot-index'];
  return typeof index === 'number' && Number.isSafeInteger(index) ? BigInt(index) : null;
};

const highest = (a: bigint | null, b: bigint | null): bigint | null => (a === null || (b !== null && b > a) ? b : a);

/** A parsed line of etcd's log. `fields` contains the remaining structured fields. */
type ZapLine = { readonly level: string; readonly message: string; readonly fields: Readonly<Record<string, unknown>> };

const ZapSchema = z.looseObject({ level: z.string(), msg: z.string() });

/** Fields that are dropped, because they are redundant or only refer to etcd's source code. */
const OMITTED_FIELDS: ReadonlySet<string> = new Set(['level', 'msg', 'ts', 'caller', 'stacktrace']);

const MAX_LINE_LENGTH = 400;

/** Parses a JSON line from etcd's zap logger. Other output, such as a Go panic, gets the level "raw". */
const parseZapLine = (line: string): ZapLine => {
  const parsed = ZapSchema.safeParse(tryParseJson(line));
  if (!parsed.success) return { level: 'raw', message: line, fields: {} };
  const fields = Object.fromEntries(Object.entries(parsed.data).filter(([name]) => !OMITTED_FIELDS.has(name)));
  return { level: parsed.data.level, message: parsed.data.msg, fields };
};

/** Formats a line as "level message key=value …", truncated to 400 characters. */
const formatLine = (line: ZapLine): string => {
  const fields = Object.entries(line.fields).map(
    ([name, value]) => ` ${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  );
  const text = `${line.level === 'raw' ? '' : `${line.level} `}${line.message}${fields.join('')}`;
  return text.length > MAX_LINE_LENGTH ? `${text.slice(0, MAX_LINE_LENGTH - 1)}…` : text;
};
