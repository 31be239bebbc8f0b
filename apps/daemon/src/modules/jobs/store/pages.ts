/**
 * Encodes and decodes pages. A page is one etcd value that holds jobs from one commit that differ only in payload,
 * unique key and times. It is JSON with one line per job, so one job can be parsed alone and a corrupt line affects no
 * other job. Each line starts with its slot number, so corruption cannot give a job another job's payload.
 */
import { isTooDeep } from '@quorate/core/api/depth';
import { AppError } from '@quorate/core/errors/app-error';
import { getJobSlot, getPageName } from '@quorate/core/jobs/job-id';
import { type JobRecord, type PageHead, PageHeadSchema } from '@quorate/core/jobs/job-record';
import { tryParseJson } from '@quorate/core/text/json';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { measurePayload } from './job-bytes';
import { asStored, decodeJob, encodeJson, isRecord, type JobStorage, readOrNull } from './records';

/** A page accepts no more jobs once its lines have this many characters. */
export const PAGE_CHARS = 128_000;
const JOBS_START = ',"jobs":[';
const JOBS_END = ']}';

/** Returns true if a job can be stored in a page, which requires that it has no dependencies or earlier attempts. */
export const fitsPage = ({ awaits, after, attempts }: JobRecord): boolean =>
  awaits === undefined && after === undefined && attempts === 0;

/** Returns true if two jobs of the same class can share a page header. */
export const isSameHead = (left: PageHead, right: PageHead): boolean =>
  left.kind === right.kind &&
  left.createdBy === right.createdBy &&
  left.generation === right.generation &&
  left.timeoutMs === right.timeoutMs &&
  left.retry.attempts === right.retry.attempts &&
  left.retry.first === right.retry.first &&
  left.retry.factor === right.retry.factor &&
  left.retry.cap === right.retry.cap;

/**
 * Serializes a job's line in a page, without the slot number. The fields are the creation time, the payload, and an
 * object with `ciphertext`, `uniqueKey` and `runAtMs`. The object is omitted if the job has none of these.
 */
export const textInPage = ({ createdAtMs, ciphertext, uniqueKey, runAtMs }: JobRecord, payloadJson: string): string =>
  ciphertext === undefined && uniqueKey === undefined && runAtMs === undefined
    ? `${createdAtMs},${payloadJson}`
    : `${createdAtMs},${payloadJson},${JSON.stringify({ ciphertext, uniqueKey, runAtMs })}`;

/** Encodes a page. `texts` are the results of `textInPage`, in slot order. */
export const encodePage = (
  { v, kind, queue, createdBy, generation, retry, timeoutMs, replica }: PageHead,
  texts: readonly string[],
): Uint8Array => {
  const head = JSON.stringify({ v, kind, queue, createdBy, generation, retry, timeoutMs, replica }).slice(0, -1);
  return Buffer.from(
    `${head}${JOBS_START}\n${texts.map((text, slot) => `[${slot},${text}]`).join(',\n')}\n${JOBS_END}`,
  );
};

/** A parsed page. The first element of `lines` is the header line. */
type Page = { readonly head: PageHead | null; readonly lines: readonly string[] };

const parsePage = (value: Uint8Array | undefined): Page => {
  const lines =
    value === undefined ? [] : Buffer.from(value.buffer, value.byteOffset, value.length).toString().split('\n');
  return { head: PageHeadSchema.safeParse(tryParseJson(`${lines[0]}${JOBS_END}`)).data ?? null, lines };
};

/** Parses a line into its fields. Returns null if the line is invalid or belongs to another slot. */
const parseLine = (line: string, slot: number): readonly unknown[] | null => {
  const fields = tryParseJson(line.endsWith(',') ? line.slice(0, -1) : line);
  return Array.isArray(fields) && fields[0] === slot && !isTooDeep(fields) ? fields : null;
};

/** Finds the line of a slot, even if corruption has moved it. Returns an empty string if there is none. */
const findLine = (lines: readonly string[], slot: number): string => {
  const line = lines[slot + 1];
  const prefix = `[${slot},`;
  return line?.startsWith(prefix) ? line : (lines.find((candidate) => candidate.startsWith(prefix)) ?? '');
};

