/** Reads and writes the protobuf messages of etcd's API. The field numbers are those of `packages/etcd/proto`. */
import { createWireReader } from '@quorate/etcd/wire';
import type { Compare, Operation, RangeRequest, RangeResult, Txn, Version } from './store';

type Value = number | bigint | boolean | string | Uint8Array;
/** The values of a message by field number. A list is a repeated field. Strings are Latin-1. */
export type Fields = Readonly<Record<number, Value | readonly Value[] | undefined>>;

const pushVarint = (bytes: number[], value: number | bigint): void => {
  if (typeof value === 'number' && value >= 0 && value < 2 ** 31) {
    let rest = value;
    for (; rest >= 0x80; rest >>= 7) bytes.push((rest & 0x7f) | 0x80);
    bytes.push(rest);
    return;
  }
  let rest = BigInt.asUintN(64, BigInt(value));
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  bytes.push(Number(rest));
};

export const encode = (fields: Fields): Buffer => {
  const parts: Uint8Array[] = [];
  let head: number[] = [];
  const add = (field: number, value: Value): void => {
    const content = typeof value === 'string' ? Buffer.from(value, 'latin1') : value;
    pushVarint(head, (field << 3) | (typeof content === 'object' ? 2 : 0));
    if (typeof content !== 'object') pushVarint(head, typeof content === 'boolean' ? Number(content) : content);
    else {
      pushVarint(head, content.length);
      parts.push(Buffer.from(head), content);
      head = [];
    }
  };
  for (const field in fields) {
    const value = fields[field];
    if (Array.isArray(value)) for (const item of value) add(Number(field), item);
    else if (value) add(Number(field), value as Value);
  }
  return Buffer.concat([...parts, Buffer.from(head)]);
};

/** The fields of a received message. A missing field has its default value. */
export class Message {
  readonly #values = new Map<number, (bigint | Uint8Array)[]>();

  /** `bytesFields` lists the fields that are not numbers. */
  constructor(bytes: Uint8Array, bytesFields: readonly number[] = []) {
    const reader = createWireReader(bytes);
    for (let field = reader.next(); field !== 0; field = reader.next()) {
      const values = this.#values.get(field) ?? [];
      values.push(bytesFields.includes(field) ? reader.bytes() : reader.long());
      this.#values.set(field, values);
    }
  }

  long(field: number): bigint {
    return (this.#values.get(field)?.[0] as bigint | undefined) ?? 0n;
  }

  number(field: number): number {
    return Number(this.long(field));
  }

  list(field: number): readonly Uint8Array[] {
    return (this.#values.get(field) as Uint8Array[] | undefined) ?? [];
  }

  text(field: number): string {
    return Buffer.from(this.list(field)[0] ?? []).toString('latin1');
  }
}

export const decodeRange = (bytes: Uint8Array): RangeRequest => {
  const message = new Message(bytes, [1, 2]);
  return {
    key: message.text(1),
    end: message.text(2),
    limit: message.number(3),
    revision: message.number(4),
    isDescending: message.number(5) === 2,
    isSerializable: message.number(7) === 1,
    isKeysOnly: message.number(8) === 1,
    minModRevision: message.number(10),
  };
};

const decodeCompare = (bytes: Uint8Array): Compare => {
  const message = new Message(bytes, [3, 64]);
  const isCreate = message.number(2) === 1;
  return {
    key: message.text(3),
    end: message.text(64),
    field: isCreate ? 'createRevision' : 'modRevision',
    isLess: message.number(1) === 2,
    revision: message.number(isCreate ? 5 : 6),
  };
};

const decodeOperation = (bytes: Uint8Array): Operation => {
  const message = new Message(bytes, [1, 2, 3]);
  const [range] = message.list(1);
  if (range !== undefined) return { kind: 'range', range: decodeRange(range) };
  const [deletion] = message.list(3);
  if (deletion !== undefined) return { kind: 'delete', range: decodeRange(deletion) };
  const put = new Message(message.list(2)[0] ?? new Uint8Array(), [1, 2]);
  return { kind: 'put', key: put.text(1), value: new Uint8Array(put.list(2)[0] ?? []), lease: put.long(3) };
};

export const decodeTxn = (bytes: Uint8Array): Txn => {
  const message = new Message(bytes, [1, 2, 3]);
  return {
    compares: message.list(1).map(decodeCompare),
    success: message.list(2).map(decodeOperation),
    failure: message.list(3).map(decodeOperation),
  };
};

const encodedVersions = new WeakMap<Version, Buffer>();

export const encodeVersion = (version: Version): Buffer => {
  const { key, createRevision, modRevision, value, lease } = version;
  const bytes =
    encodedVersions.get(version) ?? encode({ 1: key, 2: createRevision, 3: modRevision, 5: value, 6: lease });
  encodedVersions.set(version, bytes);
  return bytes;
};

export const toRangeFields = ({ versions, more, count }: RangeResult): Fields => ({
  2: versions.map(encodeVersion),
  3: more,
  4: count,
});
