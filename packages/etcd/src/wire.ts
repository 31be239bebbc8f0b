/** A minimal protobuf reader and writer for the high-volume messages. See `txn-wire.ts` and `watch-wire.ts`. */

/** Returns the tag of a varint field: the field number followed by the 3-bit wire type 0. */
export const varintTag = (field: number): number => field << 3;

/** Returns the tag of a length-delimited field: the field number followed by the 3-bit wire type 2. */
export const bytesTag = (field: number): number => (field << 3) | 2;

/** Returns the encoded size of a varint in bytes. The value must be a non-negative safe integer. */
export const varintSize = (value: number): number => {
  let size = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) size += 1;
  return size;
};

/** Returns the encoded size of a length-delimited field, including its tag. The field number must be below 16. */
export const fieldSize = (length: number): number => 1 + varintSize(length) + length;

export type WireWriter = {
  readonly varint: (value: number) => void;
  /** Writes a non-negative 64-bit varint, such as a revision or a lease ID. */
  readonly long: (value: bigint) => void;
  /** Writes a string field. `length` is the string's UTF-8 length in bytes. */
  readonly text: (tag: number, value: string, length: number) => void;
  readonly bytes: (value: Uint8Array) => void;
  readonly done: () => Buffer;
};

/** Creates a writer for a message of at most `size` bytes. */
export const createWireWriter = (size: number): WireWriter => {
  const buffer = Buffer.allocUnsafe(size);
  let offset = 0;
  const varint = (value: number): void => {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) buffer[offset++] = (rest % 0x80) | 0x80;
    buffer[offset++] = rest;
  };
  return {
    varint,
    long: (value) => {
      if (value <= MAX_SAFE) return varint(Number(value));
      let rest = value;
      for (; rest >= 0x80n; rest >>= 7n) buffer[offset++] = Number(rest & 0x7fn) | 0x80;
      buffer[offset++] = Number(rest);
    },
    text: (tag, value, length) => {
      varint(tag);
      varint(length);
      buffer.write(value, offset, length, 'utf8');
      offset += length;
    },
    bytes: (value) => {
      buffer.set(value, offset);
      offset += value.length;
    },
    done: () => buffer.subarray(0, offset),
  };
};

const MAX_SAFE = BigInt(Number.MAX_SAFE_INTEGER);

/** Returns the encoded size of a non-negative 64-bit varint in bytes. */
export const longSize = (value: bigint): number => {
  if (value <= MAX_SAFE) return varintSize(Number(value));
  let size = 1;
  for (let rest = value; rest >= 0x80n; rest >>= 7n) size += 1;
  return size;
};

/**
 * A cursor over the fields of a message. `long`, `bool` and `bytes` read the current field, and `bytes` returns a view.
 */
export type WireReader = {
  /** Advances to the next field and returns its number, or 0 at the end. An unread value is skipped. */
  readonly next: () => number;
  readonly long: () => bigint;
  readonly bool: () => boolean;
  readonly bytes: () => Uint8Array;
};

const WIRE = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

/** Creates a reader for one message. Its methods throw RangeError if the message is malformed. */
export const createWireReader = (buffer: Uint8Array): WireReader => new BufferReader(buffer);

/**
 * This is a class because a watch creates several readers per event, and per-instance closures would dominate garbage
 * collection.
 */
class BufferReader implements WireReader {
  readonly #buffer: Uint8Array;
  #at = 0;
  /** The wire type of the current field, or -1 after its value has been read. */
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
    for (let index = from; index < this.#at; index += 1)
      exact |= BigInt((this.#buffer[index] ?? 0) & 0x7f) << BigInt(7 * (index - from));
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
