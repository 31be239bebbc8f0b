// An in-memory table that keeps records sorted, so that the API can paginate users, sessions and API tokens without
// sorting them for every request.

import { partitionPoint } from '@quorate/core/api/search';
import type { Stored } from '../../../platform/store/records';

/**
 * The order of a paginated list. `getKey` returns the sort key of a record, and the key of a page's last record is the
 * cursor for the next page. `cursorPattern` matches valid cursors.
 */
export type PageOrder<T> = { readonly getKey: (record: T) => string; readonly cursorPattern: RegExp };

/** Orders records by creation time, newest first, and then by ID. */
export const newestFirst: PageOrder<{ readonly createdAtMs: number; readonly id: string }> = {
  getKey: (record) => `${(9_999_999_999_999 - record.createdAtMs).toString().padStart(13, '0')}.${record.id}`,
  cursorPattern: /^\d{13}\.[0-9a-z]{1,64}$/,
};

export const byUserName: PageOrder<{ readonly userName: string }> = {
  getKey: ({ userName }) => `name.${userName}`,
  cursorPattern: /^name\.[a-z0-9][a-z0-9._@-]{0,63}$/,
};

/** Creates a table of records by ID. The sorted list is built on first use and then updated with every change. */
export const createOrderedTable = <T>({ getKey }: PageOrder<T>) => {
  const byId = new Map<string, Stored<T>>();
  let sorted: Stored<T>[] | null = null;
  const lowerBound = (records: readonly Stored<T>[], key: string): number =>
    partitionPoint(records, ({ value }) => getKey(value) >= key);
  const inOrder = (): readonly Stored<T>[] => {
    sorted ??= [...byId.values()]
      .map((record) => ({ record, key: getKey(record.value) }))
      .sort((a, b) => (a.key < b.key ? -1 : 1))
      .map(({ record }) => record);
    return sorted;
  };
  return {
    byId: byId as ReadonlyMap<string, Stored<T>>,
    /** Returns the records in order. The array is modified in place when the table changes. */
    inOrder,
    /** Returns the first record whose sort key is greater than or equal to `key`. */
    from: (key: string): Stored<T> | undefined => inOrder()[lowerBound(inOrder(), key)],
    /** Inserts or replaces a record, or deletes it if `record` is null. */
    put: (id: string, record: Stored<T> | null): void => {
      const before = byId.get(id);
      if (before !== undefined) sorted?.splice(sorted.indexOf(before), 1);
      if (record === null) return void byId.delete(id);
      byId.set(id, record);
      sorted?.splice(lowerBound(sorted, getKey(record.value)), 0, record);
    },
  };
};
