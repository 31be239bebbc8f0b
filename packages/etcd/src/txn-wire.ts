/**
 * Transactions, and what ranges answer, as bytes. Nearly all transactions that the daemon sends are of a hundred operations, and a comparison of snapshots reads
 * a million records: written by hand they take a fraction of the time.
 */
import type { Compare, KeyValue, Op, RangeResult, TxnResult } from './api';
import { keyText, prefixRange } from './key-range';
import { bytesTag, createWireReader, createWireWriter, fieldSize, longSize, varintTag, type WireWriter } from './wire';

export type Txn = {
  readonly compares: readonly Compare[];
  readonly then: readonly Op[];
  readonly otherwise: readonly Op[];
};

const TXN = { compare: bytesTag(1), then: bytesTag(2), otherwise: bytesTag(3) } as const;
const OP = { range: bytesTag(1), put: bytesTag(2), deleteRange: bytesTag(3) } as const;
const COMPARE = {
  'create-revision': { target: 1, value: varintTag(5) },
  'mod-revision': { target: 2, value: varintTag(6) },
} as const;
const LESS = 2;

/** Room for tags, lengths and numbers of one comparison or operation. */
const OVERHEAD = 64;

/** A TxnRequest. */
export const encodeTxn = ({ compares, then, otherwise }: Txn): Buffer => {
  const writer = createWireWriter(
    compares.reduce(
      (sum, one) => sum + ('prefix' in one ? 2 * Buffer.byteLength(one.prefix) : Buffer.byteLength(one.key)) + OVERHEAD,
      0,
    ) +
      then.reduce((sum, op) => sum + roomOf(op), 0) +
      otherwise.reduce((sum, op) => sum + roomOf(op), 0),
  );
  for (const compare of compares) {
    if (compare.kind === 'none-created-after') writeNoneCreatedAfter(writer, compare);
    else writeCompare(writer, compare);
  }
  for (const op of then) writeOp(writer, TXN.then, op);
  for (const op of otherwise) writeOp(writer, TXN.otherwise, op);
  return writer.done();
};

const roomOf = (op: Op): number =>
  OVERHEAD +
  Buffer.byteLength(op.key) +
  (op.kind === 'put' ? op.value.length : op.through === undefined ? 0 : Buffer.byteLength(op.through));

const writeCompare = (
  to: WireWriter,
  { kind, key, equals }: Exclude<Compare, { kind: 'none-created-after' }>,
): void => {
  const { target, value } = COMPARE[kind];
  const length = Buffer.byteLength(key);
  to.varint(TXN.compare);
  to.varint(2 + fieldSize(length) + 1 + longSize(equals));
  to.varint(varintTag(2));
  to.varint(target);
  to.text(bytesTag(3), key, length);
  to.varint(value);
  to.long(equals);
};

/** Every key of the range has a smaller create revision than the next one. */
const writeNoneCreatedAfter = (
  to: WireWriter,
  { prefix, revision }: Extract<Compare, { kind: 'none-created-after' }>,
): void => {
  const { key, rangeEnd } = prefixRange(prefix);
  const { target, value } = COMPARE['create-revision'];
  const next = revision + 1n;
  to.varint(TXN.compare);
  // The tag of the range's end has two bytes.
  to.varint(4 + fieldSize(key.length) + 1 + longSize(next) + 1 + fieldSize(rangeEnd.length));
  to.varint(varintTag(1));
  to.varint(LESS);
  to.varint(varintTag(2));
  to.varint(target);
  to.varint(bytesTag(3));
  to.varint(key.length);
  to.bytes(key);
  to.varint(value);
  to.long(next);
  to.varint(bytesTag(64));
  to.varint(rangeEnd.length);
  to.bytes(rangeEnd);
};

const writeOp = (to: WireWriter, branch: number, op: Op): void => {
  if (op.kind === 'put') writePut(to, branch, op);
  else writeRange(to, branch, op);
};

const writePut = (to: WireWriter, branch: number, { key, value, lease = 0n }: Extract<Op, { kind: 'put' }>): void => {
  const length = Buffer.byteLength(key);
  const inner = fieldSize(length) + fieldSize(value.length) + (lease === 0n ? 0 : 1 + longSize(lease));
  to.varint(branch);
  to.varint(fieldSize(inner));
  to.varint(OP.put);
  to.varint(inner);
  to.text(bytesTag(1), key, length);
  to.varint(bytesTag(2));
  to.varint(value.length);
  to.bytes(value);
  if (lease === 0n) return;
  to.varint(varintTag(3));
  to.long(lease);
};

/** One key, or all up to `through`: the first key behind that one is itself and a zero byte. */
const writeRange = (
  to: WireWriter,
  branch: number,
  { kind, key, through }: Extract<Op, { kind: 'get' | 'delete' }>,
): void => {
  const length = Buffer.byteLength(key);
  const endLength = through === undefined ? 0 : Buffer.byteLength(through) + 1;
  const inner =
    fieldSize(length) +
    (through === undefined ? 0 : fieldSize(endLength)) +
    (kind === 'get' && through !== undefined ? 2 : 0);
  to.varint(branch);
  to.varint(fieldSize(inner));
  to.varint(kind === 'get' ? OP.range : OP.deleteRange);
  to.varint(inner);
  to.text(bytesTag(1), key, length);
  if (through === undefined) return;
  to.text(bytesTag(2), `${through}\0`, endLength);
  if (kind === 'delete') return;
  // The first of them is all that is asked for.
  to.varint(varintTag(3));
  to.varint(1);
};

/** A TxnResponse to this transaction. Answers stand in the order of the operations; those of puts and deletes tell nothing that we need. */
export const decodeTxnResult = (bytes: Uint8Array, txn: Pick<Txn, 'then' | 'otherwise'>): TxnResult => {
  const reader = createWireReader(bytes);
  const answers: Uint8Array[] = [];
  let revision = 0n;
  let succeeded = false;
  for (let field = reader.next(); field !== 0; field = reader.next()) {
    if (field === 1) revision = decodeRevision(reader.bytes());
    else if (field === 2) succeeded = reader.bool();
    else if (field === 3) answers.push(reader.bytes());
  }
  const gets = (succeeded ? txn.then : txn.otherwise).flatMap((op, at) =>
    op.kind === 'get' ? [firstOf(answers[at])] : [],
  );
  return { succeeded, revision, gets };
};

/** A RangeResponse. */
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

/** The revision of a ResponseHeader. */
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

/** The first key of the RangeResponse in a ResponseOp. */
const firstOf = (answer: Uint8Array | undefined): KeyValue | null => {
  const op = createWireReader(answer ?? new Uint8Array());
  for (let field = op.next(); field !== 0; field = op.next()) {
    if (field !== 1) continue;
    const range = createWireReader(op.bytes());
    for (let inner = range.next(); inner !== 0; inner = range.next())
      if (inner === 2) return decodeKeyValue(range.bytes());
  }
  return null;
};

/** Its value is a view of these bytes. */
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
