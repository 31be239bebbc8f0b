/**
 * Pure functions that split a record restore into parts (one etcd transaction each) and build the data for undoing each
 * record.
 */
import { AppError } from '@quorate/core/errors/app-error';
import type { KeyValue } from '@quorate/etcd/api';
import { keyToPath } from '../../../platform/store/walk-records';
import type { KeyWrite } from './evaluation';
import type { RestoreUnit } from './plan-restore';
import { getEditFingerprint } from './restorable-records';
import type { UndoRecord } from './store';

/**
 * The limits of one part. They are below etcd's default limits of 128 operations and 1.5 MiB, because the transaction
 * also writes the progress, the undo data and the list of administrators.
 */
const MAX_PART_WRITES = 100;
const MAX_PART_BYTES = 384 * 1024;

type EvaluatedUnit = Pick<RestoreUnit, 'evaluation'>;

/**
 * Splits the units into parts that each fit in one transaction, keeping their order. A unit that adds or removes an
 * administrator gets its own part.
 */
export const packParts = <U extends EvaluatedUnit>(units: readonly U[]): readonly (readonly U[])[] => {
  const parts: U[][] = [];
  let writes = 0;
  let bytes = 0;
  let needsNewPart = true;
  for (const unit of units) {
    const { evaluation } = unit;
    const size = totalBytes(evaluation.writes);
    if (
      needsNewPart ||
      evaluation.admin !== null ||
      writes + evaluation.writes.length > MAX_PART_WRITES ||
      bytes + size > MAX_PART_BYTES
    ) {
      parts.push([]);
      writes = 0;
      bytes = 0;
    }
    parts.at(-1)?.push(unit);
    writes += evaluation.writes.length;
    bytes += size;
    needsNewPart = evaluation.admin !== null;
  }
  return parts;
};

const totalBytes = (writes: readonly KeyWrite[]): number =>
  writes.reduce((sum, { value, before }) => sum + (value?.length ?? 0) + (before?.length ?? 0), 0);

/** Builds the data that is needed to undo the write of one record. */
export const toUndoRecord = ({ evaluation: { writes, admin } }: EvaluatedUnit): UndoRecord => ({
  keys: writes.map(({ key, before }) => ({
    path: keyToPath(key),
    before: before === null ? null : Buffer.from(before).toString('base64'),
  })),
  fingerprint: getEditFingerprint(toWrittenKeyValue(writes[0])),
  admin,
});

/** Wraps a key and a value as a `KeyValue` without revisions, so that a codec can decode it. */
export const toKeyValue = (key: string, value: Uint8Array): KeyValue => ({
  key,
  value,
  createRevision: 0n,
  modRevision: 0n,
  lease: 0n,
});

const toWrittenKeyValue = (write: KeyWrite | undefined): KeyValue => {
  if (write === undefined || write.value === null)
    throw new AppError('INTERNAL', { message: 'a record to be restored has no value' });
  return toKeyValue(write.key, write.value);
};
