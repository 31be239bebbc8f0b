/** The dependencies, state and helpers that `restore-service.ts` and `start-operation.ts` share. */
import type { RestorePlan } from '@quorate/core/api/restore';
import {
  isRestoreInProgress,
  type RestoreRecord,
  type RestoreRequester,
} from '@quorate/core/cluster-restore/restore/operation';
import type { ForwardedRestore, RestoreReadiness } from '@quorate/core/cluster-restore/restore/wire';
import { AppError } from '@quorate/core/errors/app-error';
import type { Feed } from '@quorate/kit/feed';
import type { CoordinateDeps } from './coordinate';
import type { Participant, ParticipantDeps } from './participant';
import { type PlanDeps, planRestore } from './plan';
import type { FollowerDeps } from './resolve-outcome';
import { hasPreviousData } from './swap';

export type RestoreServiceDeps = ParticipantDeps &
  Omit<PlanDeps, 'getLocalReadiness'> &
  Pick<CoordinateDeps, 'fetchProgress' | 'order' | 'clock' | 'createSafetyBackup'> &
  Pick<FollowerDeps, 'register' | 'getEtcdFailure'> & {
    /** The etcd cluster token of the current data. The token of the restored cluster is derived from it. */
    readonly clusterToken: string;
    /** The start of this replica's generation, in Unix milliseconds. */
    readonly generationSinceMs?: number | null;
    /** Returns this replica's readiness report, without the fields that come from the journal. */
    readonly host: () => Promise<Omit<RestoreReadiness, 'inProgress' | 'undoable'>>;
    /**
     * Returns the replica listener URL of another replica that has the backup. Returns null if this replica has the
     * backup, or no known replica does.
     */
    readonly findReplicaWithBackup: (name: string, signal: AbortSignal) => Promise<string | null>;
    /** Returns the error that names an open operation, which a restore must not interrupt, or null. */
    readonly findConflict: (signal: AbortSignal) => Promise<AppError | null>;
    readonly fetchPlan: (replicaUrl: string, name: string, signal: AbortSignal) => Promise<RestorePlan>;
    readonly forwardRequest: (
      replicaUrl: string,
      request: ForwardedRestore,
      signal: AbortSignal,
    ) => Promise<{ id: string }>;
  };

/**
 * A request for a restore or an undo. `id` becomes the operation's ID. A retried request has the same ID on every
 * replica.
 */
export type RestoreRequest = {
  readonly id: string;
  readonly by: RestoreRequester;
  /** True if the requester accepts the changes in advance. */
  readonly isAccepted?: boolean | undefined;
};

/** The dependencies and the in-memory state of the restore service. */
export type RestoreContext = RestoreServiceDeps & {
  readonly participant: Participant;
  /** The IDs of the operations that this process is coordinating. */
  readonly coordinating: Set<string>;
  /** The requests that are being handled, by ID. */
  readonly inFlightRequests: Map<string, Promise<{ id: string }>>;
  /** Set to a reason when the other replicas serve restored data that this replica cannot start with. */
  readonly leftBehindReason: Feed<string | null>;
};

/** Returns this replica's readiness report for the coordinator. */
export const getLocalReadiness = async (deps: RestoreServiceDeps): Promise<RestoreReadiness> => {
  const record = deps.journal.current();
  const canUndo = record !== null && (await canUndoRestore(deps, record));
  const inProgress = record !== null && isRestoreInProgress(record) ? record.operation.id : null;
  return { ...(await deps.host()), inProgress, undoable: canUndo ? record.operation.id : null };
};

/** Plans a restore from this replica's copy of the backup. */
export const planLocally = (deps: RestoreServiceDeps, name: string, signal: AbortSignal) =>
  planRestore({ ...deps, getLocalReadiness: () => getLocalReadiness(deps) }, name, signal);

/** Returns whether this replica has switched to the operation's data and still has the previous data. */
export const canUndoRestore = async (
  { etcdDir }: Pick<RestoreServiceDeps, 'etcdDir'>,
  { phase, operation }: RestoreRecord,
): Promise<boolean> => (phase === 'done' || phase === 'switched') && (await hasPreviousData(etcdDir, operation.id));

/**
 * Checks the text that the user typed.
 * @throws AppError `CONFIRMATION_REQUIRED` if it is not the expected text.
 */
export const requireConfirmation = (typed: string, expected: string, label: string): void => {
  if (typed === expected) return;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message: `this operation must be confirmed with the ${label}`,
    hint: `Review the plan, then send "confirm": ${JSON.stringify(expected)}.`,
  });
};
