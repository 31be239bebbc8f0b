import type { Snapshot } from '@quorate/core/api/backups';
import type { QueryChanges } from '../../lib/use-address-query';
import { SNAPSHOT_STATES, type SnapshotState } from './snapshot-looks';

export type SnapshotFilter = {
  readonly state?: SnapshotState /** Taken on this day, in UTC. */;
  readonly day?: string;
};

export const NO_FILTER: QueryChanges = { state: null, day: null, search: null };

/** From the query string; what makes no sense is left out. */
export const readSnapshotFilter = (query: Pick<URLSearchParams, 'get'>): SnapshotFilter => {
  const state = SNAPSHOT_STATES.find((one) => one === query.get('state'));
  const day = query.get('day') ?? '';
  return { ...(state ? { state } : {}), ...(/^\d{4}-\d{2}-\d{2}$/.test(day) ? { day } : {}) };
};

export const isFiltered = (filter: SnapshotFilter): boolean => Object.keys(filter).length > 0;

/** Taken that day, or still as good as one of that day. */
export const fits = (
  snapshot: Pick<Snapshot, 'state' | 'takenAt' | 'currentAt'>,
  { state, day }: SnapshotFilter,
): boolean =>
  (state === undefined || snapshot.state === state) &&
  (day === undefined || (snapshot.takenAt.slice(0, 10) <= day && day <= snapshot.currentAt.slice(0, 10)));
