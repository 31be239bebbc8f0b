import { MemberIdSchema } from '@quorate/core/cluster/member';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createRecords, modifyRecord, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import type { CommitOptions } from '../../../platform/store/txn';

/** How long a replica's former public URL is remembered. A dashboard page from that URL can stay open for a session. */
export const FORMER_URL_RETENTION_MS = 7 * 86_400_000;

/**
 * The maximum number of certificate serials per record. A replica uses three certificates at a time, and renews each
 * after two thirds of its one-year lifetime or after an address change.
 */
const MAX_CERTIFICATE_SERIALS = 60;

/** The addresses and versions of a replica. Each replica writes its own record when it starts to serve. */
// @stored etcd/replicas
export const ReplicaRecordSchema = z.object({
  v: z.literal(1),
  memberId: MemberIdSchema,
  name: z.string(),
  replicaUrl: z.string(),
  publicUrl: z.string().nullable(),
  quorateVersion: z.string(),
  etcdVersion: z.string(),
  generation: z.number().int().positive(),
  updatedAtMs: z.number().int(),
  /**
   * The serials of the replica's certificates, newest first, which are revoked when the member is removed. Older
   * versions do not write this field.
   */
  certificates: z.array(z.string()).optional(),
  /** The hash of the key that authenticates the replica to other replicas. The key stays the same across renewals. */
  publicKeySha256: z.string().optional(),
  /** The replica's previous public URLs, each with the time until which it is remembered. */
  formerUrls: z.array(z.object({ url: z.string(), untilMs: z.number().int() })).optional(),
});
export type ReplicaRecord = z.infer<typeof ReplicaRecordSchema>;

/** Creates the store for replica records, which are keyed by member ID. */
export const createReplicasStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: ReplicaRecordSchema, prefix: keys.replicas, getKey: keys.replica });
  return {
    list: async (read: ReadOptions = {}): Promise<ReplicaRecord[]> =>
      (await records.list(read)).records.map((record) => record.value),
    /**
     * Writes a replica's record, even over an unreadable one, because each replica is the only writer of its record.
     * Earlier certificate serials and public URLs are carried over.
     */
    save: async (local: Omit<ReplicaRecord, 'formerUrls'>, write: CommitOptions = {}): Promise<void> => {
      const key = keys.replica(local.memberId);
      await modifyRecord(etcd, { key, codec: records.codec, ifUnreadable: null, ...write }, (before) => {
        const formerUrls = updateFormerUrls(before, local);
        const serials = new Set([...(local.certificates ?? []), ...(before?.certificates ?? [])]);
        const certificates = [...serials].slice(0, MAX_CERTIFICATE_SERIALS);
        const value = {
          ...local,
          ...(certificates.length === 0 ? {} : { certificates }),
          ...(formerUrls.length === 0 ? {} : { formerUrls }),
        };
        return { value };
      });
    },
  };
};
export type ReplicasStore = ReturnType<typeof createReplicasStore>;

type FormerUrls = NonNullable<ReplicaRecord['formerUrls']>;

const updateFormerUrls = (
  before: ReplicaRecord | null,
  { publicUrl, updatedAtMs }: Pick<ReplicaRecord, 'publicUrl' | 'updatedAtMs'>,
): FormerUrls => {
  const previousUrl =
    before?.publicUrl == null ? [] : [{ url: before.publicUrl, untilMs: updatedAtMs + FORMER_URL_RETENTION_MS }];
  const unexpired = [...previousUrl, ...(before?.formerUrls ?? [])].filter(
    ({ url, untilMs }) => url !== publicUrl && untilMs > updatedAtMs,
  );
  return unexpired.filter(({ url }, index) => unexpired.findIndex((other) => other.url === url) === index);
};

/**
 * Lists the public URLs from which dashboard pages may still be open, although no member serves them now: the URLs of
 * removed replicas and the previous URLs of all replicas.
 */
export const listFormerPublicUrls = (
  records: readonly ReplicaRecord[],
  now: { readonly memberIds: readonly string[]; readonly atMs: number },
): readonly string[] =>
  records.flatMap(({ memberId, publicUrl, formerUrls = [] }) => [
    ...(publicUrl === null || now.memberIds.includes(memberId) ? [] : [publicUrl]),
    ...formerUrls.flatMap(({ url, untilMs }) => (untilMs > now.atMs ? [url] : [])),
  ]);
