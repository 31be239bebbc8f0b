/**
 * Reads job logs from etcd. A log is a series of chunks under the job's ID. The chunks have no lease, and are
 * deleted with the job.
 */
import type { JobLogLine } from '@quorate/core/api/job-log';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { decodeTime } from '@quorate/core/jobs/job-id';
import type { KeyValue } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { countLogBytes, EMPTY_LOG, getLogBytes, LOG_TRIM_MAX, type LogTail, logChunkCodec } from './log-plan';
import { unchanged } from './records';
import type { JobsEtcd } from './worker-store';
import type { QueueWrite } from './write-channel';

type ReadEtcd = Pick<JobsEtcd, 'range' | 'status'>;

/** The maximum number of chunks per range read, about 256 KiB. */
const CHUNK_PAGE_SIZE = 16;

/**
 * Reads the tail of a log with two small reads. Returns null if the last chunk is unreadable, in which case nothing can
 * be appended.
 */
export const readLogTail = async (
  etcd: Pick<JobsEtcd, 'range'>,
  id: string,
  signal: AbortSignal,
): Promise<LogTail | null> => {
  const prefix = keys.jobs.logs(id);
  const { kvs, revision } = await etcd.range({ prefix, limit: 1, order: 'descending' }, { signal });
  const [kv] = kvs;
  if (kv === undefined) return EMPTY_LOG;
  const chunk = decodeChunk(kv);
  if (chunk === null) return null;
  const oldest = await etcd.range({ prefix, limit: LOG_TRIM_MAX, revision }, { signal });
  return {
    last: { seq: firstLineNumber(kv), modRevision: kv.modRevision, chunk },
    // Treat an unreadable chunk as the oldest.
    oldest: oldest.kvs.map((oldKv) => ({ seq: firstLineNumber(oldKv), before: decodeChunk(oldKv)?.before ?? 0 })),
    isComplete: !oldest.more,
  };
};

export type LogPage = {
  readonly lines: readonly JobLogLine[];
  /** The number of lines that were deleted or never stored because of size limits. */
  readonly dropped: number;
  readonly more: boolean;
  readonly revision: bigint;
};

/** Reads the lines after line number `after`, oldest first, at one revision. Unreadable chunks are skipped. */
export const readLog = async (
  etcd: ReadEtcd,
  query: { id: string; after: number; limit: number },
  signal: AbortSignal,
): Promise<LogPage> => {
  const { id } = query;
  const prefix = keys.jobs.logs(id);
  const { kvs: chunkKeys, revision } = await confirmedRead(etcd, () =>
    etcd.range({ prefix, keysOnly: true }, { signal }),
  );
  const first = chunkKeys[0];
  const last = chunkKeys.at(-1);
  if (first === undefined || last === undefined) return { lines: [], dropped: 0, more: false, revision };
  const lines: JobLogLine[] = [];
  let from: string | null = (chunkKeys.findLast((kv) => firstLineNumber(kv) <= query.after + 1) ?? first).key;
  while (from !== null && lines.length <= query.limit) {
    const page = await etcd.range({ prefix, from, limit: CHUNK_PAGE_SIZE, revision }, { signal });
    for (const kv of page.kvs) lines.push(...decodeLines(kv).filter(({ seq }) => seq > query.after));
    from = page.more ? `${page.kvs.at(-1)?.key ?? prefix}\0` : null;
  }
  const newest = await etcd.range({ prefix: last.key, limit: 1, revision }, { signal });
  const dropped = firstLineNumber(first) - 1 + newest.kvs.reduce((sum, kv) => sum + (decodeChunk(kv)?.lost ?? 0), 0);
  return { lines: lines.slice(0, query.limit), dropped, more: lines.length > query.limit, revision };
};

/** Yields once for each write to the log from a revision on, until the signal aborts. */
export const watchLogWrites = async function* (
  etcd: Pick<JobsEtcd, 'watch'>,
  options: { id: string; fromRevision: bigint },
  signal: AbortSignal,
) {
  for await (const { events } of etcd.watch({
    prefix: keys.jobs.logs(options.id),
    fromRevision: options.fromRevision,
    signal,
  }))
    if (events.some(({ kind }) => kind === 'put')) yield 'changed' as const;
};

/** Builds the step that deletes the log of a job that is not running. It has at most one operation. */
export const planLogDeletion = async (
  etcd: Pick<JobsEtcd, 'range'>,
  id: string,
  signal: AbortSignal,
): Promise<Partial<QueueWrite>> => {
  const prefix = keys.jobs.logs(id);
  const [last] = (await etcd.range({ prefix, limit: 1, order: 'descending' }, { signal })).kvs;
  return last === undefined ? {} : dropLog(id, last);
};

/** Like `planLogDeletion`, for a caller that has read the log's last chunk. */
export const dropLog = (id: string, lastChunk: KeyValue): Partial<QueueWrite> => ({
  // A user and the evictor may both delete the log, but only one of them may subtract its bytes.
  compares: [unchanged(lastChunk)],
  ops: [{ kind: 'delete', key: keys.jobs.logs(id), through: `${keys.jobs.logs(id)}~` }],
  counts: [countLogBytes(id, -getLogBytes(decodeChunk(lastChunk)))],
});

const firstLineNumber = ({ key }: KeyValue): number => decodeTime(key.slice(key.lastIndexOf('/') + 1));

const decodeChunk = (kv: KeyValue) => tryOrNull(() => logChunkCodec.decode(kv).value);

const decodeLines = (kv: KeyValue): readonly JobLogLine[] => {
  const chunk = decodeChunk(kv);
  if (chunk === null) return [];
  const first = firstLineNumber(kv);
  return chunk.lines.map(([atMs, stream, text], index) => ({
    seq: first + index,
    at: new Date(atMs).toISOString(),
    attempt: chunk.attempt,
    stream,
    text,
  }));
};
