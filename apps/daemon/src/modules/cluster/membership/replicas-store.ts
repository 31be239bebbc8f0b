import { MemberIdSchema } from '@quorate/core/cluster/member';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createRecords, type ReadOptions, type RecordsEtcd } from '../../../platform/store/records';
import type { CommitOptions } from '../../../platform/store/txn';

/** How long a page that a replica served may live after it: as long as a session. */
export const FORMER_URL_MS = 7 * 86_400_000;

/** Three are in use at a time. Each is renewed when two thirds of its year are over, or its replica gets another address. */
const KNOWN_CERTIFICATES = 60;

/** Where a replica is reached; each replica writes its own row when it serves. */
export const ReplicaRowSchema = z.object({
  v: z.literal(1),
  memberId: MemberIdSchema,
  name: z.string(),
  replicaUrl: z.string(),
  publicUrl: z.string().nullable(),
  quorateVersion: z.string(),
  etcdVersion: z.string(),
  generation: z.number().int().positive(),
  updatedAtMs: z.number().int(),
  /** Serials of its certificates, newest first: what ends with the member. Absent: an older version does not tell. */
  certificates: z.array(z.string()).optional(),
  /** Of the key with which it asks other replicas; that outlasts its certificates. */
  publicKeySha256: z.string().optional(),
  /** Public addresses that it had before. */
  formerUrls: z.array(z.object({ url: z.string(), untilMs: z.number().int() })).optional(),
});
export type ReplicaRow = z.infer<typeof ReplicaRowSchema>;

export const createReplicasStore = (etcd: RecordsEtcd) => {
  const rows = createRecords(etcd, { schema: ReplicaRowSchema, prefix: keys.replicas, keyOf: keys.replica });
  return {
    list: async (read: ReadOptions = {}): Promise<ReplicaRow[]> =>
      (await rows.list(read)).records.map((row) => row.value),
    /** Writes the row, whatever it held, readable or not: a replica is the only writer of its own row. */
    save: async (own: Omit<ReplicaRow, 'formerUrls'>, write: CommitOptions = {}): Promise<void> => {
      for (;;) {
        const found = await etcd.get(keys.replica(own.memberId), write.signal ? { signal: write.signal } : {});
        const before = found === null ? null : readable(() => rows.codec.decode(found).value);
        const formerUrls = formerUrlsOf(before, own);
        const certificates = [...new Set([...(own.certificates ?? []), ...(before?.certificates ?? [])])].slice(
          0,
          KNOWN_CERTIFICATES,
        );
        const row = {
          ...own,
          ...(certificates.length === 0 ? {} : { certificates }),
          ...(formerUrls.length === 0 ? {} : { formerUrls }),
        };
        const saved = found
          ? await rows.replace(row.memberId, { value: row, expected: found.modRevision }, write)
          : await rows.create(row.memberId, row, write);
        if (saved) return;
      }
    },
  };
};
export type ReplicasStore = ReturnType<typeof createReplicasStore>;

const readable = (read: () => ReplicaRow): ReplicaRow | null => {
  try {
    return read();
  } catch {
    return null;
  }
};

type FormerUrls = NonNullable<ReplicaRow['formerUrls']>;

const formerUrlsOf = (
  before: ReplicaRow | null,
  { publicUrl, updatedAtMs }: Pick<ReplicaRow, 'publicUrl' | 'updatedAtMs'>,
): FormerUrls => {
  const left = before?.publicUrl == null ? [] : [{ url: before.publicUrl, untilMs: updatedAtMs + FORMER_URL_MS }];
  const known = [...left, ...(before?.formerUrls ?? [])].filter(
    ({ url, untilMs }) => url !== publicUrl && untilMs > updatedAtMs,
  );
  return known.filter(({ url }, at) => known.findIndex((one) => one.url === url) === at);
};

/** Public addresses at which pages may have begun that live on: of replicas that are members no more, and those that members had before. */
export const formerSites = (
  rows: readonly ReplicaRow[],
  now: { readonly memberIds: readonly string[]; readonly atMs: number },
): readonly string[] =>
  rows.flatMap(({ memberId, publicUrl, formerUrls = [] }) => [
    ...(publicUrl === null || now.memberIds.includes(memberId) ? [] : [publicUrl]),
    ...formerUrls.flatMap(({ url, untilMs }) => (untilMs > now.atMs ? [url] : [])),
  ]);
