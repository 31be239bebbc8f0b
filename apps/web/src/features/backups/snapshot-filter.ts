// The filter of the backup list, which is stored in the `state` and `day` URL parameters.

import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import type { QueryChanges } from '../../lib/use-query-params';
import { SNAPSHOT_STATES, type SnapshotState } from './snapshot-labels';

export type SnapshotFilter = {
  readonly state?: SnapshotState;
  /** A UTC day (YYYY-MM-DD) that the backup must cover. */
  readonly day?: string;
};

/** The URL changes that clear the filter and the search. */
export const NO_SNAPSHOT_FILTER: QueryChanges = { state: null, day: null, search: null };

/** Reads the filter from the query string. Invalid values are ignored. */
export const readSnapshotFilter = (query: Pick<URLSearchParams, 'get'>): SnapshotFilter => {
  const state = SNAPSHOT_STATES.find((candidate) => candidate === query.get('state'));
  const day = query.get('day') ?? '';
  return { ...(state ? { state } : {}), ...(/^\d{4}-\d{2}-\d{2}$/.test(day) ? { day } : {}) };
};

export const hasSnapshotFilter = (filter: SnapshotFilter): boolean => Object.keys(filter).length > 0;

/**
 * Returns true if the backup matches the filter. A backup matches a day if it was created on that day or was still up
 * to date on it.
 */
export const matchesFilter = (
  snapshot: Pick<Snapshot, 'state' | 'takenAt' | 'currentAt'>,
  { state, day }: SnapshotFilter,
): boolean =>
  (state === undefined || snapshot.state === state) &&
  (day === undefined || (snapshot.takenAt.slice(0, 10) <= day && day <= snapshot.currentAt.slice(0, 10)));
