import { JOB_LOG_MAX_BYTES } from '@quorate/core/api/job-log';
import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import {
  EMPTY_LOG,
  isFarFromLimit,
  isTailUsable,
  LOG_CHUNK_BYTES,
  LOG_TRIM_MAX,
  type LogTail,
  logChunkCodec,
  planAppend,
  totalLogBytes,
} from './log-plan';

const ID = 'abc1234010000000000';
const line = (text: string) => ({ atMs: 1, stream: 'out' as const, text });
const append = (tail: LogTail, texts: readonly string[], overrides: { attempt?: number; lost?: number } = {}) =>
  planAppend(tail, { id: ID, attempt: 1, lost: 0, ...overrides, lines: texts.map(line) });
const getPuts = ({ ops }: ReturnType<typeof append>) =>
  ops.flatMap((op) =>
    op.kind === 'put'
      ? [
          {
            key: op.key,
            chunk: logChunkCodec.decode({
              key: op.key,
              value: op.value,
              createRevision: 1n,
              modRevision: 1n,
              lease: 7n,
            }).value,
          },
        ]
      : [],
  );
const getDeletedKeys = ({ ops }: ReturnType<typeof append>) =>
  ops.flatMap((op) => (op.kind === 'delete' ? [op.key] : []));

describe('appending to an empty log', () => {
  it('starts at line 1, in a chunk that must not exist yet', () => {
    const plan = append(EMPTY_LOG, ['one', 'two']);
    expect(getPuts(plan)).toMatchObject([
      { key: keys.jobs.logChunk(ID, 1), chunk: { attempt: 1, before: 0, lost: 0 } },
    ]);
    expect(plan.compares).toEqual([{ kind: 'mod-revision', key: keys.jobs.logChunk(ID, 1), equals: 0n }]);
  });

  it('writes nothing if there are no lines', () => {
    expect(append(EMPTY_LOG, [])).toMatchObject({ compares: [], ops: [] });
  });
});

describe('appending to an existing log', () => {
  it('extends a small last chunk and compares its revision', () => {
    const tail = append(EMPTY_LOG, ['one']).after(5n);
    const plan = append(tail, ['two'], { lost: 3 });
    expect(plan.compares).toEqual([{ kind: 'mod-revision', key: keys.jobs.logChunk(ID, 1), equals: 5n }]);
    expect(getPuts(plan)[0]?.chunk).toMatchObject({
      lost: 3,
      lines: [
        [1, 'out', 'one'],
        [1, 'out', 'two'],
      ],
    });
  });

  it('starts a new chunk for a new attempt and continues the line numbers', () => {
    const tail = append(EMPTY_LOG, ['one', 'two']).after(5n);
    const plan = append(tail, ['three'], { attempt: 2 });
    expect(getPuts(plan)).toMatchObject([
      { key: keys.jobs.logChunk(ID, 3), chunk: { attempt: 2, before: totalLogBytes(tail) } },
    ]);
    expect(plan.compares).toHaveLength(2);
  });

  it('spreads lines over size-limited chunks without splitting or losing any', () => {
    const texts = Array.from({ length: 100 }, (_, n) => `${n} `.padEnd(1_000, 'x'));
    const puts = getPuts(append(EMPTY_LOG, texts));
    expect(puts.length).toBeGreaterThan(5);
    expect(puts.flatMap(({ chunk }) => chunk.lines.map(([, , text]) => text))).toEqual(texts);
    for (const { chunk } of puts) expect(JSON.stringify(chunk.lines).length).toBeLessThan(LOG_CHUNK_BYTES * 1.1);
  });
});

describe('a log that exceeds its size limit', () => {
  const flush = Array.from({ length: 16 }, () => 'x'.repeat(1_000));

  it('drops its oldest chunks, never the new ones, to stay within the limit', () => {
    const storedChunks = new Map<string, number>();
    let tail = EMPTY_LOG;
    for (let revision = 1n; revision < 60n; revision += 1n) {
      const plan = append(tail, flush);
      for (const { key, chunk } of getPuts(plan))
        storedChunks.set(
          key,
          chunk.lines.reduce((sum, [, , text]) => sum + text.length, 0),
        );
      for (const key of getDeletedKeys(plan)) expect(storedChunks.delete(key)).toBe(true);
      const keysOfPlan = plan.ops.map(({ key }) => key);
      expect(new Set(keysOfPlan).size).toBe(keysOfPlan.length);
      tail = plan.after(revision);
    }
    const bytes = [...storedChunks.values()].reduce((sum, size) => sum + size, 0);
    expect(bytes).toBeLessThanOrEqual(JOB_LOG_MAX_BYTES);
    expect(bytes).toBeGreaterThan(JOB_LOG_MAX_BYTES / 2);
    expect([...storedChunks.keys()].sort()).toEqual([...storedChunks.keys()]);
    expect(tail.oldest.map(({ seq }) => keys.jobs.logChunk(ID, seq))).toEqual([...storedChunks.keys()]);
  });

  it('must be read again before each write if not all chunks are known', () => {
    let tail = EMPTY_LOG;
    for (let revision = 1n; revision < 30n; revision += 1n) tail = append(tail, flush).after(revision);
    expect(isFarFromLimit(tail)).toBe(false);
    expect(isTailUsable(tail)).toBe(true);
    const partialTail: LogTail = { ...tail, oldest: tail.oldest.slice(0, LOG_TRIM_MAX), isComplete: false };
    expect(isTailUsable(partialTail)).toBe(false);
    const plan = append(partialTail, [...flush, ...flush, ...flush]);
    expect(getDeletedKeys(plan).length).toBeGreaterThanOrEqual(3);
    expect(plan.after(99n)).toMatchObject({ oldest: [], isComplete: false });
  });
});
