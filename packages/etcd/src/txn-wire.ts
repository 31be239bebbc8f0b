/**
 * Handwritten protobuf encoding of transactions, and decoding of transaction and range responses. The field numbers are
 * those of `proto/rpc.proto`. This code is much faster than the generated code, which matters because most transactions
 * have about 100 operations and a snapshot comparison can read a million records.
 */
import type { Compare, KeyValue, Op, RangeResult, TxnResult } from './api';
import { keyText, prefixRange } from './key-range';
import { bytesTag, createWireReader, createWireWriter, fieldSize, longSize, varintTag, type WireWriter } from './wire';

export type Txn = {
  readonly compares: readonly Compare[];
  readonly then: readonly Op[];
  readonly otherwise: readonly Op[];
};

const TXN_TAGS = { compare: bytesTag(1), then: bytesTag(2), otherwise: bytesTag(3) } as const;
const OP_TAGS = { range: bytesTag(1), put: bytesTag(2), deleteRange: bytesTag(3) } as const;
const COMPARE = {
  'create-revision': { target: 1, value: varintTag(5) },
  'mod-revision': { target: 2, value: varintTag(6) },
} as const;
const LESS = 2;

/** An upper bound on the bytes for the tags, lengths and numbers of one compare or operation. */
const MAX_OVERHEAD_BYTES = 64;

/** Encodes a TxnRequest. */
export const encodeTxn = ({ compares, then, otherwise }: Txn): Buffer => {
  const writer = createWireWriter(
    compares.reduce((sum, compare) => sum + maxCompareSize(compare), 0) +
      then.reduce((sum, op) => sum + maxOpSize(op), 0) +
      otherwise.reduce((sum, op) => sum + maxOpSize(op), 0),
  );
  for (const compare of compares) {
    if (compare.kind === 'none-created-after') writeNoneCreatedAfter(writer, compare);
    else writeCompare(writer, compare);
  }
  for (const op of then) writeOp(writer, TXN_TAGS.then, op);
  for (const op of otherwise) writeOp(writer, TXN_TAGS.otherwise, op);
  return writer.done();
};

const maxCompareSize = (compare: Compare): number =>
  MAX_OVERHEAD_BYTES + ('prefix' in compare ? 2 * Buffer.byteLength(compare.prefix) : Buffer.byteLength(compare.key));

const maxOpSize = (op: Op): number =>
  MAX_OVERHEAD_BYTES +
  Buffer.byteLength(op.key) +
  (op.kind === 'put' ? op.value.length : Buffer.byteLength(op.through ?? ''));

const writeCompare = (
  writer: WireWriter,
  { kind, key, equals }: Exclude<Compare, { kind: 'none-created-after' }>,
): void => {
  const { target, value } = COMPARE[kind];
  const length = Buffer.byteLength(key);
  writer.varint(TXN_TAGS.compare);
  writer.varint(2 + fieldSize(length) + 1 + longSize(equals));
  writer.varint(varintTag(2));
  writer.varint(target);
  writer.text(bytesTag(3), key, length);
  writer.varint(value);
  writer.long(equals);
};

/** Encodes the condition that every key under the prefix has a create revision below `revision + 1`. */
const writeNoneCreatedAfter = (
  writer: WireWriter,
  { prefix, revision }: Extract<Compare, { kind: 'none-created-after' }>,
): void => {
  const { key, rangeEnd } = prefixRange(prefix);
  const { target, value } = COMPARE['create-revision'];
  const next = revision + 1n;
  writer.varint(TXN_TAGS.compare);
  // The tag of `range_end` (field 64) takes two bytes.
  writer.varint(4 + fieldSize(key.length) + 1 + longSize(next) + 1 + fieldSize(rangeEnd.length));
  writer.varint(varintTag(1));
  writer.varint(LESS);
  writer.varint(varintTag(2));
  writer.varint(target);
  writer.varint(bytesTag(3));
  writer.varint(key.length);
  writer.bytes(key);
  writer.varint(value);
  writer.long(next);
  writer.varint(bytesTag(64));
  writer.varint(rangeEnd.length);
  writer.bytes(rangeEnd);
};

const writeOp = (writer: WireWriter, branch: number, op: Op): void => {
  if (op.kind === 'put') writePut(writer, branch, op);
  else writeRange(writer, branch, op);
};

