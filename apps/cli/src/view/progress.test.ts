import { describe, expect, it } from 'vitest';
import { createProgressDisplay } from './progress';

const show = (canRedraw: boolean): string[] => {
  const writes: string[] = [];
  const display = createProgressDisplay({ canRedraw, columns: 41, err: (text) => void writes.push(text) });
  for (const percent of [null, 50, 55]) display.update({ message: 'downloading', percent });
  display.end();
  return writes;
};

describe('createProgressDisplay', () => {
  it('redraws one bar that fits the terminal, and erases it at the end', () => {
    expect(show(true)).toEqual([
      'downloading\n',
      '\r\u001b[K[############------------]  50% download',
      '\r\u001b[K[#############-----------]  55% download',
      '\r\u001b[K',
    ]);
  });

  it('prints plain lines in steps of 10% without a terminal', () => {
    expect(show(false)).toEqual(['downloading\n', 'downloading (50%)\n']);
  });
});
