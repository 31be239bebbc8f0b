import { describe, expect, it } from 'vitest';
import { appendLogMessage, emptyLog, formatLogText, MAX_LOG_LINES } from './log-lines';

const line = (seq: number) => ({
  seq,
  at: '2026-11-21T12:00:00.000Z',
  attempt: 1,
  stream: 'out' as const,
  text: `line ${seq}`,
});
const message = (from: number, to: number, isFinished = false) => ({
  lines: Array.from({ length: to - from + 1 }, (_, index) => line(from + index)),
  dropped: 0,
  isFinished,
});

describe('appendLogMessage', () => {
  it('appends new lines and skips duplicates', () => {
    const view = appendLogMessage(appendLogMessage(emptyLog, message(1, 3)), message(2, 4));
    expect(view.lines.map(({ seq }) => seq)).toEqual([1, 2, 3, 4]);
    expect(formatLogText(view.lines)).toBe('line 1\nline 2\nline 3\nline 4');
  });

  it('keeps the same array if a message has no lines, to avoid a re-render', () => {
    const view = appendLogMessage(emptyLog, message(1, 2));
    expect(appendLogMessage(view, { lines: [], dropped: 0, isFinished: true }).lines).toBe(view.lines);
  });

  it('keeps the newest lines and counts the dropped lines', () => {
    const view = appendLogMessage(
      appendLogMessage(emptyLog, message(1, MAX_LOG_LINES)),
      message(MAX_LOG_LINES + 1, MAX_LOG_LINES + 5),
    );
    expect(view.lines).toHaveLength(MAX_LOG_LINES);
    expect(view.lines[0]?.seq).toBe(6);
    expect(view.dropped).toBe(5);
  });

  it('marks the log as finished, and as unfinished again after a retry', () => {
    const finished = appendLogMessage(emptyLog, message(1, 1, true));
    expect(finished.isFinished).toBe(true);
    expect(appendLogMessage(finished, message(2, 2)).isFinished).toBe(false);
  });
});
