import { describe, expect, it } from 'vitest';
import type { ImageFormat } from './image';
import { IMAGE_HEADER_BYTES, validateImageHeader } from './image-header';

type Patch = readonly [at: number, bytes: readonly number[]];
const buildHeader = (...patches: Patch[]): Uint8Array => {
  const head = new Uint8Array(IMAGE_HEADER_BYTES);
  for (const [offset, bytes] of patches) head.set(bytes, offset);
  return head;
};
const BOOT_SIGNATURE = [510, [0x55, 0xaa]] as const;
const ISO_SIGNATURE = [0x8001, [0x43, 0x44, 0x30, 0x30, 0x31]] as const;
const qcow2 = (...patches: Patch[]) => buildHeader([0, [0x51, 0x46, 0x49, 0xfb, 0, 0, 0, 3]], [28, [0x40]], ...patches);
const validate = (head: Uint8Array, declaredFormat: ImageFormat | null = null) =>
  validateImageHeader(head, { name: 'x', sizeBytes: 100_000, declaredFormat });

describe('validateImageHeader', () => {
  it.each([
    ['qcow2', qcow2(), null, { format: 'qcow2', virtualBytes: 2 ** 30 }],
    [
      'an ISO, even if it has a boot sector',
      buildHeader(ISO_SIGNATURE, BOOT_SIGNATURE),
      null,
      { format: 'iso', virtualBytes: null },
    ],
    [
      'a bootable ISO that is declared as raw',
      buildHeader(ISO_SIGNATURE, BOOT_SIGNATURE),
      'raw',
      { format: 'raw', virtualBytes: 100_000 },
    ],
    ['a disk by its boot sector', buildHeader(BOOT_SIGNATURE), null, { format: 'raw', virtualBytes: 100_000 }],
    ['any file that is declared as raw', buildHeader(), 'raw', { format: 'raw', virtualBytes: 100_000 }],
  ] as const)('detects %s', (_, head, declaredFormat, expected) => {
    expect(validate(head, declaredFormat)).toEqual(expected);
  });

  it.each([
    [/is not a qcow2 image/, buildHeader(), null],
    [/is not a qcow2 image/, new Uint8Array(3), 'iso'],
    [/has the format qcow2, but the format raw was specified/, qcow2(), 'raw'],
    [/backing file/, qcow2([15, [200]]), null],
    [/data file/, qcow2([79, [4]]), null],
    [/corrupt/, qcow2([79, [2]]), null],
    [/encrypted/, qcow2([35, [2]]), null],
    [/version 1/, qcow2([7, [1]]), null],
    [/unsupported virtual size of \d+ TiB/, qcow2([24, [0x40]]), null],
  ] as const)('rejects an invalid image with %s', (message, head, declaredFormat) => {
    expect(() => validate(head, declaredFormat)).toThrow(message);
  });
});
