/** Protocol buffers by hand, for the two messages that pass by the ten thousand: transactions out, changes in. See `txn-wire.ts` and `watch-wire.ts`. */

/** Returns the tag of a varint field: the field number followed by the 3-bit wire type 0. */
export const varintTag = (field: number): number => field << 3;

/** Returns the tag of a length-delimited field: the field number followed by the 3-bit wire type 2. */
export const bytesTag = (field: number): number => (field << 3) | 2;

/** Bytes that a number takes as a varint. Only for numbers that are not negative and safe. */
export const varintSize = (value: number): number => {
  let size = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) size += 1;
  return size;
};

/** Bytes of a field that holds `length` bytes, its tag (below 16) among them. */
export const fieldSize = (length: number): number => 1 + varintSize(length) + length;

export type WireWriter = {
  readonly varint: (value: number) => void;
  /** Revisions and leases; etcd never has negative ones. */
  readonly long: (value: bigint) => void;
  /** A field of text; `length` is its number of bytes. */
  readonly text: (tag: number, value: string, length: number) => void;
  readonly bytes: (value: Uint8Array) => void;
  readonly done: () => Buffer;
};

/** Writes into a buffer of at most `size` bytes. */
export const createWireWriter = (size: number): WireWriter => {
  const buffer = Buffer.allocUnsafe(size);
  let at = 0;
  const varint = (value: number): void => {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) buffer[at++] = (rest % 0x80) | 0x80;
    buffer[at++] = rest;
  };
  return {
    varint,
    long: (value) => {
      if (value <= MAX_SAFE) return varint(Number(value));
      let rest = value;
      for (; rest >= 0x80n; rest >>= 7n) buffer[at++] = Number(rest & 0x7fn) | 0x80;
      buffer[at++] = Number(rest);
    },
    text: (tag, value, length) => {
      varint(tag);
      varint(length);
      buffer.write(value, at, length, 'utf8');
      at += length;
    },
    bytes: (value) => {
      buffer.set(value, at);
      at += value.length;
    },
    done: () => buffer.subarray(0, at),
  };
};

const MAX_SAFE = BigInt(Number.MAX_SAFE_INTEGER);

/** Bytes of a varint of any size that etcd uses. */
export const longSize = (value: bigint): number => {
  if (value <= MAX_SAFE) return varintSize(Number(value));
  let size = 1;
  for (let rest = value; rest >= 0x80n; rest >>= 7n) size += 1;
  return size;
};

/** One field of a message: a number, or a view of its bytes. */
export type WireReader = {
  /** Moves to the next field; its number, or 0 at the end. Fields that nobody reads are skipped. */
  readonly next: () => number;
  readonly long: () => bigint;
  readonly bool: () => boolean;
  readonly bytes: () => Uint8Array;
};

const WIRE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

/** Reads the fields of one message. Throws RangeError for bytes that are none. */
export const createWireReader = (buffer: Uint8Array): WireReader => new BufferReader(buffer);

/** A class: a watch makes several for each change, and functions of their own for each would be most of what there is to collect. */
class BufferReader implements WireReader {
  readonly #buffer: Uint8Array;
  #at = 0;
  /** Wire type of the present field; -1: its value was read. */
  #type = -1;

  constructor(buffer: Uint8Array) {
    this.#buffer = buffer;
  }

  next(): number {
    this.#skip();
    if (this.#at >= this.#buffer.length) return 0;
    const tag = this.#small();
    this.#type = tag & 7;
    return tag >> 3;
  }

  long(): bigint {
    this.#type = -1;
    const from = this.#at;
    const value = this.#small();
    if (value <= Number.MAX_SAFE_INTEGER) return BigInt(value);
    let exact = 0n;
    for (let read = from; read < this.#at; read += 1)
      exact |= BigInt((this.#buffer[read] ?? 0) & 0x7f) << BigInt(7 * (read - from));
    return exact;
  }

  bool(): boolean {
    return this.long() !== 0n;
  }

  bytes(): Uint8Array {
    this.#type = -1;
    const length = this.#small();
    if (this.#at + length > this.#buffer.length)
      throw new RangeError('the protobuf message is truncated inside a field');
    this.#at += length;
    return this.#buffer.subarray(this.#at - length, this.#at);
  }

  #small(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 0x80) {
      const byte = this.#buffer[this.#at++];
      if (byte === undefined) throw new RangeError('the protobuf message is truncated inside a varint');
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  }

  #skip(): void {
    if (this.#type === WIRE.varint) this.#small();
    else if (this.#type === WIRE.bytes) this.bytes();
    else if (this.#type === WIRE.fixed64) this.#at += 8;
    else if (this.#type === WIRE.fixed32) this.#at += 4;
    else if (this.#type !== -1)
      throw new RangeError(`the protobuf message has a field with the unknown wire type ${this.#type}`);
  }
}
