/** Finds the highest revision and generation that this cluster has used, so that a restore never reuses them. */
import type { RestoreOperation, RestoreVoter } from '@quorate/core/cluster-restore/restore/operation';
import { firstRestoredRevision, maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import type { RestoreReadiness } from '@quorate/core/cluster-restore/restore/wire';
import type { Journal } from './journal';
import type { RestoreStore } from './store';

type HighWaterMarkDeps = {
  readonly selfName: string;
  readonly journal: Journal;
  readonly store: Pick<RestoreStore, 'revision'>;
  readonly host: () => Promise<Pick<RestoreReadiness, 'recovered'>>;
  readonly fetchReadiness: (replicaUrl: string, signal: AbortSignal) => Promise<RestoreReadiness>;
};

/**
 * Returns the highest known revision. This can be higher than the current revision, because a restore or a recovery
 * that was undone has used higher revisions. Throws if a voter does not respond.
 */
export const findHighestRevision = async (
  deps: HighWaterMarkDeps,
  voters: readonly RestoreVoter[],
  signal: AbortSignal,
): Promise<Pick<RestoreOperation, 'reachedRevision'>> => {
  // Ask the voters instead of using cached status, which is empty right after another restore.
  const others = await Promise.all(
    voters.flatMap(({ name, replicaUrl }) => (name === deps.selfName ? [] : [deps.fetchReadiness(replicaUrl, signal)])),
  );
  const recoveryRevisions = [await deps.host(), ...others].map((readiness) =>
    BigInt(readiness.recovered?.firstRevision ?? 0),
  );
  return {
    reachedRevision: String(
      maxRevision([
        await deps.store.revision(signal),
        firstRestoredRevision(deps.journal.current()?.operation),
        ...recoveryRevisions,
      ]),
    ),
  };
};

/**
 * Returns the generation that a restore or an undo starts. The generation of a recovery that was aborted on any voter is
 * not reused.
 */
export const nextGeneration = async (
  deps: HighWaterMarkDeps & { readonly generation: number },
  voters: readonly RestoreVoter[],
  signal: AbortSignal,
): Promise<number> => {
  // An unreachable voter can be ignored here, because it makes the operation fail during preparation.
  const responses = await Promise.all(
    voters.map(({ name, replicaUrl }) =>
      name === deps.selfName ? deps.host() : deps.fetchReadiness(replicaUrl, signal).catch(() => null),
    ),
  );
  return Math.max(deps.generation, ...responses.map((readiness) => readiness?.recovered?.generation ?? 0)) + 1;
};