const writePut = (
  writer: WireWriter,
  branch: number,
  { key, value, lease = 0n }: Extract<Op, { kind: 'put' }>,
): void => {
  const length = Buffer.byteLength(key);
  const inner = fieldSize(length) + fieldSize(value.length) + (lease === 0n ? 0 : 1 + longSize(lease));
  writer.varint(branch);
  writer.varint(fieldSize(inner));
  writer.varint(OP_TAGS.put);
  writer.varint(inner);
  writer.text(bytesTag(1), key, length);
  writer.varint(bytesTag(2));
  writer.varint(value.length);
  writer.bytes(value);
  if (lease === 0n) return;
  writer.varint(varintTag(3));
  writer.long(lease);
};

/** Encodes a get or delete. `through` is inclusive, so the exclusive range end is `through` plus a zero byte. */
const writeRange = (
  writer: WireWriter,
  branch: number,
  { kind, key, through }: Extract<Op, { kind: 'get' | 'delete' }>,
): void => {
  const length = Buffer.byteLength(key);
  const endLength = through === undefined ? 0 : Buffer.byteLength(through) + 1;
  const inner =
    fieldSize(length) +
    (through === undefined ? 0 : fieldSize(endLength)) +
    (kind === 'get' && through !== undefined ? 2 : 0);
  writer.varint(branch);
  writer.varint(fieldSize(inner));
  writer.varint(kind === 'get' ? OP_TAGS.range : OP_TAGS.deleteRange);
  writer.varint(inner);
  writer.text(bytesTag(1), key, length);
  if (through === undefined) return;
  writer.text(bytesTag(2), `${through}\0`, endLength);
  if (kind === 'delete') return;
  // Set the limit to 1, because a get returns only the first key.
  writer.varint(varintTag(3));
  writer.varint(1);
};

/** Decodes the TxnResponse for `txn`. Responses are in the order of the operations, and only those of gets are used. */
export const decodeTxnResult = (bytes: Uint8Array, txn: Pick<Txn, 'then' | 'otherwise'>): TxnResult => {
  const reader = createWireReader(bytes);
  const responses: Uint8Array[] = [];
  let revision = 0n;
  let succeeded = false;
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) revision = decodeRevision(reader.bytes());
    else if (field === 2) succeeded = reader.bool();
    else if (field === 3) responses.push(reader.bytes());
  }
  const gets = (succeeded ? txn.then : txn.otherwise).flatMap((op, index) =>
    op.kind === 'get' ? [decodeFirstKeyValue(responses[index])] : [],
  );
  return { succeeded, revision, gets };
};

/** Decodes a RangeResponse. */
export const decodeRangeResult = (bytes: Uint8Array): RangeResult => {
  const reader = createWireReader(bytes);
  const kvs: KeyValue[] = [];
  let revision = 0n;
  let raftTerm = 0n;
  let count = 0n;
  let more = false;
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) [revision, raftTerm] = decodeHeader(reader.bytes());
    else if (field === 2) kvs.push(decodeKeyValue(reader.bytes()));
    else if (field === 3) more = reader.bool();
    else if (field === 4) count = reader.long();
  }
  return { kvs, more, count, revision, raftTerm };
};

/** Decodes the revision from a ResponseHeader. */
export const decodeRevision = (bytes: Uint8Array): bigint => decodeHeader(bytes)[0];

const decodeHeader = (bytes: Uint8Array): [revision: bigint, raftTerm: bigint] => {
  const reader = createWireReader(bytes);
  let revision = 0n;
  let raftTerm = 0n;
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 3) revision = reader.long();
    else if (field === 4) raftTerm = reader.long();
  }
  return [revision, raftTerm];
};

/** Decodes the first key of the RangeResponse in a ResponseOp, or returns null if there is none. */
const decodeFirstKeyValue = (response: Uint8Array | undefined): KeyValue | null => {
  const op = createWireReader(response ?? new Uint8Array());
  for (let field = op.next(); field !== 0; field = op.next()) {
    if (field !== 1) continue;
    const range = createWireReader(op.bytes());
    for (let inner = range.next(); inner !== 0; inner = range.next())
      if (inner === 2) return decodeKeyValue(range.bytes());
  }
  return null;
};

/** Decodes a KeyValue message. The returned value is a view of `bytes`. */
export const decodeKeyValue = (bytes: Uint8Array): KeyValue => {
  const reader = createWireReader(bytes);
  let key = '';
  let createRevision = 0n;
  let modRevision = 0n;
  let lease = 0n;
  let value: Uint8Array = new Uint8Array();
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) key = keyText(reader.bytes());
    else if (field === 2) createRevision = reader.long();
    else if (field === 3) modRevision = reader.long();
    else if (field === 5) value = reader.bytes();
    else if (field === 6) lease = reader.long();
  }
  return { key, value, createRevision, modRevision, lease };
};
