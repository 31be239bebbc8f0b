import { JOB_LOG_LINE_MAX_BYTES } from '@quorate/core/api/job-log';
import { describe, expect, it } from 'vitest';
import { createAllowance, createPendingLines, cutBytes, PENDING_MAX_BYTES } from './report-pending';

const out = (text: string) => ({ atMs: 1, stream: 'out' as const, text });
const ALL = 10_000_000;

describe('pending lines', () => {
  it('come out in order, up to so many bytes, one at least', () => {
    const pending = createPendingLines();
    for (const text of ['aaaa', 'bbbb', 'cccc']) pending.push(out(text));
    expect(pending.take(1, 2).lines.map(({ text }) => text)).toEqual(['aaaa']);
    expect(pending.take(ALL, 2).lines.map(({ text }) => text)).toEqual(['bbbb', 'cccc']);
    expect(pending.take(ALL, 2)).toEqual({ lines: [], lost: 0, bytes: 0 });
    expect(pending.bytes()).toBe(0);
  });

  it('are one for each line of a text, cut to their bound', () => {
    const pending = createPendingLines();
    pending.push(out(`one\r\ntwo\n${'x'.repeat(JOB_LOG_LINE_MAX_BYTES + 1)}`));
    expect(pending.take(ALL, 2).lines.map(({ text }) => text.length)).toEqual([3, 3, JOB_LOG_LINE_MAX_BYTES]);
  });

  it('are bounded in memory in a flood: the newest stay, and a note says how many went', () => {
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

  it('that could not be written are said with the next ones', () => {
    const pending = createPendingLines();
    pending.lose(4);
    expect(pending.take(ALL, 1).lines).toMatchObject([{ text: expect.stringContaining('dropped 4 log lines') }]);
  });
});

describe('a text that is cut', () => {
  it('never ends within a character', () => {
    expect(cutBytes('aäb', 2)).toBe('a');
    expect(cutBytes('aäb', 3)).toBe('aä');
    expect(cutBytes('€€', 5)).toBe('€');
    expect(cutBytes('😀', 3)).toBe('');
    expect(cutBytes('abc', 3)).toBe('abc');
  });
});

describe('an allowance', () => {
  it('is used up by a burst and comes back with time', () => {
    let now = 0;
    const allowance = createAllowance({ bytesPerSecond: 1_000, burstBytes: 500 }, () => now);
    expect(allowance.has()).toBe(true);
    allowance.spend(700);
    expect(allowance.has()).toBe(false);
    now = 250;
    expect(allowance.has()).toBe(true);
    now = 10_000;
    allowance.has();
    allowance.spend(500);
    expect(allowance.has()).toBe(false);
  });
});
