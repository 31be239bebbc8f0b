import {
  type CaRotation,
  type CaRotationReport,
  CaRotationReportSchema,
  CaRotationSchema,
} from '@quorate/core/cluster/ca-rotation';
import type { Compare, EtcdClient, Op } from '@quorate/etcd/api';
import { keys, keysIn } from '../../../platform/store/keys';
import {
  createCodec,
  createRecords,
  type ReadOptions,
  type RecordsEtcd,
  type Stored,
} from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';
import { CaRowSchema } from './ca-store';

const caRow = createCodec(CaRowSchema);
const REPORTS = keysIn('ca-rotation-reports');

/** An item for each change of the rotation and of what is reported of it, until the signal aborts. */
export const watchCaRotation = (etcd: Pick<EtcdClient, 'watch'>, signal: AbortSignal): AsyncIterable<unknown> =>
  etcd.watch({ prefix: keys.caRotation, signal });

/** The newest replacing of the CA, and what each replica reports of it. */
export const createCaRotationStore = (etcd: RecordsEtcd) => {
  const rotations = createRecords(etcd, {
    schema: CaRotationSchema,
    prefix: keys.caRotation,
    keyOf: () => keys.caRotation,
  });
  const reports = createRecords(etcd, { schema: CaRotationReportSchema, ...REPORTS });
  return {
    get: (read: ReadOptions = {}): Promise<Stored<CaRotation> | null> => rotations.get('', read),
    reports: async (read: ReadOptions = {}): Promise<CaRotationReport[]> =>
      (await reports.list(read)).records.map(({ value }) => value),
    /** In place of the one that is over, and of its reports. False: somebody else was faster, or a replica is being admitted. */
    begin: async (
      rotation: CaRotation,
      before: Stored<CaRotation> | null,
      write: CommitOptions = {},
    ): Promise<boolean> => {
      const { ok } = await commit(
        { etcd },
        {
          compares: [
            { kind: 'mod-revision', key: keys.caRotation, equals: before?.modRevision ?? 0n },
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
    /** The next state of it; with the first one in which all certificates are of the new CA, the row of the CA names that one. False: it has changed. */
    change: async (next: CaRotation, before: Stored<CaRotation>, write: CommitOptions = {}): Promise<boolean> => {
      const compares: Compare[] = [{ kind: 'mod-revision', key: keys.caRotation, equals: before.modRevision }];
      const then: Op[] = [{ kind: 'put', key: keys.caRotation, value: rotations.codec.encode(next) }];
      if (next.phase === 'drop-old' && before.value.phase !== 'drop-old') {
        const kv = await etcd.get(keys.ca, write.signal ? { signal: write.signal } : {});
        if (kv === null) return false;
        const row = caRow.decode(kv).value;
        const former = [...new Set([...(row.former ?? []), next.from.fingerprint])];
        then.push({ kind: 'put', key: keys.ca, value: caRow.encode({ ...row, ...next.to, former }) });
        compares.push({ kind: 'mod-revision', key: keys.ca, equals: kv.modRevision });
      }
      return (await commit({ etcd }, { compares, then }, write)).ok;
    },
    /** Each replica is the only writer of its own; nothing is written when nothing is new. */
    report: async (report: CaRotationReport, write: CommitOptions = {}): Promise<void> => {
      const found = await etcd.get(REPORTS.keyOf(report.memberId), write.signal ? { signal: write.signal } : {});
      if (found === null) {
        await reports.create(report.memberId, report, write);
        return;
      }
      if (Buffer.from(found.value).equals(Buffer.from(reports.codec.encode(report)))) return;
      await reports.replace(report.memberId, { value: report, expected: found.modRevision }, write);
    },
  };
};
export type CaRotationStore = ReturnType<typeof createCaRotationStore>;
