/** Stores the latest replacement of each host, by the host's name. */
import { OldNetworkSchema } from '@quorate/core/hosts/network/takeover';
import type { Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { createRecords, type RecordsEtcd } from '../../../platform/store/records';

// @stored etcd/hosts/replacements
export const ReplacementRecordSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  /** Derived from the idempotency keys of the requests that started or continued the replacement. */
  requestIds: z.array(z.string()),
  /** `invited` means that the old host is completely removed. The API derives the progress of the new host. */
  phase: z.enum(['removing', 'invited', 'finished', 'canceled']),
  by: z.string(),
  startedAtMs: z.number(),
  replica: z.enum(['voter', 'standby']).nullable(),
  isNode: z.boolean(),
  /** The old host's etcd member. No other member is ever removed. */
  memberId: z.string().nullable(),
  /** True if the old host stored VM backups, which the new host may have on a surviving disk. */
  hadBackups: z.boolean(),
  /** Copied from the report of the old host, which the new host overwrites. Removed once it is taken over. */
  network: OldNetworkSchema.optional(),
  /** The latest `host.replace` job. */
  jobId: z.string().optional(),
});
export type ReplacementRecord = z.infer<typeof ReplacementRecordSchema>;

type Update = { readonly value: ReplacementRecord; readonly extraOps?: readonly Op[] };

export const createReplacementsStore = (etcd: RecordsEtcd) => {
  const records = createRecords(etcd, { schema: ReplacementRecordSchema, ...keysForKind('hosts/replacements') });
  return {
    get: async (name: string, signal: AbortSignal) => (await records.get(name, { signal }))?.value ?? null,
    list: async (signal: AbortSignal) => (await records.list({ signal })).records.map(({ value }) => value),
    /**
     * Updates a record with compare-and-swap, and calls `decide` again after a conflict. `decide` returns the record
     * that it was given to change nothing. Returns the resulting record.
     */
    change: async (
      name: string,
      decide: (record: ReplacementRecord | null) => Promise<Update>,
      signal: AbortSignal,
    ): Promise<ReplacementRecord> => {
      const plan = async (current: ReplacementRecord | null) => {
        const update = await decide(current);
        return update.value === current ? null : update;
      };
      // `decide` always returns a record.
      return (await records.modify(name, plan, { signal })).after as ReplacementRecord;
    },
  };
};
export type ReplacementsStore = ReturnType<typeof createReplacementsStore>;

export const isOpen = ({ phase }: ReplacementRecord): boolean => phase === 'removing' || phase === 'invited';
