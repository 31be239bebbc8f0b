/** Reads and writes the state of the backup browser, which is stored in the URL: `/backups?browse=NAME&…`. */

import type { RecordChange } from '@quorate/core/api/browse';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { pageLink } from '../../lib/page-link';
import type { QueryChanges } from '../../lib/use-query-params';

/** The default comparison target: the cluster's current data. */
export const LIVE = 'live';
export const CHANGES = ['added', 'removed', 'changed'] as const satisfies readonly RecordChange[];

export type BrowseParams = {
  readonly snapshot: string;
  readonly view: 'records' | 'compare';
  /**
   * Only records whose path starts with `prefix` and contains `text` are listed. An empty string matches all records.
   */
  readonly prefix: string;
  readonly text: string;
  /** The comparison target: "live" or the name of another backup. */
  readonly against: string;
  /** The type of difference to list, or null for all types. */
  readonly change: RecordChange | null;
  /** Whether to include the daemon's internal records. */
  readonly includeInternal: boolean;
  /** The path of the record that is open in the drawer, or null. */
  readonly record: string | null;
};

/** Reads the state from the query string and ignores invalid values. Returns null if there is no valid backup name. */
export const readBrowseParams = (query: Pick<URLSearchParams, 'get'>): BrowseParams | null => {
  const snapshot = query.get('browse') ?? '';
  if (parseSnapshotTime(snapshot) === null) return null;
  const against = query.get('against') ?? LIVE;
  return {
    snapshot,
    view: query.get('view') === 'compare' ? 'compare' : 'records',
    prefix: query.get('prefix') ?? '',
    text: query.get('text') ?? '',
    against: parseSnapshotTime(against) === null ? LIVE : against,
    change: CHANGES.find((candidate) => candidate === query.get('change')) ?? null,
    includeInternal: query.get('includeInternal') === '1',
    record: query.get('record') || null,
  };
};

/** Builds the URL of a view in the backup browser. */
export const browseHref = (params: Partial<BrowseParams> & Pick<BrowseParams, 'snapshot'>): string =>
  pageLink('/backups', { browse: params.snapshot, ...toQueryChanges(params) });

/**
 * Converts a partial state to changes of the current URL. Omitted fields stay unchanged, and default values remove
 * their parameter.
 */
export const toQueryChanges = ({
  view,
  prefix,
  text,
  against,
  change,
  includeInternal,
  record,
}: Partial<BrowseParams>): QueryChanges => ({
  ...(view === undefined ? {} : { view: view === 'records' ? null : view }),
  ...(prefix === undefined ? {} : { prefix: prefix || null }),
  ...(text === undefined ? {} : { text: text || null }),
  ...(against === undefined ? {} : { against: against === LIVE ? null : against }),
  ...(change === undefined ? {} : { change }),
  ...(includeInternal === undefined ? {} : { includeInternal: includeInternal ? '1' : null }),
  ...(record === undefined ? {} : { record }),
});