/** Decodes a job as it is once it is ready. The entry in `waiting/` shows whether a delayed job still waits. */
const decodeJobLine = (head: PageHead | null, line: string, slot: number): JobRecord | null => {
  const { 1: createdAtMs, 2: payload, 3: optional = {} } = parseLine(line, slot) ?? [];
  if (head === null || typeof createdAtMs !== 'number' || !isRecord(payload) || !isRecord(optional)) return null;
  const { ciphertext, uniqueKey, runAtMs } = optional;
  if (ciphertext !== undefined && typeof ciphertext !== 'string') return null;
  if (uniqueKey !== undefined && typeof uniqueKey !== 'string') return null;
  if (runAtMs !== undefined && typeof runAtMs !== 'number') return null;
  const { v, kind, queue, createdBy, generation, retry, timeoutMs, replica } = head;
  // The payload was parsed from JSON, so the cast is safe.
  const record: JobRecord = {
    v,
    kind,
    queue,
    payload: payload as JobRecord['payload'],
    ciphertext,
    createdAtMs,
    createdBy,
    generation,
    attempts: 0,
    retry,
    timeoutMs,
    uniqueKey,
    replica,
    readyAtMs: runAtMs,
  };
  const optionalChars = textInPage({ ...record, runAtMs }, '').length - `${createdAtMs},`.length;
  const payloadJson = line.slice(`[${slot},${createdAtMs},`.length, line.lastIndexOf(']') - optionalChars);
  measurePayload(record.payload, payloadJson);
  return record;
};

/**
 * Validates a page.
 *
 * @throws AppError `RECORD_UNREADABLE` unless every remaining job in the page is readable.
 */
export const checkPage = ({ key, value }: KeyValue): void => {
  const page = parsePage(value);
  const isComplete = page.lines
    .slice(1, -1)
    .every(
      (line, slot) =>
        parseLine(line, slot)?.length === 1 || decodeJobLine(page.head, findLine(page.lines, slot), slot) !== null,
    );
  if (page.head === null || page.lines.at(-1) !== JOBS_END || !isComplete)
    throw new AppError('RECORD_UNREADABLE', { message: `the stored job batch ${key} is corrupt`, data: { key } });
};

/** Returns the page with the jobs in these slots erased, or null if no jobs remain. */
export const pageWithout = (value: Uint8Array, slots: readonly number[]): Uint8Array | null => {
  const { lines } = parsePage(value);
  const starts = new Set(slots.map((slot) => `[${slot},`));
  const updatedLines = lines.map((line, index) => {
    const start = line.slice(0, line.indexOf(',') + 1);
    return starts.has(start) && index > 0 ? `${start.slice(0, -1)}]${line.endsWith(',') ? ',' : ''}` : line;
  });
  const isEmpty = updatedLines.length > 2 && updatedLines.slice(1, -1).every((line) => /^\[\d+\],?$/.test(line));
  return isEmpty ? null : Buffer.from(updatedLines.join('\n'));
};

type StoredJobRef = { readonly id: string; readonly storage: JobStorage };

/** Returns the etcd key that holds a job's record. */
export const getStorageKey = ({ id, storage }: StoredJobRef): string =>
  storage === 'page' ? keys.jobs.page(getPageName(id)) : keys.jobs.standalone(id);

/**
 * A loaded job. If the job is unreadable, `record` is null and `rest` holds the remaining bytes. `rest` is also null if
 * the job's key no longer exists, or its line was erased.
 */
export type LoadedJob = {
  readonly record: JobRecord | null;
  readonly sizeBytes: number;
  readonly rest: Uint8Array | null;
};

/**
 * Creates a function that loads jobs from values keyed by `getStorageKey`. Consecutive jobs from one page parse the
 * page only once.
 */
export const createLoader = (values: ReadonlyMap<string, Uint8Array>): ((job: StoredJobRef) => LoadedJob) => {
  let name = '';
  let page: Page = { head: null, lines: [] };
  return (job) => {
    if (job.storage !== 'page') {
      const value = values.get(getStorageKey(job)) ?? null;
      return {
        record: readOrNull(value && asStored(job.id, value), decodeJob),
        sizeBytes: value?.length ?? 0,
        rest: value,
      };
    }
    if (name === '' || !job.id.startsWith(name)) {
      name = getPageName(job.id);
      page = parsePage(values.get(getStorageKey(job)));
    }
    const slot = getJobSlot(job.id);
    const line = findLine(page.lines, slot);
    const record = decodeJobLine(page.head, line, slot);
    const isErased = (): boolean =>
      page.lines.length === 0 || parseLine(page.lines[slot + 1] ?? '', slot)?.length === 1;
    // A UTF-16 code unit needs at most three bytes in UTF-8.
    return {
      record,
      sizeBytes: 3 * line.length,
      rest: record === null && !isErased() ? encodeJson({ ...page.head, page: name, line }) : null,
    };
  };
};
