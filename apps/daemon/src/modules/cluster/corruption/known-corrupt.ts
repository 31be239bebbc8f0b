import type { Fence } from './fence';
import type { CorruptRow } from './store';

/** What this replica knows of members that were named; its own fence stands also while its etcd does not. */
export type KnownCorrupt = {
  readonly rows: () => readonly CorruptRow[];
  readonly learn: (rows: readonly CorruptRow[]) => void;
  readonly fence: () => Fence | null;
};

export const createKnownCorrupt = (fence: () => Fence | null): KnownCorrupt => {
  let rows: readonly CorruptRow[] = [];
  return {
    rows: () => {
      const own = fence()?.found;
      return own === undefined || rows.some(({ memberId }) => memberId === own.memberId) ? rows : [...rows, own];
    },
    learn: (next) => {
      rows = next;
    },
    fence,
  };
};
