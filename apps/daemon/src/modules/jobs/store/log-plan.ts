/**
 * Pure functions that plan how new lines are stored in the chunks of a job's log. A small last chunk is rewritten with
 * the new lines, so that a slow log does not create thousands of keys. A log that exceeds its size limit loses its
 * oldest chunks.
 */
import { JOB_LOG_MAX_BYTES, type JobLogLine } from '@quorate/core/api/job-log';
import { getJobQueueId } from '@quorate/core/jobs/job-id';
import type { Compare, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';
import type { CountChange } from './write-channel';

/** The maximum size of a chunk, which is about the size of one flush. */
export const LOG_CHUNK_BYTES = 16 * 1024;
/** A last chunk below this size is extended with new lines. */
const EXTEND_BELOW_BYTES = 4 * 1024;
/** The overhead per line, in addition to its text. */
const LINE_BYTES = 24;
/** The key and the header of a log's first chunk. */
const LOG_OVERHEAD_BYTES = 120;
/** The maximum number of chunks that one write deletes. This is more than a write adds. */
export const LOG_TRIM_MAX = 8;

export type LogLine = { readonly atMs: number; readonly stream: JobLogLine['stream']; readonly text: string };

// @stored etcd/jobs/log
export const ChunkSchema = z.object({
  v: z.literal(1),
  attempt: z.number().int().positive(),
  /** The total bytes of all lines before this chunk, including deleted lines. */
  before: z.number().int().nonnegative(),
  /** The total number of lines that were dropped without being stored, from the start of the job up to this chunk. */
  lost: z.number().int().nonnegative(),
  lines: z.array(z.tuple([z.number(), z.enum(['out', 'err', 'note']), z.string()])),
});
export type LogChunk = z.infer<typeof ChunkSchema>;
export const logChunkCodec = createCodec(ChunkSchema);

type ChunkPosition = { readonly seq: number; readonly before: number };
/** The last chunk of a log, to which lines are appended, and the oldest chunks, which are deleted first. */
export type LogTail = {
  readonly last: { readonly seq: number; readonly modRevision: bigint; readonly chunk: LogChunk } | null;
  readonly oldest: readonly ChunkPosition[];
  /**
   * True if `oldest` lists all chunks. Otherwise, the tail must be read again before appending to a log that is near
   * its limit.
   */
  readonly isComplete: boolean;
};
export const EMPTY_LOG: LogTail = { last: null, oldest: [], isComplete: true };

export type LogAppend = {
  readonly id: string;
  readonly attempt: number;
  readonly lines: readonly LogLine[];
  readonly lost: number;
};
export type LogPlan = {
  readonly compares: readonly Compare[];
  readonly ops: readonly Op[];
  readonly counts: readonly CountChange[];
  /** Returns the new tail after the plan was committed at this revision. */
  readonly after: (revision: bigint) => LogTail;
};

/** Returns false if the tail must be read again before the next write, because it may not list the chunks to delete. */
export const isTailUsable = (tail: LogTail): boolean => tail.isComplete || isFarFromLimit(tail);

/** Returns true if the next flush cannot require deleting chunks. */
export const isFarFromLimit = (tail: LogTail): boolean => totalLogBytes(tail) + 6 * LOG_CHUNK_BYTES < JOB_LOG_MAX_BYTES;

/** Returns the bytes that a line counts toward the log's size limit. */
export const sizeOfLine = (text: string): number => Buffer.byteLength(text) + LINE_BYTES;

/** Returns the total bytes that were ever written to the log. */
export const totalLogBytes = ({ last }: LogTail): number =>
  last === null ? 0 : last.chunk.before + sizeOfLines(last.chunk.lines);

/** Returns the bytes that a log adds to the job history, given its last chunk, or null for an empty log. */
export const getLogBytes = (last: LogChunk | null): number =>
  last === null ? 0 : LOG_OVERHEAD_BYTES + Math.min(JOB_LOG_MAX_BYTES, last.before + sizeOfLines(last.lines));

/** Returns the counter change for the log of the job with this ID. */
export const countLogBytes = (id: string, by: number): CountChange => ({
  queueId: getJobQueueId(id),
  phase: 'logBytes',
  by,
});

/** Plans the operations that append lines to a log. The compares fail if the log has changed since `tail` was read. */
export const planAppend = (tail: LogTail, append: LogAppend): LogPlan => {
  const { id } = append;
  const chunks = buildChunks(tail, append);
  const first = chunks[0];
  const last = chunks.at(-1);
  if (first === undefined || last === undefined) return { compares: [], ops: [], counts: [], after: () => tail };
  const isExtended = first.seq === tail.last?.seq;
  const positions = [
    ...tail.oldest,
    ...chunks.slice(isExtended ? 1 : 0).map(({ seq, chunk }) => ({ seq, before: chunk.before })),
  ];
  const total = last.chunk.before + sizeOfLines(last.chunk.lines);
  const trimmed = positions
    .filter(({ seq, before }) => seq < first.seq && total - before > JOB_LOG_MAX_BYTES)
    .slice(0, LOG_TRIM_MAX);
  const puts = chunks.map(
    ({ seq, chunk }): Op => ({
      kind: 'put',
      key: keys.jobs.logChunk(id, seq),
      value: logChunkCodec.encode(chunk),
    }),
  );
  const compares: Compare[] = [
    ...(tail.last === null
      ? []
      : [{ kind: 'mod-revision' as const, key: keys.jobs.logChunk(id, tail.last.seq), equals: tail.last.modRevision }]),
    ...(isExtended ? [] : [{ kind: 'mod-revision' as const, key: keys.jobs.logChunk(id, first.seq), equals: 0n }]),
  ];
  return {
    compares,
    ops: [...puts, ...trimmed.map(({ seq }): Op => ({ kind: 'delete', key: keys.jobs.logChunk(id, seq) }))],
    counts: [countLogBytes(id, getLogBytes(last.chunk) - getLogBytes(tail.last?.chunk ?? null))],
    after: (modRevision) => ({
      last: { ...last, modRevision },
      oldest: tail.isComplete ? positions.filter((position) => !trimmed.includes(position)) : [],
      isComplete: tail.isComplete,
    }),
  };
};

type NumberedChunk = { readonly seq: number; readonly chunk: LogChunk };

/**
 * Returns the chunks to write, starting with the extended chunk if there is one. Lines are never split, and each chunk
 * has at least one line.
 */
const buildChunks = (tail: LogTail, { attempt, lines, lost }: LogAppend): readonly NumberedChunk[] => {
  if (lines.length === 0) return [];
  const { last } = tail;
  const lostBefore = last?.chunk.lost ?? 0;
  const nextSeq = last === null ? 1 : last.seq + last.chunk.lines.length;
  const canExtend =
    last !== null && last.chunk.attempt === attempt && sizeOfLines(last.chunk.lines) < EXTEND_BELOW_BYTES;
  const newChunk = (seq: number, before: number) => ({ seq, before, size: 0, lines: [] as LogChunk['lines'] });
  let current = canExtend
    ? { seq: last.seq, before: last.chunk.before, size: sizeOfLines(last.chunk.lines), lines: [...last.chunk.lines] }
    : newChunk(nextSeq, totalLogBytes(tail));
  const all = [current];
  for (const { atMs, stream, text } of lines) {
    const size = sizeOfLine(text);
    if (current.lines.length > 0 && current.size + size > LOG_CHUNK_BYTES) {
      current = newChunk(current.seq + current.lines.length, current.before + current.size);
      all.push(current);
    }
    current.lines.push([atMs, stream, text]);
    current.size += size;
  }
  return all.map(({ seq, before, lines: chunkLines }) => ({
    seq,
    chunk: { v: 1, attempt, before, lost: lostBefore + lost, lines: chunkLines },
  }));
};

const sizeOfLines = (lines: LogChunk['lines']): number => lines.reduce((sum, [, , text]) => sum + sizeOfLine(text), 0);
