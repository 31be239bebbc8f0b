/**
 * Describes why an attempt failed. Workers convert a thrown value with `describeThrown`, and the queue passes every
 * failure through `toStoredFailure`, whichever program reported it.
 */

import { isAppError } from '../errors/app-error';
import { stepsOf } from '../steps/advice';
import type { Step } from '../steps/step-schema';
import { redactCredentials } from '../text/redact-text';

export type JobFailure = {
  readonly code: string;
  readonly message: string;
  readonly hint?: string | undefined;
  readonly steps?: Step[] | undefined;
  /** One entry for each underlying error, outermost first. It includes the members of an `AggregateError`. */
  readonly causes?: string[] | undefined;
  /** The stack traces of the error and of its causes. */
  readonly stack?: string | undefined;
};

/** The size limit of each text, in bytes of JSON. */
const MAX_BYTES = { code: 64, message: 2_000, hint: 1_000, cause: 300, stack: 4_000, steps: 400 } as const;
const MAX_CAUSES = 8;
/** The maximum size of a stored failure as JSON, including the field names. */
export const MAX_FAILURE_BYTES = 10_000;
/** The frames that are kept of each error, so that the causes of an error with a deep stack also fit. */
const MAX_FRAMES = 10;
const MAX_INSPECTED_FIELDS = 20;

/** Matches lone surrogates, and control characters other than tabs and line breaks. */
const UNPRINTABLE = /\p{Cs}|(?![\t\n\r])\p{Cc}/gu;
/** Matches a frame in the format of V8. The lines before the first frame repeat the message. */
const FRAME = /^\s+at /;

/**
 * Converts any thrown value to a failure within the size limits. Errors are recognized by their fields, so that errors
 * from another realm work too. Never throws, even if the value has a cycle or a getter that throws.
 */
export const describeThrown = (thrown: unknown): JobFailure => {
  const causes = listCauses(thrown);
  const traces = [thrown, ...causes].flatMap((error) => {
    const frames = getFrames(error);
    const heading = `${error === thrown ? '' : 'Caused by: '}${summarize(error)}`;
    return frames.length === 0 ? [] : [heading, ...frames];
  });
  const fallback = readText(thrown, 'name') ?? readText(thrown, 'code') ?? 'the handler threw an error';
  const failure = {
    code: readText(thrown, 'code') ?? 'FAILED',
    message: getMessage(thrown) || fallback,
    hint: readText(thrown, 'hint'),
    steps: readSteps(thrown),
    causes: causes.map(summarize),
    stack: traces.join('\n'),
  };
  return truncateFailure(failure);
};

/** Returns true if a thrown value asks for no further attempts. `UnrecoverableError` is BullMQ's class for that. */
export const isFinalFailure = (thrown: unknown): boolean =>
  read(thrown, 'isFinal') === true || read(thrown, 'name') === 'UnrecoverableError';

/** Returns the failure without recognizable credentials, and within `MAX_FAILURE_BYTES`. */
export const toStoredFailure = (failure: JobFailure): JobFailure =>
  // The first truncation bounds the work of the patterns.
  truncateFailure(mapFailureTexts(truncateFailure(failure), redactCredentials));

/** Changes each text of a failure. Empty optional fields are omitted, and so is a step whose command would change. */
export const mapFailureTexts = (
  { code, message, hint, steps = [], causes = [], stack }: JobFailure,
  change: (text: string, maxBytes: number) => string,
): JobFailure => ({
  code: change(code, MAX_BYTES.code),
  message: change(message, MAX_BYTES.message),
  ...(hint ? { hint: change(hint, MAX_BYTES.hint) } : {}),
  ...stepsOf({ steps: limitSteps(steps.filter(({ command }) => change(command, MAX_BYTES.steps) === command)) }),
  ...(causes.length > 0 ? { causes: causes.slice(0, MAX_CAUSES).map((text) => change(text, MAX_BYTES.cause)) } : {}),
  ...(stack ? { stack: change(stack, MAX_BYTES.stack) } : {}),
});

/** Keeps the first steps that fit. The others remain commands in the text. */
const limitSteps = (steps: readonly Step[]): Step[] =>
  steps.filter((_, index) => {
    const json = JSON.stringify(steps.slice(0, index + 1));
    return [...json].reduce((bytes, character) => bytes + getJsonBytes(character), 0) <= MAX_BYTES.steps;
  });

