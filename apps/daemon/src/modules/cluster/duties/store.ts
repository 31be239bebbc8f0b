import { type Duties, DutiesSchema, NO_DUTIES } from '@quorate/core/cluster/duties';
import { isAppError } from '@quorate/core/errors/app-error';
import type { Op } from '@quorate/etcd/api';
import { confirmedRead } from '../../../platform/store/confirmed-read';
import { keys } from '../../../platform/store/keys';
import { createCodec, type RecordsEtcd } from '../../../platform/store/records';
import { commit } from '../../../platform/store/txn';

/** The duties as they are to be, and what is written with them. */
type Changed = { readonly duties: Duties; readonly besides?: readonly Op[] };

/** Who is to lead and who is under maintenance: one record. One that cannot be read counts as none, and is replaced by the next change. */
export const createDutiesStore = (etcd: RecordsEtcd) => {
  const codec = createCodec(DutiesSchema);
  const read = async (call: { readonly signal: AbortSignal; readonly serializable?: boolean }) => {
    const kv = await confirmedRead(etcd, () => etcd.get(keys.duties, call));
    try {
      return {
        duties: kv === null ? NO_DUTIES : codec.decode(kv).value,
        revision: kv?.modRevision ?? 0n,
        unreadable: [],
      };
    } catch (error) {
      if (!isAppError(error, 'RECORD_UNREADABLE')) throw error;
      return { duties: NO_DUTIES, revision: kv?.modRevision ?? 0n, unreadable: [keys.duties] };
    }
  };
  return {
    /** As this member has them: works without a quorum. */
    known: (signal: AbortSignal) => read({ signal, serializable: true }),
    /** Asks `decide` again when somebody else was faster; null from it: nothing is to change. Resolves to what stands afterwards. */
    change: async (decide: (duties: Duties) => Promise<Changed | null>, signal: AbortSignal): Promise<Duties> => {
      for (;;) {
        const { duties, revision } = await read({ signal });
        const changed = await decide(duties);
        if (changed === null) return duties;
        const then: Op[] = [
          ...(changed.besides ?? []),
          { kind: 'put', key: keys.duties, value: codec.encode(changed.duties) },
        ];
        if (
          (
            await commit(
              { etcd },
              { compares: [{ kind: 'mod-revision', key: keys.duties, equals: revision }], then },
              { signal },
            )
          ).ok
        )
          return changed.duties;
      }
    },
  };
};
export type DutiesStore = ReturnType<typeof createDutiesStore>;
