/** The log of a job: chunks of lines below its id, each on the lease of the hour it was written in, so that it outlives job and worker. */
import type { JobLogLine } from '@quorate/core/api/job-log';
import { timeOfText } from '@quorate/core/jobs/job-id';
import type { KeyValue, Op } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { EMPTY_LOG, LOG_TRIM_MAX, type LogTail, logChunkCodec } from './log-plan';
import type { JobsEtcd } from './worker-store';

type ReadEtcd = Pick<JobsEtcd, 'range' | 'status'>;

/** Chunks that one range brings at most: a quarter of a megabyte. */
const CHUNKS_AT_ONCE = 16;

/** The end of a log, for the next write. Two small reads, however long the log is. Null: it cannot be read, so nothing can follow. */
export const readLogTail = async (
  etcd: Pick<JobsEtcd, 'range'>,
  id: string,
  signal: AbortSignal,
): Promise<LogTail | null> => {
  const prefix = keys.jobs.logs(id);
  const { kvs, revision } = await etcd.range({ prefix, limit: 1, order: 'descending' }, { signal });
  const [kv] = kvs;
  if (kv === undefined) return EMPTY_LOG;
  const chunk = chunkOf(kv);
  if (chunk === null) return null;
  const oldest = await etcd.range({ prefix, limit: LOG_TRIM_MAX, revision }, { signal });
  return {
    last: { seq: seqOf(kv), modRevision: kv.modRevision, chunk },
    // One that cannot be read is as old as any.
    oldest: oldest.kvs.map((one) => ({ seq: seqOf(one), before: chunkOf(one)?.before ?? 0 })),
    isWhole: !oldest.more,
  };
};

export type LogPage = {
  readonly lines: readonly JobLogLine[];
  /** Lines that are not kept any more, or never were because they were too many. */
  readonly dropped: number;
  readonly more: boolean;
  readonly revision: bigint;
};

/** The lines behind number `after`, oldest first, as of one revision. A chunk that cannot be read is left out. */
export const readLog = async (
  etcd: ReadEtcd,
  wish: { id: string; after: number; limit: number },
  signal: AbortSignal,
): Promise<LogPage> => {
  const { id } = wish;
  const prefix = keys.jobs.logs(id);
  const { kvs: places, revision } = await confirmedRead(etcd, () => etcd.range({ prefix, keysOnly: true }, { signal }));
  const first = places[0];
  const last = places.at(-1);
  if (first === undefined || last === undefined) return { lines: [], dropped: 0, more: false, revision };
  const lines: JobLogLine[] = [];
  let from: string | null = (places.findLast((kv) => seqOf(kv) <= wish.after + 1) ?? first).key;
  while (from !== null && lines.length <= wish.limit) {
    const page = await etcd.range({ prefix, from, limit: CHUNKS_AT_ONCE, revision }, { signal });
    for (const kv of page.kvs) lines.push(...linesOf(kv).filter(({ seq }) => seq > wish.after));
    from = page.more ? `${page.kvs.at(-1)?.key ?? prefix}\0` : null;
  }
  const newest = await etcd.range({ prefix: last.key, limit: 1, revision }, { signal });
  const dropped = seqOf(first) - 1 + newest.kvs.reduce((sum, kv) => sum + (chunkOf(kv)?.lost ?? 0), 0);
  return { lines: lines.slice(0, wish.limit), dropped, more: lines.length > wish.limit, revision };
};

/** One item for each write to the log from a revision on, until the signal aborts. */
export const followLog = async function* (
  etcd: Pick<JobsEtcd, 'watch'>,
  at: { id: string; fromRevision: bigint },
  signal: AbortSignal,
) {
  for await (const { events } of etcd.watch({ prefix: keys.jobs.logs(at.id), fromRevision: at.fromRevision, signal }))
    if (events.some(({ kind }) => kind === 'put')) yield 'changed' as const;
};

/** What takes a log away, the oldest chunks first. */
export const dropLog = async (etcd: Pick<JobsEtcd, 'range'>, id: string, signal: AbortSignal): Promise<readonly Op[]> =>
  (await etcd.range({ prefix: keys.jobs.logs(id), keysOnly: true }, { signal })).kvs.map(
    ({ key }): Op => ({ kind: 'delete', key }),
  );

const seqOf = ({ key }: KeyValue): number => timeOfText(key.slice(key.lastIndexOf('/') + 1));

const chunkOf = (kv: KeyValue) => {
  try {
    return logChunkCodec.decode(kv).value;
  } catch {
    return null;
  }
};

const linesOf = (kv: KeyValue): readonly JobLogLine[] => {
  const chunk = chunkOf(kv);
  if (chunk === null) return [];
  const first = seqOf(kv);
  return chunk.lines.map(([atMs, stream, text], at) => ({
    seq: first + at,
    at: new Date(atMs).toISOString(),
    attempt: chunk.attempt,
    stream,
    text,
  }));
};
