// Stores the state of the latest CA rotation and each replica's progress report in etcd.

import {
  type CaRotation,
  type CaRotationReport,
  CaRotationReportSchema,
  CaRotationSchema,
} from '@quorate/core/cluster/ca-rotation';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { keys, keysForKind } from '../../../platform/store/keys';
import {
  createCodec,
  createRecords,
  type ReadOptions,
  type RecordsEtcd,
  type Stored,
} from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';
import { watchForWakeUps } from '../../../platform/store/wake-watch';
import { CaRecordSchema } from './ca-store';

const caCodec = createCodec(CaRecordSchema);
const REPORTS = keysForKind('ca-rotation-reports');

/** Yields an item whenever the rotation record or a report changes, until the signal is aborted. */
export const watchCaRotation = (etcd: Pick<EtcdClient, 'watch'>, signal: AbortSignal): AsyncIterable<unknown> =>
  watchForWakeUps(etcd, { prefix: keys.caRotation, signal });

/** Creates the store for the latest CA rotation and the replicas' reports. */
export const createCaRotationStore = (etcd: RecordsEtcd) => {
  const rotations = createRecords(etcd, {
    schema: CaRotationSchema,
    prefix: keys.caRotation,
    getKey: () => keys.caRotation,
  });
  const reports = createRecords(etcd, { schema: CaRotationReportSchema, ...REPORTS });
  return {
    get: (read: ReadOptions = {}): Promise<Stored<CaRotation> | null> => rotations.get('', read),
    reports: async (read: ReadOptions = {}): Promise<CaRotationReport[]> =>
      (await reports.list(read)).records.map(({ value }) => value),
    /**
     * Writes a new rotation, replacing the finished one and deleting its reports. Returns false if the record was
     * changed concurrently or a replica is being admitted.
     */
    begin: async (
      rotation: CaRotation,
      previous: Stored<CaRotation> | null,
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const { ok } = await commit(
        { etcd },
        {
          compares: [
            { kind: 'mod-revision', key: keys.caRotation, equals: previous?.modRevision ?? 0n },
            { kind: 'create-revision', key: keys.admission, equals: 0n },
          ],
          then: [
            { kind: 'put', key: keys.caRotation, value: rotations.codec.encode(rotation) },
            { kind: 'delete', key: REPORTS.prefix, through: `${REPORTS.prefix}\u{10ffff}` },
          ],
        },
        write,
      );
      return ok;
    },
    /**
     * Updates the rotation. On entering `drop-old`, when all certificates come from the new CA, the same transaction
     * also switches the CA record to the new CA. Returns false if a record was changed concurrently.
     */
    change: async (next: CaRotation, previous: Stored<CaRotation>, write: CommitOptions = {}): Promise<boolean> => {
      const compares: Compare[] = [{ kind: 'mod-revision', key: keys.caRotation, equals: previous.modRevision }];
      const then: Op[] = [{ kind: 'put', key: keys.caRotation, value: rotations.codec.encode(next) }];
      if (next.phase === 'drop-old' && previous.value.phase !== 'drop-old') {
        const kv = await etcd.get(keys.ca, write.signal ? { signal: write.signal } : {});
        if (kv === null) return false;
        const caRecord = caCodec.decode(kv).value;
        const former = [...new Set([...(caRecord.former ?? []), next.from.fingerprint])];
        then.push({ kind: 'put', key: keys.ca, value: caCodec.encode({ ...caRecord, ...next.to, former }) });
        compares.push({ kind: 'mod-revision', key: keys.ca, equals: kv.modRevision });
      }
      return (await commit({ etcd }, { compares, then }, write)).ok;
    },
    /** Writes a replica's report if it has changed. Each replica is the only writer of its own report. */
    report: async (report: CaRotationReport, write: CommitOptions = {}): Promise<void> => {
      const existing = await etcd.get(REPORTS.getKey(report.memberId), write.signal ? { signal: write.signal } : {});
      if (existing === null) {
        await reports.create(report.memberId, report, write);
        return;
      }
      if (Buffer.from(existing.value).equals(Buffer.from(reports.codec.encode(report)))) return;
      await reports.replace(report.memberId, { value: report, expected: existing.modRevision }, write);
    },
  };
};
export type CaRotationStore = ReturnType<typeof createCaRotationStore>;
