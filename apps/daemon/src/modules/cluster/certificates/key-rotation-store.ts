import {
  type KeyRotation,
  type KeyRotationReport,
  KeyRotationReportSchema,
  KeyRotationSchema,
} from '@quorate/core/cluster/key-rotation';
import { isAppError } from '@quorate/core/errors/app-error';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import { keys, keysIn } from '../../../platform/store/keys';
import {
  createCodec,
  createRecords,
  type ReadOptions,
  type RecordsEtcd,
  type Stored,
} from '../../../platform/store/records';
import { type CommitOptions, commit } from '../../../platform/store/txn';
import { credentialsCodec } from '../../access/users/store';
import { scheduleCodec } from '../../jobs/schedules/store';
import { CHANNELS, channelCodec } from '../alerts/store';
import { ClusterKeyRowSchema } from './cluster-key-store';

const keyRow = createCodec(ClusterKeyRowSchema);
const PAGE = 200;

/** An item for each change of the rotation and of what is reported of it, until the signal aborts. */
export const watchKeyRotation = (etcd: Pick<EtcdClient, 'watch'>, signal: AbortSignal): AsyncIterable<unknown> =>
  etcd.watch({ prefix: keys.keyRotation, signal });

export type Reseal = {
  readonly secondFactor: (sealed: string, userId: string) => string;
  readonly payload: (sealed: string, kind: string) => string;
  readonly channel: (sealed: string, name: string) => string;
};

/** Null for a record that cannot be read, or whose seal no key of this cluster opens: that holds up no rotation. */
const readable = (read: () => Uint8Array | null): Uint8Array | null => {
  try {
    return read();
  } catch (error) {
    if (isAppError(error, 'RECORD_UNREADABLE') || isAppError(error, 'DECRYPTION_FAILED')) return null;
    throw error;
  }
};

/** The newest replacing of the cluster key, what each voter reports of it, and what is sealed for long in the store. */
export const createKeyRotationStore = (etcd: RecordsEtcd) => {
  const rotations = createRecords(etcd, {
    schema: KeyRotationSchema,
    prefix: keys.keyRotation,
    keyOf: () => keys.keyRotation,
  });
  const reports = createRecords(etcd, { schema: KeyRotationReportSchema, ...keysIn('cluster-key-rotation-reports') });
  return {
    get: (read: ReadOptions = {}): Promise<Stored<KeyRotation> | null> => rotations.get('', read),
    reports: async (read: ReadOptions = {}): Promise<KeyRotationReport[]> =>
      (await reports.list(read)).records.map(({ value }) => value),
    /** In place of the one that is over. False: somebody else was faster. */
    begin: (rotation: KeyRotation, before: Stored<KeyRotation> | null, write: CommitOptions = {}): Promise<boolean> =>
      before === null
        ? rotations.create('', rotation, write)
        : rotations.replace('', { value: rotation, expected: before.modRevision }, write),
    /** The next phase; with the use of the new key, the row of the cluster key names it. False: it has changed. */
    change: async (next: KeyRotation, before: Stored<KeyRotation>, write: CommitOptions = {}): Promise<boolean> => {
      const compares: Compare[] = [{ kind: 'mod-revision', key: keys.keyRotation, equals: before.modRevision }];
      const then: Op[] = [{ kind: 'put', key: keys.keyRotation, value: rotations.codec.encode(next) }];
      if (next.phase === 'use') {
        const kv = await etcd.get(keys.clusterKey, write.signal ? { signal: write.signal } : {});
        if (kv === null) return false;
        then.push({
          kind: 'put',
          key: keys.clusterKey,
          value: keyRow.encode({ ...keyRow.decode(kv).value, keyId: next.to }),
        });
        compares.push({ kind: 'mod-revision', key: keys.clusterKey, equals: kv.modRevision });
      }
      return (await commit({ etcd }, { compares, then }, write)).ok;
    },
    /** Each voter is the only writer of its own; nothing is written when nothing is new. */
    report: async (report: KeyRotationReport, write: CommitOptions = {}): Promise<void> => {
      const found = await reports.get(report.memberId, { signal: write.signal });
      if (found === null) await reports.create(report.memberId, report, write);
      else if (JSON.stringify(found.value) !== JSON.stringify(report))
        await reports.replace(report.memberId, { value: report, expected: found.modRevision }, write);
    },
    /**
     * Seals anew what is kept sealed for long: the secrets of second factors and of schedules. Each of `seal` is given what is sealed and what for, and
     * leaves what needs nothing as it is. Resolves to how many records changed; one that was changed by others meanwhile is theirs, and is met again by the
     * next call.
     */
    resealAll: async (seal: Reseal, signal: AbortSignal): Promise<number> => {
      const credentials = await resealBelow(keys.credentials(''), (kv) => {
        const { value } = credentialsCodec.decode(kv);
        const { secondFactor, pending, id } = value;
        const next = {
          ...value,
          secondFactor: secondFactor && { ...secondFactor, sealed: seal.secondFactor(secondFactor.sealed, id) },
          pending: pending && { ...pending, sealed: seal.secondFactor(pending.sealed, id) },
        };
        const isSame = next.secondFactor?.sealed === secondFactor?.sealed && next.pending?.sealed === pending?.sealed;
        return isSame ? null : credentialsCodec.encode(next);
      });
      const schedules = await resealBelow(keys.schedules, (kv) => {
        const { value } = scheduleCodec.decode(kv);
        const { kind, sealed } = value.job;
        const next = sealed === undefined ? sealed : seal.payload(sealed, kind);
        return next === sealed ? null : scheduleCodec.encode({ ...value, job: { ...value.job, sealed: next } });
      });
      const channels = await resealBelow(CHANNELS.prefix, (kv) => {
        const { value } = channelCodec.decode(kv);
        const sealed = seal.channel(value.sealed, value.name);
        return sealed === value.sealed ? null : channelCodec.encode({ ...value, sealed });
      });
      return credentials + schedules + channels;

      async function resealBelow(prefix: string, reseal: (kv: KeyValue) => Uint8Array | null): Promise<number> {
        let changed = 0;
        for (let from: string | undefined; ; ) {
          const page = await etcd.range({ prefix, limit: PAGE, ...(from === undefined ? {} : { from }) }, { signal });
          for (const kv of page.kvs) {
            const value = readable(() => reseal(kv));
            if (value === null) continue;
            const compares = [{ kind: 'mod-revision' as const, key: kv.key, equals: kv.modRevision }];
            await commit(
              { etcd },
              { compares, then: [{ kind: 'put', key: kv.key, value, lease: kv.lease }] },
              { signal },
            );
            changed += 1;
          }
          const last = page.kvs.at(-1);
          if (!page.more || last === undefined) return changed;
          from = `${last.key}\0`;
        }
      }
    },
  };
};
export type KeyRotationStore = ReturnType<typeof createKeyRotationStore>;
