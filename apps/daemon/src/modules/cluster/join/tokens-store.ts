import { JoinTokenKindSchema } from '@quorate/core/api/join-tokens';
import type { EtcdClient } from '@quorate/etcd/api';
import { rememberLast } from '@quorate/kit/remember';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createMirror } from '../../../platform/store/mirror';
import {
  createRecords,
  createSharedLease,
  type JoinableRecordWrite,
  type ReadOptions,
  type RecordsEtcd,
  readable,
  type Stored,
} from '../../../platform/store/records';
import type { WriteOutcome } from '../../../platform/store/txn';
/** A join token at rest: its digest, never the plaintext. Times are wall-clock milliseconds of the replica that wrote them. */
export const JoinTokenRowSchema = z.object({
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
  revokedAtMs: z.number().int().nullable(),
  uses: z.array(z.object({ joinId: z.string(), memberName: z.string(), atMs: z.number().int(), from: z.string() })),
});
export type JoinTokenRow = z.infer<typeof JoinTokenRowSchema>;

/** How long a token stays listed after it expired, so that its uses can be looked up; a day is the longest that a token is good for. */
const KEEP_SECONDS = 8 * 24 * 3600;

export const createJoinTokensStore = (etcd: RecordsEtcd & Pick<EtcdClient, 'leaseGrant'>) => {
  const rows = createRecords(etcd, { schema: JoinTokenRowSchema, prefix: keys.joinTokens, keyOf: keys.joinToken });
  const shared = createSharedLease(etcd, KEEP_SECONDS);
  const mirror = createMirror(etcd, {
    prefix: keys.joinTokens,
    pageSize: 1_000,
    keep: (kv) => readable(rows.codec, kv),
  });
  const onlyReadable = rememberLast((all: readonly (JoinTokenRow | null)[]) => all.filter((row) => row !== null));
  return {
    codec: rows.codec,
    get: (id: string, read: ReadOptions = {}): Promise<Stored<JoinTokenRow> | null> => rows.get(id, read),
    /** All that can be read: the very same array while none has changed. */
    list: async (signal: AbortSignal): Promise<readonly JoinTokenRow[]> => onlyReadable(await mirror.read(signal)),
    /** The record removes itself about 8 days later: a week and more after the token expired. */
    create: async (row: JoinTokenRow, write: JoinableRecordWrite = {}): Promise<WriteOutcome> => {
      const lease = await shared.now(write);
      return rows.createOrJoin(row.id, row, { ...write, lease }).catch((error: unknown) => {
        shared.forget();
        throw error;
      });
    },
    replace: (
      stored: Stored<JoinTokenRow>,
      value: JoinTokenRow,
      write: JoinableRecordWrite = {},
    ): Promise<WriteOutcome> =>
      rows.replaceOrJoin(value.id, { value, expected: stored.modRevision, lease: stored.lease }, write),
  };
};
export type JoinTokensStore = ReturnType<typeof createJoinTokensStore>;
