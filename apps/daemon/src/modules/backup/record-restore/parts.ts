/** What goes into one transaction, and what of it is left behind for an undo. Pure. */
import { AppError } from '@quorate/core/errors/app-error';
import type { KeyValue } from '@quorate/etcd/api';
import { pathOf } from '../../../platform/store/walk-records';
import type { KeyWrite } from './judged-record';
import type { RestoreUnit } from './plan-restore';
import { saidIn } from './restorable-records';
import type { PartRecord } from './store';

/** etcd takes 128 operations and 1.5 MiB; besides the records there are the restore, the part and the administrators. */
const PART_WRITES = 100;
const PART_BYTES = 384 * 1024;

type Packed = Pick<RestoreUnit, 'judged'>;

/** In order, as many as fit into one transaction; one that makes or unmakes an administrator stands alone. */
export const packParts = <U extends Packed>(units: readonly U[]): readonly (readonly U[])[] => {
  const parts: U[][] = [];
  let writes = 0;
  let bytes = 0;
  let isClosed = true;
  for (const unit of units) {
    const { judged } = unit;
    const size = sizeOf(judged.writes);
    if (isClosed || judged.admin !== null || writes + judged.writes.length > PART_WRITES || bytes + size > PART_BYTES) {
      parts.push([]);
      writes = 0;
      bytes = 0;
    }
    parts.at(-1)?.push(unit);
    writes += judged.writes.length;
    bytes += size;
    isClosed = judged.admin !== null;
  }
  return parts;
};

const sizeOf = (writes: readonly KeyWrite[]): number =>
  writes.reduce((sum, { value, before }) => sum + (value?.length ?? 0) + (before?.length ?? 0), 0);

/** What an undo needs to know of a record that is written. */
export const partRecordOf = ({ judged: { writes, admin } }: Packed): PartRecord => ({
  keys: writes.map(({ key, before }) => ({
    path: pathOf(key),
    before: before === null ? null : Buffer.from(before).toString('base64'),
  })),
  said: saidIn(asWritten(writes[0])),
  admin,
});

/** A record as it lies in the store, but for its revisions. */
export const recordAs = (key: string, value: Uint8Array): KeyValue => ({
  key,
  value,
  createRevision: 0n,
  modRevision: 0n,
  lease: 0n,
});

const asWritten = (write: KeyWrite | undefined): KeyValue => {
  if (write === undefined || write.value === null)
    throw new AppError('INTERNAL', { message: 'a record to be restored has no value' });
  return recordAs(write.key, write.value);
};
