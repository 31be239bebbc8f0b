/** What of a snapshot is looked at, as it stands in the address: `/backups?browse=NAME&…`. Pure. */
import type { RecordChange } from '@quorate/core/api/browse';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import type { QueryChanges } from '../../lib/use-address-query';

/** What a snapshot is compared with when nothing else is said: the store as it is. */
export const LIVE = 'live';
export const CHANGES = ['added', 'removed', 'changed'] as const satisfies readonly RecordChange[];

export type BrowseAddress = {
  readonly snapshot: string;
  readonly view: 'records' | 'compare';
  /** Only records whose path begins with this, and contains that; empty: all. */
  readonly prefix: string;
  readonly text: string;
  /** "live", or the name of another snapshot. */
  readonly against: string;
  /** Only these differences; null: all. */
  readonly change: RecordChange | null;
  /** Also what the daemon keeps for itself. */
  readonly includeInternal: boolean;
  /** The record that is open; null: none. */
  readonly record: string | null;
};

/** From the query string; what makes no sense is left out. Null: it names no snapshot. */
export const readBrowseAddress = (query: Pick<URLSearchParams, 'get'>): BrowseAddress | null => {
  const snapshot = query.get('browse') ?? '';
  if (snapshotTimeOf(snapshot) === null) return null;
  const against = query.get('against') ?? LIVE;
  return {
    snapshot,
    view: query.get('view') === 'compare' ? 'compare' : 'records',
    prefix: query.get('prefix') ?? '',
    text: query.get('text') ?? '',
    against: snapshotTimeOf(against) === null ? LIVE : against,
    change: CHANGES.find((one) => one === query.get('change')) ?? null,
    includeInternal: query.get('includeInternal') === '1',
    record: query.get('record') || null,
  };
};

/** The address of a view, to be opened in a new tab or sent. */
export const browseHref = (at: Partial<BrowseAddress> & Pick<BrowseAddress, 'snapshot'>): string => {
  const query = new URLSearchParams({ browse: at.snapshot });
  for (const [name, value] of Object.entries(browseChanges(at))) if (value !== null) query.set(name, value);
  return `/backups?${query}`;
};

/** The same as changes of the address that is open; what is not named stays. */
export const browseChanges = ({
  view,
  prefix,
  text,
  against,
  change,
  includeInternal,
  record,
}: Partial<BrowseAddress>): QueryChanges => ({
  ...(view === undefined ? {} : { view: view === 'records' ? null : view }),
  ...(prefix === undefined ? {} : { prefix: prefix || null }),
  ...(text === undefined ? {} : { text: text || null }),
  ...(against === undefined ? {} : { against: against === LIVE ? null : against }),
  ...(change === undefined ? {} : { change }),
  ...(includeInternal === undefined ? {} : { includeInternal: includeInternal ? '1' : null }),
  ...(record === undefined ? {} : { record }),
});
