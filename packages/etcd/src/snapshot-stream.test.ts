import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createSnapshotResponseParser } from './snapshot-stream';

const varint = (value: number): number[] =>
  value < 0x80 ? [value] : [(value % 0x80) | 0x80, ...varint(Math.floor(value / 0x80))];
const field = (number: number, content: Uint8Array): Buffer =>
  Buffer.concat([Buffer.from([(number << 3) | 2, ...varint(content.length)]), content]);

/** Encodes a SnapshotResponse as etcd does: header, remaining bytes, blob and, since etcd 3.6, the version. */
const message = ({ blob, remaining, version }: { blob: Uint8Array; remaining: number; version: string }): Buffer => {
  const body = Buffer.concat([
    field(1, Buffer.from([8, 1, 16, 2])),
    Buffer.from(remaining === 0 ? [] : [2 << 3, ...varint(remaining)]),
    blob.length === 0 ? Buffer.alloc(0) : field(3, blob),
    version === '' ? Buffer.alloc(0) : field(4, Buffer.from(version)),
  ]);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(body.length, 1);
  return Buffer.concat([prefix, body]);
};

const messages = fc.array(
  fc.record({
    blob: fc.uint8Array({ maxLength: 700 }),
    remaining: fc.integer({ min: 0, max: 2 ** 48 }),
    version: fc.constantFrom('', '3.6.0'),
  }),
);

describe('createSnapshotResponseParser', () => {
  it('extracts all blobs in order, however the stream is split', async () => {
    await fc.assert(
      fc.property(messages, fc.array(fc.integer({ min: 1, max: 900 }), { minLength: 1 }), (sent, chunkSizes) => {
        const stream = Buffer.concat(sent.map(message));
        const parser = createSnapshotResponseParser();
        const blobs: Buffer[] = [];
        for (let offset = 0, index = 0; offset < stream.length; index += 1) {
          const size = chunkSizes[index % chunkSizes.length] ?? 1;
          blobs.push(...parser.read(stream.subarray(offset, offset + size)));
          offset += size;
        }
        expect(Buffer.concat(blobs)).toEqual(Buffer.concat(sent.map(({ blob }) => blob)));
        expect(parser.remaining()).toBe(sent.at(-1)?.remaining ?? null);
      }),
    );
  });
});
