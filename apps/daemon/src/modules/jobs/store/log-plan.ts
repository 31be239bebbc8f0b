/**
 * How lines become chunks of a job's log. Pure. A small chunk at the end is written anew with more lines, so that a slow log does not become
 * thousands of keys; beyond its bound a log loses its oldest chunks.
 */
import { JOB_LOG_MAX_BYTES, type JobLogLine } from '@quorate/core/api/job-log';
import type { Compare, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createCodec } from '../../../platform/store/records';

/** A chunk is closed when it has this much; about what one flush brings. */
export const LOG_CHUNK_BYTES = 16 * 1024;
/** A chunk below this is written anew with the lines that follow. */
const GROWS_BELOW_BYTES = 4 * 1024;
/** What a line costs beside its text. */
const LINE_BYTES = 24;
/** Chunks that one write takes away at most: more than it brings. */
export const LOG_TRIM_MAX = 8;

export type LogLine = { readonly atMs: number; readonly stream: JobLogLine['stream']; readonly text: string };

const ChunkSchema = z.object({
  v: z.literal(1),
  attempt: z.number().int().positive(),
  /** Bytes of all lines before this chunk, also of those that are gone. */
  before: z.number().int().nonnegative(),
  /** Lines that were never written because they were too many, from the job's beginning up to this chunk. */
  lost: z.number().int().nonnegative(),
  lines: z.array(z.tuple([z.number(), z.enum(['out', 'err', 'note']), z.string()])),
});
export type LogChunk = z.infer<typeof ChunkSchema>;
export const logChunkCodec = createCodec(ChunkSchema);

type Place = { readonly seq: number; readonly before: number };
/** The end of a log, where the next lines go, and its oldest chunks, the first to go. */
export type LogTail = {
  readonly last: { readonly seq: number; readonly modRevision: bigint; readonly chunk: LogChunk } | null;
  readonly oldest: readonly Place[];
  /** `oldest` names all chunks. Otherwise it must be read again before a log beyond its bound is written. */
  readonly isWhole: boolean;
};
export const EMPTY_LOG: LogTail = { last: null, oldest: [], isWhole: true };

export type LogAppend = {
  readonly id: string;
  readonly attempt: number;
  readonly lines: readonly LogLine[];
  readonly lost: number;
  readonly lease: bigint;
};
export type LogPlan = {
  readonly compares: readonly Compare[];
  readonly ops: readonly Op[];
  /** The end of the log once this was written at the revision. */
  readonly after: (revision: bigint) => LogTail;
};

/** False: the tail must be read again before more is written, because it does not name what would have to go. */
export const isTailGood = (tail: LogTail): boolean => tail.isWhole || isFarFromBound(tail);

/** True while the next flush makes nothing go. */
export const isFarFromBound = (tail: LogTail): boolean => bytesOfTail(tail) + 6 * LOG_CHUNK_BYTES < JOB_LOG_MAX_BYTES;

export const sizeOfLine = (text: string): number => Buffer.byteLength(text) + LINE_BYTES;

/** Bytes of everything the log ever held. */
export const bytesOfTail = ({ last }: LogTail): number =>
  last === null ? 0 : last.chunk.before + sizeOfLines(last.chunk.lines);

/** The writes that add these lines behind the tail. They hold only while the log ends as the tail says. */
export const planAppend = (tail: LogTail, append: LogAppend): LogPlan => {
  const { id, lease } = append;
  const chunks = chunksOf(tail, append);
  const first = chunks[0];
  const last = chunks.at(-1);
  if (first === undefined || last === undefined) return { compares: [], ops: [], after: () => tail };
  const isGrown = first.seq === tail.last?.seq;
  const places = [
    ...tail.oldest,
    ...chunks.slice(isGrown ? 1 : 0).map(({ seq, chunk }) => ({ seq, before: chunk.before })),
  ];
  const total = last.chunk.before + sizeOfLines(last.chunk.lines);
  const gone = places
    .filter(({ seq, before }) => seq < first.seq && total - before > JOB_LOG_MAX_BYTES)
    .slice(0, LOG_TRIM_MAX);
  const puts = chunks.map(
    ({ seq, chunk }): Op => ({
      kind: 'put',
      key: keys.jobs.logChunk(id, seq),
      value: logChunkCodec.encode(chunk),
      lease,
    }),
  );
  const compares: Compare[] = [
    ...(tail.last === null
      ? []
      : [{ kind: 'mod-revision' as const, key: keys.jobs.logChunk(id, tail.last.seq), equals: tail.last.modRevision }]),
    ...(isGrown ? [] : [{ kind: 'mod-revision' as const, key: keys.jobs.logChunk(id, first.seq), equals: 0n }]),
  ];
  return {
    compares,
    ops: [...puts, ...gone.map(({ seq }): Op => ({ kind: 'delete', key: keys.jobs.logChunk(id, seq) }))],
    after: (modRevision) => ({
      last: { ...last, modRevision },
      oldest: tail.isWhole ? places.filter((place) => !gone.includes(place)) : [],
      isWhole: tail.isWhole,
    }),
  };
};

type Numbered = { readonly seq: number; readonly chunk: LogChunk };

/** The chunks to write, the grown one first. A line is never split; a chunk takes at least one. */
const chunksOf = (tail: LogTail, { attempt, lines, lost }: LogAppend): readonly Numbered[] => {
  if (lines.length === 0) return [];
  const { last } = tail;
  const lostBefore = last?.chunk.lost ?? 0;
  const nextSeq = last === null ? 1 : last.seq + last.chunk.lines.length;
  const isGrowing =
    last !== null && last.chunk.attempt === attempt && sizeOfLines(last.chunk.lines) < GROWS_BELOW_BYTES;
  const open = (seq: number, before: number) => ({ seq, before, size: 0, lines: [] as LogChunk['lines'] });
  let now = isGrowing
    ? { seq: last.seq, before: last.chunk.before, size: sizeOfLines(last.chunk.lines), lines: [...last.chunk.lines] }
    : open(nextSeq, bytesOfTail(tail));
  const all = [now];
  for (const { atMs, stream, text } of lines) {
    const size = sizeOfLine(text);
    if (now.lines.length > 0 && now.size + size > LOG_CHUNK_BYTES) {
      now = open(now.seq + now.lines.length, now.before + now.size);
      all.push(now);
    }
    now.lines.push([atMs, stream, text]);
    now.size += size;
  }
  return all.map(({ seq, before, lines: held }) => ({
    seq,
    chunk: { v: 1, attempt, before, lost: lostBefore + lost, lines: held },
  }));
};

const sizeOfLines = (lines: LogChunk['lines']): number => lines.reduce((sum, [, , text]) => sum + sizeOfLine(text), 0);
