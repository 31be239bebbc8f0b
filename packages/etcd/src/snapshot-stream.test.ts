import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { createPartsReader } from './snapshot-stream';

const varint = (value: number): number[] =>
  value < 0x80 ? [value] : [(value % 0x80) | 0x80, ...varint(Math.floor(value / 0x80))];
const field = (number: number, content: Uint8Array): Buffer =>
  Buffer.concat([Buffer.from([(number << 3) | 2, ...varint(content.length)]), content]);

/** A SnapshotResponse as etcd sends it: a header, what remains, the part, and in etcd 3.6 a version behind it. */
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

describe('the parts of a snapshot in a call', () => {
  it('are whole and in order, however the call is cut into pieces', () => {
    fc.assert(
      fc.property(messages, fc.array(fc.integer({ min: 1, max: 900 }), { minLength: 1 }), (sent, cuts) => {
        const all = Buffer.concat(sent.map(message));
        const reader = createPartsReader();
        const read: Buffer[] = [];
        for (let at = 0, turn = 0; at < all.length; turn += 1) {
          const size = cuts[turn % cuts.length] ?? 1;
          read.push(...reader.read(all.subarray(at, at + size)));
          at += size;
        }
        expect(Buffer.concat(read)).toEqual(Buffer.concat(sent.map(({ blob }) => blob)));
        expect(reader.remaining()).toBe(sent.at(-1)?.remaining ?? null);
      }),
    );
  });
});
