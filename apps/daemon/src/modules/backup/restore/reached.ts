/** How far the revisions of this cluster have come, for a restore that must give none out again. */
import type { RestoreOperation, RestoreVoter } from '@quorate/core/restore/operation';
import { beginningOf, highest } from '@quorate/core/restore/revision-bump';
import type { RestoreReadiness } from '@quorate/core/restore/wire';
import type { Journal } from './journal';
import type { RestoreStore } from './store';

type Knowing = {
  readonly selfName: string;
  readonly journal: Journal;
  readonly store: Pick<RestoreStore, 'revision'>;
  readonly host: () => Promise<Pick<RestoreReadiness, 'recovered'>>;
  readonly readinessOf: (replicaUrl: string, signal: AbortSignal) => Promise<RestoreReadiness>;
};

/** A restore that was taken back has had higher revisions than the data that are served now. */
export const reachedNow = async (
  own: Knowing,
  voters: readonly RestoreVoter[],
  signal: AbortSignal,
): Promise<Pick<RestoreOperation, 'reachedRevision'>> => {
  // Asked, not remembered: just after another restore nothing is known of the others yet.
  const others = await Promise.all(
    voters.flatMap(({ name, replicaUrl }) => (name === own.selfName ? [] : [own.readinessOf(replicaUrl, signal)])),
  );
  const recovered = [await own.host(), ...others].map((one) => BigInt(one.recovered?.firstRevision ?? 0));
  return {
    reachedRevision: String(
      highest([await own.store.revision(signal), beginningOf(own.journal.current()?.operation), ...recovered]),
    ),
  };
};

/** The generation that a restore or an undo begins. The number of a recovery that was undone on any voter is not used again. */
export const nextGeneration = async (
  own: Knowing & { readonly generation: number },
  voters: readonly RestoreVoter[],
  signal: AbortSignal,
): Promise<number> => {
  // A voter that does not answer makes the operation fail when it is prepared.
  const answers = await Promise.all(
    voters.map(({ name, replicaUrl }) =>
      name === own.selfName ? own.host() : own.readinessOf(replicaUrl, signal).catch(() => null),
    ),
  );
  return Math.max(own.generation, ...answers.map((one) => one?.recovered?.generation ?? 0)) + 1;
};
