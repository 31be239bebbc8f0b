/**
 * A page: the jobs of one commit that have all but their payloads in common, as one value. It is JSON with a line for each job, so that whoever needs one of
 * them parses that one alone, and damage to a line costs no other. Each line names its slot: no damage gives a job the payload of its neighbour.
 */
import { isTooDeep } from '@quorate/core/api/depth';
import { AppError } from '@quorate/core/errors/app-error';
import { pageOf, slotOf } from '@quorate/core/jobs/job-id';
import { type JobRecord, type PageHead, PageHeadSchema } from '@quorate/core/jobs/job-record';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from '../../../platform/store/keys';
import { asStored, decodeJob, encodeJson, type Home, isRecord, jsonOf, readOrNull } from './records';

/** A page takes no further job when its lines have so many characters. */
export const PAGE_CHARS = 128_000;
const OPENS = ',"jobs":[';
const CLOSES = ']}';

/** Nothing but a queue, a kind and a payload: no time, no key, nothing to come after, no past. */
export const fitsPage = ({ runAtMs, awaits, after, uniqueKey, attempts }: JobRecord): boolean =>
  runAtMs === undefined && awaits === undefined && after === undefined && uniqueKey === undefined && attempts === 0;

/** For two jobs of one class. */
export const isSameHead = (one: PageHead, other: PageHead): boolean =>
  one.kind === other.kind &&
  one.createdBy === other.createdBy &&
  one.timeoutMs === other.timeoutMs &&
  one.retry.attempts === other.retry.attempts &&
  one.retry.first === other.retry.first &&
  one.retry.factor === other.retry.factor &&
  one.retry.cap === other.retry.cap;

/** What a page says of one job, but for its slot. */
export const textInPage = ({ createdAtMs, payload, sealed }: JobRecord): string =>
  `${createdAtMs},${JSON.stringify(payload)}${sealed === undefined ? '' : `,${JSON.stringify(sealed)}`}`;

/** `texts`: of `textInPage`, in the order of slots. */
export const encodePage = (
  { v, kind, queue, createdBy, retry, timeoutMs, replica }: PageHead,
  texts: readonly string[],
): Uint8Array => {
  const head = JSON.stringify({ v, kind, queue, createdBy, retry, timeoutMs, replica }).slice(0, -1);
  return Buffer.from(`${head}${OPENS}\n${texts.map((text, slot) => `[${slot},${text}]`).join(',\n')}\n${CLOSES}`);
};

/** `lines`: the head is the first. */
type Page = { readonly head: PageHead | null; readonly lines: readonly string[] };

const readPage = (value: Uint8Array | undefined): Page => {
  const lines =
    value === undefined ? [] : Buffer.from(value.buffer, value.byteOffset, value.length).toString().split('\n');
  return { head: PageHeadSchema.safeParse(jsonOf(`${lines[0]}${CLOSES}`)).data ?? null, lines };
};

/** The fields behind the slot; null when the line is not that of this slot. */
const fieldsOf = (line: string, slot: number): readonly unknown[] | null => {
  const fields = jsonOf(line.endsWith(',') ? line.slice(0, -1) : line);
  return Array.isArray(fields) && fields[0] === slot && !isTooDeep(fields) ? fields : null;
};

/** In its place, unless damage has moved it; empty when there is none. */
const lineOf = (lines: readonly string[], slot: number): string => {
  const line = lines[slot + 1];
  const begins = `[${slot},`;
  return line?.startsWith(begins) ? line : (lines.find((one) => one.startsWith(begins)) ?? '');
};

const jobIn = (head: PageHead | null, line: string, slot: number): JobRecord | null => {
  const { 1: createdAtMs, 2: payload, 3: sealed } = fieldsOf(line, slot) ?? [];
  if (
    head === null ||
    typeof createdAtMs !== 'number' ||
    !isRecord(payload) ||
    (sealed !== undefined && typeof sealed !== 'string')
  )
    return null;
  const { v, kind, queue, createdBy, retry, timeoutMs, replica } = head;
  // A payload is JSON because its line is.
  return {
    v,
    kind,
    queue,
    payload: payload as JobRecord['payload'],
    sealed,
    createdAtMs,
    createdBy,
    attempts: 0,
    retry,
    timeoutMs,
    replica,
  };
};

/** Throws RECORD_UNREADABLE unless each job that is left in it can be read. */
export const checkPage = ({ key, value }: KeyValue): void => {
  const page = readPage(value);
  const isWhole = page.lines
    .slice(1, -1)
    .every(
      (line, slot) => fieldsOf(line, slot)?.length === 1 || jobIn(page.head, lineOf(page.lines, slot), slot) !== null,
    );
  if (page.head === null || page.lines.at(-1) !== CLOSES || !isWhole)
    throw new AppError('RECORD_UNREADABLE', { message: `the stored job batch ${key} is corrupt`, data: { key } });
};

/** The page with nothing of this job but its slot; null: nothing is left of any. */
export const pageWithout = (value: Uint8Array, slot: number): Uint8Array | null => {
  const { lines } = readPage(value);
  const left = lines.map((line, at) =>
    line.startsWith(`[${slot},`) && at > 0 ? `[${slot}]${line.endsWith(',') ? ',' : ''}` : line,
  );
  const isEmpty = left.length > 2 && left.slice(1, -1).every((line) => /^\[\d+\],?$/.test(line));
  return isEmpty ? null : Buffer.from(left.join('\n'));
};

type Housed = { readonly id: string; readonly home: Home };

/** The key of what holds the record of a job. */
export const homeKeyOf = ({ id, home }: Housed): string =>
  home === 'page' ? keys.jobs.page(pageOf(id)) : keys.jobs[home](id);

/** A job as it was read. `record` null: it cannot be; `rest` is what there is of it then, null when a record of its own is gone. */
export type Loaded = {
  readonly record: JobRecord | null;
  readonly sizeBytes: number;
  readonly rest: Uint8Array | null;
};

/** Reads jobs out of values that were fetched by `homeKeyOf`; a page is taken apart once for those that follow each other. */
export const createLoader = (values: ReadonlyMap<string, Uint8Array>): ((job: Housed) => Loaded) => {
  let name = '';
  let page: Page = { head: null, lines: [] };
  return (job) => {
    if (job.home !== 'page') {
      const value = values.get(homeKeyOf(job)) ?? null;
      return {
        record: readOrNull(value && asStored(job.id, value), decodeJob),
        sizeBytes: value?.length ?? 0,
        rest: value,
      };
    }
    if (name === '' || !job.id.startsWith(name)) {
      name = pageOf(job.id);
      page = readPage(values.get(homeKeyOf(job)));
    }
    const slot = slotOf(job.id);
    const line = lineOf(page.lines, slot);
    const record = jobIn(page.head, line, slot);
    // A character takes three bytes at most.
    return {
      record,
      sizeBytes: 3 * line.length,
      rest: record === null ? encodeJson({ ...page.head, page: name, line }) : null,
    };
  };
};
