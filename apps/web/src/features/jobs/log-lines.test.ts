import { describe, expect, it } from 'vitest';
import { emptyLog, LINES_KEPT, logText, withLines } from './log-lines';

const line = (seq: number) => ({
  seq,
  at: '2026-11-21T12:00:00.000Z',
  attempt: 1,
  stream: 'out' as const,
  text: `line ${seq}`,
});
const message = (from: number, to: number, isOver = false) => ({
  lines: Array.from({ length: to - from + 1 }, (_, index) => line(from + index)),
  dropped: 0,
  isOver,
});

describe('withLines', () => {
  it('adds what is new, each line once', () => {
    const view = withLines(withLines(emptyLog, message(1, 3)), message(2, 4));
    expect(view.lines.map(({ seq }) => seq)).toEqual([1, 2, 3, 4]);
    expect(logText(view.lines)).toBe('line 1\nline 2\nline 3\nline 4');
  });

  it('keeps the same lines when a message brings none, so that nothing is drawn anew', () => {
    const view = withLines(emptyLog, message(1, 2));
    expect(withLines(view, { lines: [], dropped: 0, isOver: true }).lines).toBe(view.lines);
  });

  it('keeps the newest, and says how many are missing', () => {
    const view = withLines(withLines(emptyLog, message(1, LINES_KEPT)), message(LINES_KEPT + 1, LINES_KEPT + 5));
    expect(view.lines).toHaveLength(LINES_KEPT);
    expect(view.lines[0]?.seq).toBe(6);
    expect(view.dropped).toBe(5);
  });

  it('knows that the job is over, and that it is not after a retry', () => {
    const over = withLines(emptyLog, message(1, 1, true));
    expect(over.isOver).toBe(true);
    expect(withLines(over, message(2, 2)).isOver).toBe(false);
  });
});
