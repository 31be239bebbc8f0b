/**
 * The state transitions of the search for the latest backup that contains a record. `useFindRecord` searches one backup
 * at a time, newest first.
 */
import type { LastSeenOutput } from '@quorate/core/api/browse';
import type { ApiFailure } from '../../lib/api-failure';

export type RecordSearch = {
  /** `stopped` means that the user stopped the search. `exhausted` means that no older backup is left. */
  readonly phase: 'idle' | 'searching' | 'found' | 'stopped' | 'exhausted' | 'failed';
  readonly searched: LastSeenOutput['searched'];
  readonly found: LastSeenOutput['found'];
  /** The next backup to search, or null if there is none. */
  readonly nextName: string | null;
  readonly failure: ApiFailure | null;
};

export const idleSearch: RecordSearch = { phase: 'idle', searched: [], found: null, nextName: null, failure: null };

/** Starts or resumes the search at the backup `nextName`. */
export const withStart = (search: RecordSearch, nextName: string): RecordSearch => ({
  ...search,
  phase: 'searching',
  found: null,
  failure: null,
  nextName,
});

/** Applies the response for one backup. A response that arrives after the search was stopped is ignored. */
export const withResponse = (search: RecordSearch, response: LastSeenOutput): RecordSearch => {
  if (search.phase !== 'searching') return search;
  const phase = response.found !== null ? 'found' : response.nextName === null ? 'exhausted' : 'searching';
  return {
    ...search,
    phase,
    searched: [...search.searched, ...response.searched],
    found: response.found,
    nextName: response.nextName,
  };
};

/** Stops a running search. */
export const withStop = (search: RecordSearch): RecordSearch =>
  search.phase === 'searching' ? { ...search, phase: 'stopped' } : search;

/** Marks a running search as failed. */
export const withFailure = (search: RecordSearch, failure: ApiFailure): RecordSearch =>
  search.phase === 'searching' ? { ...search, phase: 'failed', failure } : search;

export const outcomeLabels = {
  found: 'Found',
  'not-found': 'Not found',
  'not-local': 'Skipped: stored on another host',
  corrupt: 'Skipped: failed to open',
} as const satisfies Record<LastSeenOutput['searched'][number]['outcome'], string>;

/** Describes the progress or result of the search. Returns an empty string if the search is idle or has failed. */
export const describeSearch = ({ phase, searched, found, nextName }: RecordSearch): string => {
  const searchedCount = searched.filter(({ outcome }) => outcome === 'found' || outcome === 'not-found').length;
  const skipped = searched.length - searchedCount;
  const skippedNote =
    skipped === 0 ? '' : ` ${skipped} ${skipped === 1 ? 'backup' : 'backups'} could not be searched on this host.`;
  if (phase === 'searching') return `Searching ${nextName ?? 'the next backup'}…`;
  if (phase === 'found') return `The latest backup that contains this record is ${found?.name ?? ''}.${skippedNote}`;
  if (phase === 'exhausted')
    return `The record was not found in ${searchedCount} searched ${searchedCount === 1 ? 'backup' : 'backups'}.${skippedNote}`;
  if (phase === 'stopped')
    return `Search stopped after ${searched.length} ${searched.length === 1 ? 'backup' : 'backups'}.`;
  return '';
};
