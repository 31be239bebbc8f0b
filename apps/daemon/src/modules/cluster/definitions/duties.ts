import { type Duties, DutiesSchema, NO_DUTIES } from '@quorate/core/cluster/duties';
import { isAppError } from '@quorate/core/errors/app-error';
import type { Op } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, modifyRecord, type RecordsEtcd } from '../../../platform/store/records';

/** The new duties, and further operations to commit in the same transaction. */
type DutiesUpdate = { readonly duties: Duties; readonly extraOps?: readonly Op[] };

/**
 * Creates the store of the single record that holds leadership preferences and maintenance periods. An unreadable
 * record counts as empty, and the next change overwrites it.
 */
export const createDutiesStore = (etcd: RecordsEtcd) => {
  const codec = createCodec(DutiesSchema);
  const read = async (call: { readonly signal: AbortSignal; readonly serializable?: boolean }) => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.duties, call));
    try {
      return {
        duties: kv === null ? NO_DUTIES : codec.decode(kv).value,
        unreadable: [],
      };
    } catch (error) {
      if (!isAppError(error, 'RECORD_UNREADABLE')) throw error;
      return { duties: NO_DUTIES, unreadable: [keys.duties] };
    }
  };
  return {
    /** Reads the duties from the local member, which works without a quorum. */
    readLocal: (signal: AbortSignal) => read({ signal, serializable: true }),
    /**
     * Updates the duties with a compare-and-swap, and calls `decide` again after a conflict. `decide` returns null to
     * change nothing. Resolves to the resulting duties.
     */
    change: async (decide: (duties: Duties) => Promise<DutiesUpdate | null>, signal: AbortSignal): Promise<Duties> => {
      const { after } = await modifyRecord(
        etcd,
        { key: keys.duties, codec, ifUnreadable: null, signal },
        async (before) => {
          const update = await decide(before ?? NO_DUTIES);
          return update && { value: update.duties, extraOps: update.extraOps ?? [] };
        },
      );
      return after ?? NO_DUTIES;
    },
  };
};
export type DutiesStore = ReturnType<typeof createDutiesStore>;
