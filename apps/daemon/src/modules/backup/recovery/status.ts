/** Derives the API's status of this host's latest quorum recovery. */
import type { Recovery } from '@quorate/core/api/recovery';
import { hasSetAsideData } from '@quorate/kit/set-aside';
import type { RecoveryJournal, RecoveryRequest } from './journal';
import { readRecoveryState } from './recovery-state';

/** Combines the journal's request with the state file into the API's description of a recovery. */
export const describeRecovery = async (dataDir: string, request: RecoveryRequest): Promise<Recovery> => {
  const state = await readRecoveryState(dataDir);
  // The state file may still describe an earlier recovery if this one has only just been requested.
  const matchingState = state?.toGeneration === request.parameters.toGeneration ? state : null;
  return {
    kind: request.kind,
    by: request.by.name,
    requestedAt: new Date(request.requestedAtMs).toISOString(),
    outcome: request.outcome,
    phase: matchingState?.phase ?? null,
    fromGeneration: request.parameters.fromGeneration,
    toGeneration: request.parameters.toGeneration,
    losses: [...request.parameters.losses],
    verification: matchingState?.summary ?? null,
    folder: matchingState?.folder ?? null,
    problem: request.problem,
    isPast: request.isPast,
    steps: request.steps.map(({ atMs, text }) => ({ at: new Date(atMs).toISOString(), text })),
  };
};

type UndoDeps = {
  readonly dataDir: string;
  readonly journal: Pick<RecoveryJournal, 'current'>;
  readonly voters: () => number;
  readonly generation: number;
};

/**
 * Returns why the latest recovery cannot be undone through the API, or null if it can. `quorated recover undo`, run as
 * root on the host, has fewer restrictions.
 */
export const findUndoBlocker = async ({ dataDir, journal, voters, generation }: UndoDeps): Promise<string | null> => {
  const request = journal.current();
  if (request === null || request.kind === 'undo' || request.outcome === 'failed')
    return 'there is no recovery to undo';
  if (request.outcome === 'open') return 'the recovery is still in progress';
  if (request.parameters.toGeneration !== generation)
    return 'the cluster has been restored or recovered again since this recovery';
  const state = await readRecoveryState(dataDir);
  if (state?.phase !== 'done' || state.folder === null || !(await hasSetAsideData(dataDir, state.folder)))
    return 'the data from before the recovery is no longer on this host';
  if (voters() > 1)
    return 'other replicas have joined since the recovery, and their data would be lost; remove those replicas first';
  return null;
};
