// Stores each replica's report of a CA rotation in etcd, and builds the other writes of a rotation.

import { type CaRotationData, type CaRotationReport, CaRotationReportSchema } from '@quorate/core/cluster/ca-rotation';
import { AppError } from '@quorate/core/errors/app-error';
import { keys, keysForKind } from '../../platform/store/keys';
import { createCodec, createRecords, type ReadOptions, type RecordsEtcd } from '../../platform/store/records';
import type { CommitOptions, Txn } from '../../platform/store/txn';
import { CaRecordSchema } from './ca-store';

const caCodec = createCodec(CaRecordSchema);
const REPORTS = keysForKind('ca-rotation-reports');

export const createCaRotationStore = (etcd: RecordsEtcd) => {
  const reports = createRecords(etcd, { schema: CaRotationReportSchema, ...REPORTS });
  return {
    reports: async (read: ReadOptions = {}): Promise<CaRotationReport[]> =>
      (await reports.list(read)).records.map(({ value }) => value),
    /** Writes a replica's report if it has changed. Each replica is the only writer of its own report. */
    report: async (report: CaRotationReport, write: CommitOptions = {}): Promise<void> => {
      await reports.modify(
        report.memberId,
        (old) => (JSON.stringify(old) === JSON.stringify(report) ? null : { value: report }),
        write,
      );
    },
    /**
     * Returns the transaction that deletes the reports of the previous rotation. It fails once a replica is admitted.
     *
     * @throws AppError `CONFLICT` while a replica is being admitted.
     */
    planStart: async (signal: AbortSignal): Promise<Txn> => {
      if ((await etcd.get(keys.admission, { signal })) !== null)
        throw new AppError('CONFLICT', { message: 'cannot start the CA rotation, because a host is joining' });
      return {
        compares: [{ kind: 'create-revision', key: keys.admission, equals: 0n }],
        then: [{ kind: 'delete', key: REPORTS.prefix, through: `${REPORTS.prefix}\u{10ffff}` }],
      };
    },
    /** Returns the transaction that switches the CA record to the new CA. */
    planSwitch: async ({ from, to }: CaRotationData, signal: AbortSignal): Promise<Txn> => {
      const key = keys.ca;
      const kv = await etcd.get(key, { signal });
      if (kv === null) throw new AppError('NOT_FOUND', { message: 'the CA has no record' });
      const record = caCodec.decode(kv).value;
      const former = [...new Set([...(record.former ?? []), from.fingerprint])];
      const value = caCodec.encode({ ...record, ...to, former });
      return { compares: [{ kind: 'mod-revision', key, equals: kv.modRevision }], then: [{ kind: 'put', key, value }] };
    },
  };
};
export type CaRotationStore = ReturnType<typeof createCaRotationStore>;
