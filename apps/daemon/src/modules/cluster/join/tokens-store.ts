import { JoinTokenKindSchema } from '@quorate/core/api/join-tokens';
import type { EtcdClient } from '@quorate/etcd/api';
import { memoizeLast } from '@quorate/kit/memoize';
import * as z from 'zod';
import { keys } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import {
  createRecords,
  createSharedLease,
  type DeferrableRecordWrite,
  type ReadOptions,
  type RecordsEtcd,
  type Stored,
  tryDecode,
} from '../../../platform/store/records';
import type { WriteOutcome } from '../../../platform/store/txn';
/**
 * A stored join token. The record holds the token's SHA-256 digest, never the secret. Times are Unix milliseconds on
 * the clock of the replica that wrote them.
 */
// @stored etcd/join-tokens
export const JoinTokenRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  kind: JoinTokenKindSchema,
  name: z.string().nullable(),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  createdAtMs: z.number().int(),
  createdBy: z.string(),
  expiresAtMs: z.number().int(),
  maxUses: z.number().int().positive(),
  standby: z.boolean().optional(),
  witness: z.boolean().optional(),
  /** The name of the dead host whose replacement the token admits. */
  replaces: z.string().optional(),
  revokedAtMs: z.number().int().nullable(),
  uses: z.array(z.object({ joinId: z.string(), memberName: z.string(), atMs: z.number().int(), from: z.string() })),
});
export type JoinTokenRecord = z.infer<typeof JoinTokenRecordSchema>;

/**
 * How long a token record is kept. A token is valid for at most a day, so its uses stay visible for a week after that.
 */
const RETENTION_SECONDS = 8 * 24 * 3600;

export const createJoinTokensStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => {
  const records = createRecords(etcd, {
    schema: JoinTokenRecordSchema,
    prefix: keys.joinTokens,
    getKey: keys.joinToken,
  });
  const sharedLease = createSharedLease(etcd, RETENTION_SECONDS);
  const mirror = createMirror(etcd, {
    prefix: keys.joinTokens,
    pageSize: 1_000,
    keep: (kv) => tryDecode(records.codec, kv),
  });
  const onlyReadable = memoizeLast((all: readonly (JoinTokenRecord | null)[]) =>
    all.filter((record) => record !== null),
  );
  return {
    codec: records.codec,
    get: (id: string, read: ReadOptions = {}): Promise<Stored<JoinTokenRecord> | null> => records.get(id, read),
    /** Returns all readable tokens. The result is the same array instance until a token changes. */
    list: async (signal: AbortSignal): Promise<readonly JoinTokenRecord[]> => onlyReadable(await mirror.read(signal)),
    /** Creates a token record, which expires after about eight days. */
    create: async (record: JoinTokenRecord, write: DeferrableRecordWrite = {}): Promise<WriteOutcome> => {
      const lease = await sharedLease.now(write);
      return records.createOrDefer(record.id, record, { ...write, lease }).catch((error: unknown) => {
        sharedLease.invalidate();
        throw error;
      });
    },
    replace: (
      stored: Stored<JoinTokenRecord>,
      value: JoinTokenRecord,
      write: DeferrableRecordWrite = {},
    ): Promise<WriteOutcome> =>
      records.replaceOrDefer(value.id, { value, expected: stored.modRevision, lease: stored.lease }, write),
  };
};
export type JoinTokensStore = ReturnType<typeof createJoinTokensStore>;
