/** Derives the API's status of this host's latest quorum recovery. */
import type { Recovery } from '@quorate/core/api/recovery';
import type { RecoveryRequest } from './journal';
import { readRecoveryState } from './recovery-state';

/** Combines the journal's request with the state file into the API's description of a recovery. */
export const describeRecovery = async (dataDir: string, request: RecoveryRequest): Promise<Recovery> => {
  const state = await readRecoveryState(dataDir);
  // The state file may still describe an earlier recovery if this one has only just been requested.
  const matchingState = state?.toGeneration === request.parameters.toGeneration ? state : null;
  return {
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
