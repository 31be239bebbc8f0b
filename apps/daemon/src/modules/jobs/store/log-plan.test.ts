import { JOB_LOG_MAX_BYTES } from '@quorate/core/api/job-log';
import { describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import {
  bytesOfTail,
  EMPTY_LOG,
  isFarFromBound,
  isTailGood,
  LOG_CHUNK_BYTES,
  LOG_TRIM_MAX,
  type LogTail,
  logChunkCodec,
  planAppend,
} from './log-plan';

const ID = 'abc1234010000000000';
const line = (text: string) => ({ atMs: 1, stream: 'out' as const, text });
const append = (tail: LogTail, texts: readonly string[], part: { attempt?: number; lost?: number } = {}) =>
  planAppend(tail, { id: ID, attempt: 1, lost: 0, lease: 7n, ...part, lines: texts.map(line) });
const putsOf = ({ ops }: ReturnType<typeof append>) =>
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
const deletesOf = ({ ops }: ReturnType<typeof append>) => ops.flatMap((op) => (op.kind === 'delete' ? [op.key] : []));

describe('lines behind an empty log', () => {
  it('begin with number 1, in a chunk that must not exist yet', () => {
    const plan = append(EMPTY_LOG, ['one', 'two']);
    expect(putsOf(plan)).toMatchObject([{ key: keys.jobs.logChunk(ID, 1), chunk: { attempt: 1, before: 0, lost: 0 } }]);
    expect(plan.compares).toEqual([{ kind: 'mod-revision', key: keys.jobs.logChunk(ID, 1), equals: 0n }]);
  });

  it('are no write at all when there are none', () => {
    expect(append(EMPTY_LOG, [])).toMatchObject({ compares: [], ops: [] });
  });
});

describe('lines behind others', () => {
  it('go into the last chunk while that is small, which is compared as it was written', () => {
    const tail = append(EMPTY_LOG, ['one']).after(5n);
    const plan = append(tail, ['two'], { lost: 3 });
    expect(plan.compares).toEqual([{ kind: 'mod-revision', key: keys.jobs.logChunk(ID, 1), equals: 5n }]);
    expect(putsOf(plan)[0]?.chunk).toMatchObject({
      lost: 3,
      lines: [
        [1, 'out', 'one'],
        [1, 'out', 'two'],
      ],
    });
  });

  it('open another chunk for another attempt, and go on counting', () => {
    const tail = append(EMPTY_LOG, ['one', 'two']).after(5n);
    const plan = append(tail, ['three'], { attempt: 2 });
    expect(putsOf(plan)).toMatchObject([
      { key: keys.jobs.logChunk(ID, 3), chunk: { attempt: 2, before: bytesOfTail(tail) } },
    ]);
    expect(plan.compares).toHaveLength(2);
  });

  it('are spread over chunks of bounded size, none split and none lost', () => {
    const texts = Array.from({ length: 100 }, (_, n) => `${n} `.padEnd(1_000, 'x'));
    const puts = putsOf(append(EMPTY_LOG, texts));
    expect(puts.length).toBeGreaterThan(5);
    expect(puts.flatMap(({ chunk }) => chunk.lines.map(([, , text]) => text))).toEqual(texts);
    for (const { chunk } of puts) expect(JSON.stringify(chunk.lines).length).toBeLessThan(LOG_CHUNK_BYTES * 1.1);
  });
});

describe('a log beyond its bound', () => {
  const flush = Array.from({ length: 16 }, () => 'x'.repeat(1_000));

  it('loses its oldest chunks, never what is written just now, and stays within it', () => {
    const kept = new Map<string, number>();
    let tail = EMPTY_LOG;
    for (let at = 1n; at < 60n; at += 1n) {
      const plan = append(tail, flush);
      for (const { key, chunk } of putsOf(plan))
        kept.set(
          key,
          chunk.lines.reduce((sum, [, , text]) => sum + text.length, 0),
        );
      for (const key of deletesOf(plan)) expect(kept.delete(key)).toBe(true);
      const keysOfPlan = plan.ops.map(({ key }) => key);
      expect(new Set(keysOfPlan).size).toBe(keysOfPlan.length);
      tail = plan.after(at);
    }
    const bytes = [...kept.values()].reduce((sum, size) => sum + size, 0);
    expect(bytes).toBeLessThanOrEqual(JOB_LOG_MAX_BYTES);
    expect(bytes).toBeGreaterThan(JOB_LOG_MAX_BYTES / 2);
    expect([...kept.keys()].sort()).toEqual([...kept.keys()]);
    expect(tail.oldest.map(({ seq }) => keys.jobs.logChunk(ID, seq))).toEqual([...kept.keys()]);
  });

  it('is read again before each write by whoever does not know all its chunks', () => {
    let tail = EMPTY_LOG;
    for (let at = 1n; at < 30n; at += 1n) tail = append(tail, flush).after(at);
    expect(isFarFromBound(tail)).toBe(false);
    expect(isTailGood(tail)).toBe(true);
    const partly: LogTail = { ...tail, oldest: tail.oldest.slice(0, LOG_TRIM_MAX), isWhole: false };
    expect(isTailGood(partly)).toBe(false);
    const plan = append(partly, [...flush, ...flush, ...flush]);
    expect(deletesOf(plan).length).toBeGreaterThanOrEqual(3);
    expect(plan.after(99n)).toMatchObject({ oldest: [], isWhole: false });
  });
});