const truncateFailure = (failure: JobFailure): JobFailure => mapFailureTexts(failure, truncate);

/** Returns the longest start of the text whose JSON encoding fits, with unprintable characters replaced. */
const truncate = (text: string, maxBytes: number): string => {
  // One more unit is kept, so that a surrogate pair at the limit stays whole until the loop drops it.
  const printable = text.slice(0, maxBytes + 1).replaceAll(UNPRINTABLE, '\uFFFD');
  let bytes = 0;
  let length = 0;
  for (const character of printable) {
    bytes += getJsonBytes(character);
    if (bytes > maxBytes) break;
    length += character.length;
  }
  return printable.slice(0, length);
};

const getJsonBytes = (character: string): number => {
  if (character.length === 2) return 4;
  if (character >= '\u0800') return 3;
  return character >= '\u0080' || '"\\\t\n\r'.includes(character) ? 2 : 1;
};

const read = (value: unknown, field: string): unknown => {
  try {
    return (value as Record<string, unknown> | null | undefined)?.[field];
  } catch {
    return undefined;
  }
};

const readSteps = (thrown: unknown): Step[] => {
  try {
    return isAppError(thrown) ? [...thrown.steps] : [];
  } catch {
    return [];
  }
};

const readText = (value: unknown, field: string): string | undefined => {
  const text = read(value, field);
  return typeof text === 'string' && text !== '' ? text : undefined;
};

/** Lists the underlying errors depth first, each once, so that a cause directly follows its error. */
const listCauses = (thrown: unknown): unknown[] => {
  const found = new Set([thrown]);
  const visit = (error: unknown): void => {
    const members = read(error, 'errors');
    const nested = Array.from({ length: MAX_CAUSES }, (_, index) =>
      typeof members === 'object' ? read(members, String(index)) : undefined,
    );
    // A null `cause` means that there is none, but a null member is a value that was thrown.
    for (const cause of [read(error, 'cause') ?? undefined, ...nested]) {
      if (cause === undefined || found.has(cause) || found.size > MAX_CAUSES) continue;
      found.add(cause);
      visit(cause);
    }
  };
  visit(thrown);
  return [...found].slice(1);
};

const getMessage = (error: unknown): string => {
  if (typeof error === 'string') return error;
  const message = read(error, 'message');
  return typeof message === 'string' ? message : `the value ${inspect(error, 2)} was thrown`;
};

/** Formats an error as its name, code and message, such as "Error [ENOENT]: no such file". */
const summarize = (error: unknown): string => {
  const code = read(error, 'code');
  const hasCode = typeof code === 'string' || typeof code === 'number';
  const label = [readText(error, 'name'), hasCode ? `[${code}]` : undefined].filter(Boolean).join(' ');
  const message = getMessage(error).slice(0, MAX_BYTES.cause);
  return truncate([label, message].filter(Boolean).join(': '), MAX_BYTES.cause);
};

const getFrames = (error: unknown): string[] => {
  // The frames are at the end, after a message of any size.
  const lines = (readText(error, 'stack') ?? '').slice(-10 * MAX_BYTES.stack).split('\n');
  return lines.filter((line) => FRAME.test(line)).slice(0, MAX_FRAMES);
};

/** Formats a value like JSON, up to a depth that also ends any cycle. */
const inspect = (value: unknown, depth: number): string => {
  if (typeof value === 'string') return JSON.stringify(value.slice(0, MAX_BYTES.message));
  if (typeof value === 'function') return '[function]';
  if (typeof value !== 'object' || value === null) return String(value);
  if (depth === 0 || ArrayBuffer.isView(value)) return '[object]';
  try {
    const names = Object.keys(value).slice(0, MAX_INSPECTED_FIELDS);
    const format = (name: string): string => inspect(read(value, name), depth - 1);
    if (Array.isArray(value)) return `[${names.map(format).join(',')}]`;
    return `{${names.map((name) => `${JSON.stringify(name)}:${format(name)}`).join(',')}}`;
  } catch {
    return '[object]';
  }
};
