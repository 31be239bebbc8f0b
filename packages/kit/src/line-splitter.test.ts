import { describe, expect, it } from 'vitest';
import { createLineSplitter } from './line-splitter';

const splitChunks = (chunks: readonly Uint8Array[]) => {
  const emitted: string[] = [];
  const splitter = createLineSplitter((text) => emitted.push(text));
  for (const chunk of chunks) splitter.push(chunk);
  const before = [...emitted];
  splitter.end();
  return { before, all: emitted };
};
const bytes = (text: string) => new TextEncoder().encode(text);

describe('createLineSplitter', () => {
  it('produces the same lines for any chunking, even if a multi-byte character is split', () => {
    const output = bytes('one\r\nzwei ä €\n\nlast');
    const expected = ['one', 'zwei ä €', '', 'last'];
    expect(splitChunks([output]).all).toEqual(expected);
    expect(splitChunks([...output].map((byte) => Uint8Array.of(byte))).all).toEqual(expected);
  });

  it('emits each line immediately, and emits an unterminated last line at the end', () => {
    expect(splitChunks([bytes('one\ntwo')])).toEqual({ before: ['one'], all: ['one', 'two'] });
    expect(splitChunks([bytes('one\n')]).all).toEqual(['one']);
    expect(splitChunks([]).all).toEqual([]);
  });

  it('emits a very long line in parts, so that memory use is bounded', () => {
    const { before, all } = splitChunks(Array.from({ length: 10 }, () => bytes('x'.repeat(10_000))));
    expect(before.length).toBeGreaterThan(3);
    expect(all.join('')).toHaveLength(100_000);
  });
});
