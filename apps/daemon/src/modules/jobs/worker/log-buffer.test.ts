import { JOB_LOG_LINE_MAX_BYTES } from '@quorate/core/api/job-log';
import { describe, expect, it } from 'vitest';
import { createPendingLines, createTokenBucket, PENDING_MAX_BYTES, truncateUtf8 } from './log-buffer';

const out = (text: string) => ({ atMs: 1, stream: 'out' as const, text });
const ALL = 10_000_000;

describe('createPendingLines', () => {
  it('returns lines in order up to the byte limit, and at least one line', () => {
    const pending = createPendingLines();
    for (const text of ['aaaa', 'bbbb', 'cccc']) pending.push(out(text));
    expect(pending.take(1, 2).lines.map(({ text }) => text)).toEqual(['aaaa']);
    expect(pending.take(ALL, 2).lines.map(({ text }) => text)).toEqual(['bbbb', 'cccc']);
    expect(pending.take(ALL, 2)).toEqual({ lines: [], lost: 0, bytes: 0 });
    expect(pending.bytes()).toBe(0);
  });

  it('splits text into lines and truncates long lines', () => {
    const pending = createPendingLines();
    pending.push(out(`one\r\ntwo\n${'x'.repeat(JOB_LOG_LINE_MAX_BYTES + 1)}`));
    expect(pending.take(ALL, 2).lines.map(({ text }) => text.length)).toEqual([3, 3, JOB_LOG_LINE_MAX_BYTES]);
  });

  it('keeps the newest lines during a flood and adds a note with the number dropped', () => {
    const pending = createPendingLines();
    for (let n = 0; n < 100_000; n += 1) pending.push(out(`line ${n}`));
    expect(pending.bytes()).toBeLessThanOrEqual(PENDING_MAX_BYTES);
    const { lines, lost } = pending.take(ALL, 9);
    expect(lost + lines.length - 1).toBe(100_000);
    expect(lines[0]).toEqual({
      atMs: 9,
      stream: 'note',
      text: `dropped ${lost} log lines because the job produced output faster than it could be stored`,
    });
    expect(lines.at(-1)?.text).toBe('line 99999');
    expect(pending.take(ALL, 9).lost).toBe(0);
  });

  it('reports lines that could not be written in the next batch', () => {
    const pending = createPendingLines();
    pending.lose(4);
    expect(pending.take(ALL, 1).lines).toMatchObject([{ text: expect.stringContaining('dropped 4 log lines') }]);
  });
});

describe('truncateUtf8', () => {
  it('never splits a character', () => {
    expect(truncateUtf8('aäb', 2)).toBe('a');
    expect(truncateUtf8('aäb', 3)).toBe('aä');
    expect(truncateUtf8('€€', 5)).toBe('€');
    expect(truncateUtf8('😀', 3)).toBe('');
    expect(truncateUtf8('abc', 3)).toBe('abc');
  });
});

describe('createTokenBucket', () => {
  it('is emptied by a burst and refills over time', () => {
    let now = 0;
    const bucket = createTokenBucket({ bytesPerSecond: 1_000, burstBytes: 500 }, () => now);
    expect(bucket.has()).toBe(true);
    bucket.spend(700);
    expect(bucket.has()).toBe(false);
    now = 250;
    expect(bucket.has()).toBe(true);
    now = 10_000;
    bucket.has();
    bucket.spend(500);
    expect(bucket.has()).toBe(false);
  });
});
