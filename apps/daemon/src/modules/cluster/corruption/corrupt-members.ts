import type { Fence } from './fence';
import type { CorruptMemberRecord } from './store';

/**
 * This replica's in-memory list of members that are marked as corrupt. The list includes the replica itself if it is
 * fenced, even though its etcd is stopped.
 */
export type CorruptMembers = {
  readonly records: () => readonly CorruptMemberRecord[];
  readonly update: (records: readonly CorruptMemberRecord[]) => void;
  readonly fence: () => Fence | null;
};

/** Creates an empty list. `fence` returns this replica's own fence, or null if it is not fenced. */
export const createCorruptMembers = (fence: () => Fence | null): CorruptMembers => {
  let records: readonly CorruptMemberRecord[] = [];
  return {
    records: () => {
      const local = fence()?.found;
      return local === undefined || records.some(({ memberId }) => memberId === local.memberId)
        ? records
        : [...records, local];
    },
    update: (next) => {
      records = next;
    },
    fence,
  };
};
