/**
 * Holds this replica's backup state in memory, and publishes changes to etcd so that other replicas and the API can
 * read them. The in-memory state keeps working while etcd is unavailable.
 */

import { isDeepStrictEqual } from 'node:util';
import type { BackupState } from '@quorate/core/cluster-backups/snapshots/catalog';
import { isSameBucket } from '@quorate/core/cluster-backups/snapshots/off-site-location';
import { type AppError, errorChain } from '@quorate/core/errors/app-error';
import { stepsOf } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import type { Logger } from '@quorate/kit/logger';
import { tryGetFreeBytes } from './snapshot-dir';
import type { BackupsStore } from './store';

type StateDeps = {
  readonly store: Pick<BackupsStore, 'state' | 'changeState'>;
  readonly clock: Pick<Clock, 'now'>;
  readonly logger: Pick<Logger, 'warn'>;
  /**
   * Returns whether a directory is on the etcd data disk. Throws if it is unavailable. If absent, this is not checked.
   */
  readonly isOnDataDisk?: (dir: string) => Promise<boolean>;
  /** Called after a changed state has been written to etcd. */
  readonly onPublished: () => void;
};
type FollowUpStates = Pick<BackupState, 'offSite' | 'ping'>;

/**
 * These errors describe the control plane, which has its own checks. As a replica's failure, they would outlast the outage
 * until that replica's next backup, although another replica may create the next ones.
 */
const OUTAGE_CODES: readonly string[] = ['NO_QUORUM', 'NO_LEADER'];
/** Free space is published again only after it changes by more than this fraction. */
const FREE_SPACE_TOLERANCE = 0.1;

/** Creates the backup state of this replica. `initial` includes `offSite` and `ping` only if they are configured. */
export const createLocalBackupState = (
  { store, clock, logger, onPublished, isOnDataDisk }: StateDeps,
  initial: Pick<BackupState, 'replica' | 'policy' | 'fileRules' | 'explicitKeys' | 'offSite' | 'ping'>,
) => {
  let state: BackupState = {
    v: 1,
    ...initial,
    freeBytes: null,
    lastSuccessAtMs: null,
    lastFailure: null,
    failuresInRow: 0,
    nextAtMs: null,
  };
  let published: BackupState | null = null;
  /** The state that the previous process stored. Undefined until it has been loaded. */
  let stored: BackupState | null | undefined;

  const load = async (signal: AbortSignal): Promise<void> => {
    if (stored !== undefined) return;
    stored = await store.state(initial.replica, signal);
    const { lastSuccessAtMs = null, lastFailure = null, failuresInRow = 0 } = stored ?? {};
    // Results from before the load, while etcd was unavailable, are newer than the stored ones.
    if (state.lastSuccessAtMs === null && state.lastFailure === null)
      state = { ...state, lastSuccessAtMs, lastFailure, failuresInRow };
    state = withFollowUps(state, carryOverFollowUps(state, stored));
  };

  return {
    now: (): BackupState => state,
    load,
    succeeded: (): void => {
      state = { ...state, lastSuccessAtMs: clock.now(), lastFailure: null, failuresInRow: 0 };
    },
    failed: ({ code, message, hint, steps }: AppError): void => {
      if (OUTAGE_CODES.includes(code)) return;
      state = {
        ...state,
        lastFailure: { atMs: clock.now(), code, message, hint, ...stepsOf({ steps }) },
        failuresInRow: state.failuresInRow + 1,
      };
    },
    /** Records a problem that does not count as a failed backup. Returns false if nothing was recorded. */
    recordProblem: ({ code, message, hint, steps }: AppError): boolean => {
      if (OUTAGE_CODES.includes(code)) return false;
      if (state.lastFailure?.code === code && state.lastFailure.message === message) return false;
      state = { ...state, lastFailure: { atMs: clock.now(), code, message, hint, ...stepsOf({ steps }) } };
      return true;
    },
    /** Clears the last failure after its cause is resolved. */
    clearFailure: (): void => {
      state = { ...state, lastFailure: null, failuresInRow: 0 };
    },
    /** Updates the state of the upload or ping step. */
    updateFollowUp: (update: FollowUpStates): void => {
      state = { ...state, ...update };
    },
    /** Sets which follow-up steps are configured. A step that was configured before keeps its history. */
    configureFollowUps: (update: FollowUpStates): void => {
      state = withFollowUps(
        state,
        carryOverFollowUps(update, { offSite: state.offSite ?? stored?.offSite, ping: state.ping ?? stored?.ping }),
      );
    },
    setObjectLock: (objectLock: BackupState['objectLock']): void => {
      const { objectLock: _previous, ...rest } = state;
      state = objectLock === undefined ? rest : { ...rest, objectLock };
    },
    /** Records a new effective policy. */
    setPolicy: (update: Pick<BackupState, 'policy' | 'followedEdit' | 'desiredRetention'>): void => {
      state = { ...state, ...update };
    },
    setNextBackupTime: (nextAtMs: number | null): void => {
      state = { ...state, nextAtMs };
    },
    /** Writes the state to etcd if it has changed. Never throws; the next call retries a failed write. */
    publish: async (signal: AbortSignal): Promise<void> => {
      try {
        await load(signal);
        const { dir } = state.policy;
        const freeBytes = dir === '' ? null : await tryGetFreeBytes(dir);
        const onDataDisk = (await isOnDataDisk?.(dir).catch(() => undefined)) ?? state.isOnDataDisk;
        if (onDataDisk !== undefined) state = { ...state, isOnDataDisk: onDataDisk };
        const next = {
          ...state,
          freeBytes: isWithinTolerance(freeBytes, published?.freeBytes ?? null)
            ? (published?.freeBytes ?? null)
            : freeBytes,
        };
        if (isDeepStrictEqual(next, published)) return;
        await store.changeState(initial.replica, (before) => (isDeepStrictEqual(before, next) ? undefined : next), {
          signal,
        });
        published = next;
        onPublished();
      } catch (error) {
        if (!signal.aborted) logger.warn({ chain: errorChain(error) }, 'failed to save the backup status');
      }
    },
  };
};
export type LocalBackupState = ReturnType<typeof createLocalBackupState>;

type PreviousFollowUps = {
  readonly offSite?: BackupState['offSite'] | undefined;
  readonly ping?: BackupState['ping'] | undefined;
};

/** Gives each unattempted step its previous state. The upload state is carried over only for the same bucket. */
const carryOverFollowUps = ({ offSite, ping }: FollowUpStates, before: PreviousFollowUps | null): FollowUpStates => ({
  ...(offSite === undefined
    ? {}
    : {
        offSite:
          isUntried(offSite) && isSameBucket(before?.offSite?.place ?? '', offSite.place)
            ? (before?.offSite ?? offSite)
            : offSite,
      }),
  ...(ping === undefined ? {} : { ping: isUntried(ping) ? (before?.ping ?? ping) : ping }),
});

const isUntried = ({
  lastSuccessAtMs,
  lastFailure,
}: NonNullable<FollowUpStates['offSite'] | FollowUpStates['ping']>): boolean =>
  lastSuccessAtMs === null && lastFailure === null;

const withFollowUps = (
  { offSite: _offSite, ping: _ping, ...state }: BackupState,
  followUps: FollowUpStates,
): BackupState => ({ ...state, ...followUps });

const isWithinTolerance = (a: number | null, b: number | null): boolean =>
  a !== null && b !== null && Math.abs(a - b) <= FREE_SPACE_TOLERANCE * Math.max(a, b);
