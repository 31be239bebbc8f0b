import { firstWhere } from '@quorate/core/api/search';
import type { Stored } from '../../../platform/store/records';

/** How a list is ordered: by a text of each row; the last one of a page is the cursor of the next. */
export type PageOrder<T> = { readonly keyOf: (row: T) => string; readonly cursorForm: RegExp };

/** The newest first. */
export const newestFirst: PageOrder<{ readonly createdAtMs: number; readonly id: string }> = {
  keyOf: (row) => `${(9_999_999_999_999 - row.createdAtMs).toString().padStart(13, '0')}.${row.id}`,
  cursorForm: /^\d{13}\.[0-9a-z]{1,64}$/,
};

export const byUserName: PageOrder<{ readonly userName: string }> = {
  keyOf: ({ userName }) => `name.${userName}`,
  cursorForm: /^name\.[a-z0-9][a-z0-9._@-]{0,63}$/,
};

/** Records by their ids, and in the order of their list: sorted when that is first asked for, and kept so through each change. */
export const createOrderedTable = <T>({ keyOf }: PageOrder<T>) => {
  const byId = new Map<string, Stored<T>>();
  let sorted: Stored<T>[] | null = null;
  const placeIn = (rows: readonly Stored<T>[], key: string): number =>
    firstWhere(rows, ({ value }) => keyOf(value) >= key);
  const inOrder = (): readonly Stored<T>[] => {
    sorted ??= [...byId.values()]
      .map((row) => ({ row, key: keyOf(row.value) }))
      .sort((one, other) => (one.key < other.key ? -1 : 1))
      .map(({ row }) => row);
    return sorted;
  };
  return {
    byId: byId as ReadonlyMap<string, Stored<T>>,
    /** It changes with the table. */
    inOrder,
    /** The first whose key in the order is not before this one. */
    from: (key: string): Stored<T> | undefined => inOrder()[placeIn(inOrder(), key)],
    /** Null: it is gone. */
    put: (id: string, row: Stored<T> | null): void => {
      const before = byId.get(id);
      if (before !== undefined) sorted?.splice(sorted.indexOf(before), 1);
      if (row === null) return void byId.delete(id);
      byId.set(id, row);
      sorted?.splice(placeIn(sorted, keyOf(row.value)), 0, row);
    },
  };
};
