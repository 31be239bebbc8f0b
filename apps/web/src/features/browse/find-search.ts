/** The search for the newest snapshot that has a record: one snapshot after the other, newest first. Pure. */
import type { LastSeenOutput } from '@quorate/core/api/browse';
import type { ApiFailure } from '../../lib/api-failure';

export type FindSearch = {
  /** `stopped`: by the reader, `over`: no older snapshot. */
  readonly phase: 'idle' | 'searching' | 'found' | 'stopped' | 'over' | 'failed';
  readonly searched: LastSeenOutput['searched'];
  readonly found: LastSeenOutput['found'];
  /** Where it goes on; null: nowhere. */
  readonly nextName: string | null;
  readonly failure: ApiFailure | null;
};

export const noSearch: FindSearch = { phase: 'idle', searched: [], found: null, nextName: null, failure: null };

/** It begins, or goes on with this snapshot. */
export const withStart = (search: FindSearch, nextName: string): FindSearch => ({
  ...search,
  phase: 'searching',
  found: null,
  failure: null,
  nextName,
});

/** One more answer; one that comes after a stop changes nothing. */
export const withAnswer = (search: FindSearch, answer: LastSeenOutput): FindSearch => {
  if (search.phase !== 'searching') return search;
  const phase = answer.found !== null ? 'found' : answer.nextName === null ? 'over' : 'searching';
  return {
    ...search,
    phase,
    searched: [...search.searched, ...answer.searched],
    found: answer.found,
    nextName: answer.nextName,
  };
};

export const withStop = (search: FindSearch): FindSearch =>
  search.phase === 'searching' ? { ...search, phase: 'stopped' } : search;

export const withFailure = (search: FindSearch, failure: ApiFailure): FindSearch =>
  search.phase === 'searching' ? { ...search, phase: 'failed', failure } : search;

export const outcomeWords = {
  there: 'Found',
  'not-there': 'Not found',
  elsewhere: 'Skipped: stored on another replica',
  broken: 'Skipped: failed to open',
} as const satisfies Record<LastSeenOutput['searched'][number]['outcome'], string>;

/** What came of it, in a sentence; empty while there is nothing to say. */
export const findWords = ({ phase, searched, found, nextName }: FindSearch): string => {
  const looked = searched.filter(({ outcome }) => outcome === 'there' || outcome === 'not-there').length;
  const skipped = searched.length - looked;
  const rest =
    skipped === 0 ? '' : ` ${skipped} ${skipped === 1 ? 'backup' : 'backups'} could not be searched on this replica.`;
  if (phase === 'searching') return `Searching ${nextName ?? 'the next backup'}…`;
  if (phase === 'found') return `The latest backup that contains this record is ${found?.name ?? ''}.${rest}`;
  if (phase === 'over')
    return `The record was not found in ${looked} searched ${looked === 1 ? 'backup' : 'backups'}.${rest}`;
  if (phase === 'stopped')
    return `Search stopped after ${searched.length} ${searched.length === 1 ? 'backup' : 'backups'}.`;
  return '';
};
