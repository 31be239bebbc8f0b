/**
 * Converts the in-memory log of the daemon or of etcd into API responses, with one line format for both and with
 * secrets redacted.
 */
import { type LogLine, type LogQuery, type ReadLogOutput, VISIBLE_LOG_LEVELS } from '@quorate/core/api/diagnostics';
import type { BufferedLine, LogTail } from '@quorate/kit/log-tail';
import { redactSecretsInText } from '@quorate/kit/redact';

const MESSAGE_MAX_LENGTH = 500;
const FACTS_MAX_LENGTH = 4_000;
/** Log fields that are left out of `facts`, because they are shown separately or do not help a reader. */
const OMITTED_FIELDS: ReadonlySet<string> = new Set(['level', 'msg', 'time', 'ts', 'pid', 'caller', 'stacktrace']);

/**
 * Returns the newest lines that match a query. `tail` is null if the process has not run yet. A cursor from another
 * process's log restarts at the beginning and sets `hasGap`.
 */
export const readLog = (tail: LogTail | null, { level, text, limit, after }: LogQuery): ReadLogOutput => {
  if (tail === null) return { lines: [], cursor: '', hasGap: false };
  const [cursorTailId, cursorLineNumber] = (after ?? '').split('-');
  const lastSeenLine = cursorTailId === tail.id ? Number(cursorLineNumber) || 0 : 0;
  const minLevel = VISIBLE_LOG_LEVELS.indexOf(level);
  const buffered = tail.lines();
  const matching = buffered
    .filter((line) => line.number > lastSeenLine)
    .map((line) => toLogLine(line, tail.id))
    .filter((line) => VISIBLE_LOG_LEVELS.indexOf(line.level) >= minLevel)
    // Search the redacted text, so that a search cannot reveal a secret.
    .filter(
      ({ message, facts }) => text === undefined || `${message} ${facts}`.toLowerCase().includes(text.toLowerCase()),
    );
  const hasMissedLines =
    cursorTailId !== tail.id ||
    tail.lastEvicted(minLevel >= VISIBLE_LOG_LEVELS.indexOf('warn')) > lastSeenLine ||
    matching.length > limit;
  return {
    lines: matching.slice(-limit),
    cursor: `${tail.id}-${Math.max(buffered.at(-1)?.number ?? 0, tail.lastEvicted(false))}`,
    hasGap: Boolean(after) && hasMissedLines,
  };
};

const toLogLine = ({ number, text }: BufferedLine, tailId: string): LogLine => {
  const fields = parseLine(text);
  const facts = Object.entries(fields).flatMap(([name, value]) =>
    OMITTED_FIELDS.has(name) ? [] : [`${name}=${formatValue(value)}`],
  );
  const atMs = Date.parse(String(fields['time'] ?? fields['ts']));
  return {
    id: `${tailId}-${number}`,
    at: Number.isNaN(atMs) ? '' : new Date(atMs).toISOString(),
    level: VISIBLE_LOG_LEVELS.find((level) => level === fields['level']) ?? 'error',
    message: truncate(redactSecretsInText(String(fields['msg'] ?? '')), MESSAGE_MAX_LENGTH),
    facts: truncate(redactSecretsInText(facts.join(' ')), FACTS_MAX_LENGTH),
  };
};

/** Parses a JSON log line. Other text, such as the output of a crash, becomes the message. */
const parseLine = (text: string): Readonly<Record<string, unknown>> => {
  try {
    const parsed: unknown = JSON.parse(text);
    return typeof parsed === 'object' && parsed !== null ? { ...parsed } : { msg: text };
  } catch {
    return { msg: text };
  }
};

const formatValue = (value: unknown): string =>
  typeof value === 'string' && /^\S+$/.test(value) ? value : JSON.stringify(value);
const truncate = (text: string, maxLength: number): string =>
  text.length > maxLength ? `${text.slice(0, maxLength - 1)}…` : text;
