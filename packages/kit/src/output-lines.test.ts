import { describe, expect, it } from 'vitest';
import { createOutputLines } from './output-lines';

const linesOf = (chunks: readonly Uint8Array[]) => {
  const seen: string[] = [];
  const lines = createOutputLines((text) => seen.push(text));
  for (const chunk of chunks) lines.push(chunk);
  const before = [...seen];
  lines.end();
  return { before, all: seen };
};
const bytes = (text: string) => new TextEncoder().encode(text);

describe('the output of a program', () => {
  it('is the same lines whatever pieces it comes in, characters cut in two included', () => {
    const whole = bytes('one\r\nzwei ä €\n\nlast');
    const expected = ['one', 'zwei ä €', '', 'last'];
    expect(linesOf([whole]).all).toEqual(expected);
    expect(linesOf([...whole].map((byte) => Uint8Array.of(byte))).all).toEqual(expected);
  });

  it('is told line by line as it comes, the last one without an end when nothing more comes', () => {
    expect(linesOf([bytes('one\ntwo')])).toEqual({ before: ['one'], all: ['one', 'two'] });
    expect(linesOf([bytes('one\n')]).all).toEqual(['one']);
    expect(linesOf([]).all).toEqual([]);
  });

  it('without any end of line comes in parts, so that memory is bounded', () => {
    const { before, all } = linesOf(Array.from({ length: 10 }, () => bytes('x'.repeat(10_000))));
    expect(before.length).toBeGreaterThan(3);
    expect(all.join('')).toHaveLength(100_000);
  });
});
