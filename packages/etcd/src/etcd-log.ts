import { type Clock, systemClock } from '@quorate/kit/clock';
import { createLogTail, type LogTail } from '@quorate/kit/log-tail';
import type { Logger } from '@quorate/kit/logger';
import { z } from 'zod';

/** A member that ends writes some hundred lines while it stops; why it stops stands before them. */
const KEPT_LINES = 400;
/** A member that stops by itself logs the reason first. The shutdown that follows takes seconds, even on a slow host. */
const RECENT_MS = 60_000;
const GO_STACK = /^goroutine \d+ /;

export type EtcdLog = {
  /** Takes one line as etcd wrote it. */
  readonly add: (line: string) => void;
  /** The newest lines, oldest first, readable. */
  readonly lastLines: () => readonly string[];
  /** Those of `lastLines` that were written in the last minute. Only these can explain an exit that happens now. */
  readonly recentLines: () => readonly string[];
  readonly appliedIndexSeen: () => bigint | null;
  /** The newest lines as etcd wrote them. */
  readonly tail: LogTail;
};

/** Listens to one etcd: keeps its last words, and what they prove about its progress. */
export const createEtcdLog = (deps: {
  readonly logger: Pick<Logger, 'debug' | 'warn'>;
  readonly clock?: Pick<Clock, 'monotonic'>;
}): EtcdLog => {
  const { clock = systemClock } = deps;
  const kept: { readonly text: string; readonly atMs: number }[] = [];
  let applied: bigint | null = null;
  let inTrace = false;
  const tail = createLogTail();
  return Object.freeze({
    tail,
    add: (text: string) => {
      const line = parseZapLine(text);
      // The stack of a Go panic would push out the line that says what happened.
      inTrace = line.level === 'raw' && (inTrace || GO_STACK.test(text));
      if (inTrace) return deps.logger.debug({ line: text }, 'etcd stack trace');
      tail.add(text, line.level !== 'info' && line.level !== 'debug');
      kept.push({ text: readableLine(line), atMs: clock.monotonic() });
      if (kept.length > KEPT_LINES) kept.shift();
      applied = highest(applied, appliedIndexOf(line));
      passOn(deps.logger, line);
    },
    lastLines: () => kept.map(({ text }) => text),
    recentLines: () => kept.filter(({ atMs }) => clock.monotonic() - atMs <= RECENT_MS).map(({ text }) => text),
    appliedIndexSeen: () => applied,
  });
};

/** etcd's warnings are about single slow requests and unreachable peers, which the daemon judges by other means; what kills it is ours to tell. */
const FATAL: ReadonlySet<string> = new Set(['error', 'dpanic', 'panic', 'fatal', 'raw']);

/** etcd 3.6 logs an error for each listener that it closes during a normal shutdown. */
const isClosedListener = ({ message, fields }: ZapLine): boolean =>
  message.startsWith('setting up serving from embedded etcd failed') &&
  /server closed|use of closed network connection/i.test(String(fields['error']));

const passOn = (logger: Pick<Logger, 'debug' | 'warn'>, line: ZapLine): void => {
  const fields = { level: line.level, message: line.message, ...line.fields };
  if (FATAL.has(line.level) && !isClosedListener(line)) logger.warn({ etcd: fields }, 'etcd reported an error');
  else logger.debug({ etcd: fields }, 'etcd log output');
};

/** The raft index that a line proves to be applied; null for all other lines. */
const appliedIndexOf = (line: ZapLine): bigint | null => {
  if (line.message !== 'applied snapshot') return null;
  const index = line.fields['incoming-leader-snapshot-index'];
  return typeof index === 'number' && Number.isSafeInteger(index) ? BigInt(index) : null;
};

const highest = (a: bigint | null, b: bigint | null): bigint | null => (a === null || (b !== null && b > a) ? b : a);

/** One line of etcd's log. `fields` holds whatever else the line says. */
type ZapLine = { readonly level: string; readonly message: string; readonly fields: Readonly<Record<string, unknown>> };

const ZapSchema = z.looseObject({ level: z.string(), msg: z.string() });

/** Fields that say where and when in etcd's source, which our own log line and the reader do not need. */
const NOISE: ReadonlySet<string> = new Set(['level', 'msg', 'ts', 'caller', 'stacktrace']);

const MAX_READABLE = 400;

/** Reads a line of zap's JSON. Anything else (a Go panic, the dynamic linker) becomes a line of level "raw". */
const parseZapLine = (line: string): ZapLine => {
  const parsed = ZapSchema.safeParse(parseJson(line));
  if (!parsed.success) return { level: 'raw', message: line, fields: {} };
  const fields = Object.fromEntries(Object.entries(parsed.data).filter(([name]) => !NOISE.has(name)));
  return { level: parsed.data.level, message: parsed.data.msg, fields };
};

/** "level message key=value …", at most 400 characters. */
const readableLine = (line: ZapLine): string => {
  const fields = Object.entries(line.fields).map(
    ([name, value]) => ` ${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  );
  const text = `${line.level === 'raw' ? '' : `${line.level} `}${line.message}${fields.join('')}`;
  return text.length > MAX_READABLE ? `${text.slice(0, MAX_READABLE - 1)}…` : text;
};

const parseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
};
