/** How far the revisions of this cluster have come, for a restore that must give none out again. */
import type { RestoreOperation, RestoreVoter } from '@quorate/core/restore/operation';
import { beginningOf, highest } from '@quorate/core/restore/revision-bump';
import type { RestoreReadiness } from '@quorate/core/restore/wire';
import { without } from '@quorate/core/versions/features';
import type { RestoreStore } from '../../store/restore-store';
import type { Journal } from './journal';

type Knowing = {
  readonly selfName: string;
  readonly journal: Journal;
  readonly store: Pick<RestoreStore, 'revision'>;
  readonly readinessOf: (replicaUrl: string, signal: AbortSignal) => Promise<RestoreReadiness>;
};

/** Nothing while a voter would not go by it. A restore that was taken back has had higher revisions than the data that are served now. */
export const reachedNow = async (own: Knowing, voters: readonly RestoreVoter[], signal: AbortSignal): Promise<Pick<RestoreOperation, 'reachedRevision'>> => {
  // Asked, not remembered: just after another restore nothing is known of the others yet.
  const others = await Promise.all(voters.flatMap(({ name, replicaUrl }) => (name === own.selfName ? [] : [own.readinessOf(replicaUrl, signal)])));
  if (
    without(
      'rising-revisions',
      others.map(({ versions }) => ({ version: versions.quorate })),
    ).length > 0
  )
    return {};
  return { reachedRevision: String(highest([await own.store.revision(signal), beginningOf(own.journal.current()?.operation)])) };
};
