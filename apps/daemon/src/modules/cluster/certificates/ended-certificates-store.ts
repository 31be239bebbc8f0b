/** Certificates that ended with their member. One key for each: the list only grows, until a lease takes away what is over by its own dates as well. */
import { JoinRecordSchema } from '@quorate/core/join/join-record';
import type { EtcdClient, Op } from '@quorate/etcd/api';
import type { EndedCertificate } from '@quorate/pki/revocation-list';
import { z } from 'zod';
import { keys, keysIn } from '../../../platform/store/keys';
import { createCodec, createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import { type CommitOptions, commit, grantLease } from '../../../platform/store/txn';
import { ReplicaRowSchema } from '../membership/replicas-store';

/** Leaves live for a year. */
export const ENDED_FOR_MS = 400 * 86_400_000;

export const EndedSchema = z.object({ v: z.literal(1), serial: z.string(), atMs: z.number().int() });
const codec = createCodec(EndedSchema);
const ENDED = keysIn('ended-certificates');

type EndingEtcd = RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>;

/** An item for each change, until the signal aborts. */
export const watchEndedCertificates = (etcd: Pick<EtcdClient, 'watch'>, signal: AbortSignal): AsyncIterable<unknown> =>
  etcd.watch({ prefix: ENDED.prefix, signal });

export const createEndedCertificatesStore = (etcd: EndingEtcd) => {
  const rows = createRecords(etcd, { schema: EndedSchema, ...ENDED });
  return {
    list: async (read: ReadOptions = {}): Promise<EndedCertificate[]> =>
      (await rows.list(read)).records.map(({ value: { serial, atMs } }) => ({ serial, atMs })),
    /** Adds what the store has forgotten, as data of before a removal have. */
    add: async (ended: readonly EndedCertificate[], write: CommitOptions = {}): Promise<void> => {
      for (const { serial, atMs } of ended) {
        const [then] = await endSerials(etcd, { serials: [serial], atMs }, write);
        if (then !== undefined)
          await commit(
            { etcd },
            { compares: [{ kind: 'create-revision', key: ENDED.keyOf(serial), equals: 0n }], then: [then] },
            write,
          );
      }
    },
  };
};
export type EndedCertificatesStore = ReturnType<typeof createEndedCertificatesStore>;

/** What ends these certificates, for the transaction in which their reason ends. */
export const endSerials = async (
  etcd: EndingEtcd,
  { serials, atMs }: { readonly serials: readonly string[]; readonly atMs: number },
  write: CommitOptions,
): Promise<Op[]> => {
  if (serials.length === 0) return [];
  const lease = await grantLease({ etcd }, ENDED_FOR_MS / 1_000, write);
  return serials.map((serial) => ({
    kind: 'put',
    key: ENDED.keyOf(serial),
    value: codec.encode({ v: 1, serial, atMs }),
    lease,
  }));
};

/** The same for all that a member has: those that its replica tells of, and those that it was given when it joined. */
export const endCertificates = async (
  etcd: EndingEtcd,
  { memberId, atMs }: { readonly memberId: string; readonly atMs: number },
  write: CommitOptions,
): Promise<Op[]> => {
  const read = write.signal ? { signal: write.signal } : {};
  const replicas = createRecords(etcd, { schema: ReplicaRowSchema, prefix: keys.replicas, keyOf: keys.replica });
  const joins = createRecords(etcd, { schema: JoinRecordSchema, prefix: keys.joins, keyOf: keys.join });
  const row = await replicas.get(memberId, read).catch(() => null);
  const joined = (await joins.list(read)).records.filter(({ value }) => value.memberId === memberId);
  const serials = new Set([
    ...(row?.value.certificates ?? []),
    ...joined.flatMap(({ value }) => value.certificates ?? []),
  ]);
  return endSerials(etcd, { serials: [...serials], atMs }, write);
};
