import { describe, expect, it } from 'vitest';
import type { ImageFormat } from '../api/images';
import { HEAD_BYTES, judgeImage } from './image-header';

type Part = readonly [at: number, bytes: readonly number[]];
const headWith = (...parts: Part[]): Uint8Array => {
  const head = new Uint8Array(HEAD_BYTES);
  for (const [at, bytes] of parts) head.set(bytes, at);
  return head;
};
const BOOTS = [510, [0x55, 0xaa]] as const;
const ISO = [0x8001, [0x43, 0x44, 0x30, 0x30, 0x31]] as const;
const qcow2 = (...more: Part[]) => headWith([0, [0x51, 0x46, 0x49, 0xfb, 0, 0, 0, 3]], [28, [0x40]], ...more);
const judged = (head: Uint8Array, stated: ImageFormat | null = null) =>
  judgeImage(head, { name: 'x', sizeBytes: 100_000, stated });

describe('an image', () => {
  it.each([
    ['qcow2', qcow2(), null, { format: 'qcow2', virtualBytes: 2 ** 30 }],
    ['an ISO, also one that boots as a disk', headWith(ISO, BOOTS), null, { format: 'iso', virtualBytes: null }],
    ['such an ISO that is stated to be a disk', headWith(ISO, BOOTS), 'raw', { format: 'raw', virtualBytes: 100_000 }],
    ['a disk by its boot sector', headWith(BOOTS), null, { format: 'raw', virtualBytes: 100_000 }],
    ['anything that is stated to be raw', headWith(), 'raw', { format: 'raw', virtualBytes: 100_000 }],
  ] as const)('is known as %s', (_, head, stated, expected) => {
    expect(judged(head, stated)).toEqual(expected);
  });

  it.each([
    [/is not a qcow2 image/, headWith(), null],
    [/is not a qcow2 image/, new Uint8Array(3), 'iso'],
    [/has the format qcow2, but the format raw was specified/, qcow2(), 'raw'],
    [/backing file/, qcow2([15, [200]]), null],
    [/data file/, qcow2([79, [4]]), null],
    [/corrupt/, qcow2([79, [2]]), null],
    [/encrypted/, qcow2([35, [2]]), null],
    [/version 1/, qcow2([7, [1]]), null],
    [/unsupported virtual size of \d+ TiB/, qcow2([24, [0x40]]), null],
  ] as const)('is refused: %s', (why, head, stated) => {
    expect(() => judged(head, stated)).toThrow(why);
  });
});
