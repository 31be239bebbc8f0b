/** What of a log is shown to somebody who is not on its host: the lines that were asked for, in one form for the daemon's and for etcd's. */
import { type LogLine, type LogQuery, type ReadLogOutput, SHOWN_LEVELS } from '@quorate/core/api/diagnostics';
import type { KeptLine, LogTail } from '@quorate/kit/log-tail';
import { withoutSecretForms } from '@quorate/kit/redact';

const MESSAGE_MAX = 500;
const FACTS_MAX = 4_000;
/** What has a place of its own, or tells a reader nothing. */
const NO_FACTS: ReadonlySet<string> = new Set(['level', 'msg', 'time', 'ts', 'pid', 'caller', 'stacktrace']);

/** `tail` null: nothing has run yet. A cursor of another tail begins anew, and says so. */
export const readLog = (tail: LogTail | null, { level, text, limit, after }: LogQuery): ReadLogOutput => {
  if (tail === null) return { lines: [], cursor: '', hasGap: false };
  const [ofTail, number] = (after ?? '').split('-');
  const seen = ofTail === tail.id ? Number(number) || 0 : 0;
  const least = SHOWN_LEVELS.indexOf(level);
  const kept = tail.lines();
  const wanted = kept
    .filter((line) => line.number > seen)
    .map((line) => describeLine(line, tail.id))
    .filter((line) => SHOWN_LEVELS.indexOf(line.level) >= least)
    // In what is shown: a search must not tell what was hidden.
    .filter(
      ({ message, facts }) => text === undefined || `${message} ${facts}`.toLowerCase().includes(text.toLowerCase()),
    );
  const isBehind =
    ofTail !== tail.id || tail.lost(least >= SHOWN_LEVELS.indexOf('warn')) > seen || wanted.length > limit;
  return {
    lines: wanted.slice(-limit),
    cursor: `${tail.id}-${Math.max(kept.at(-1)?.number ?? 0, tail.lost(false))}`,
    hasGap: Boolean(after) && isBehind,
  };
};

const describeLine = ({ number, text }: KeptLine, tailId: string): LogLine => {
  const fields = parseLine(text);
  const facts = Object.entries(fields).flatMap(([name, value]) =>
    NO_FACTS.has(name) ? [] : [`${name}=${wordOf(value)}`],
  );
  const atMs = Date.parse(String(fields['time'] ?? fields['ts']));
  return {
    id: `${tailId}-${number}`,
    at: Number.isNaN(atMs) ? '' : new Date(atMs).toISOString(),
    level: SHOWN_LEVELS.find((one) => one === fields['level']) ?? 'error',
    message: cut(withoutSecretForms(String(fields['msg'] ?? '')), MESSAGE_MAX),
    facts: cut(withoutSecretForms(facts.join(' ')), FACTS_MAX),
  };
};

/** What is no JSON are the last words of a process. */
const parseLine = (text: string): Readonly<Record<string, unknown>> => {
  try {
    const parsed: unknown = JSON.parse(text);
    return typeof parsed === 'object' && parsed !== null ? { ...parsed } : { msg: text };
  } catch {
    return { msg: text };
  }
};

const wordOf = (value: unknown): string =>
  typeof value === 'string' && /^\S+$/.test(value) ? value : JSON.stringify(value);
const cut = (text: string, most: number): string => (text.length > most ? `${text.slice(0, most - 1)}…` : text);
