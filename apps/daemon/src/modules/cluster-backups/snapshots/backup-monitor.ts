/**
 * Caches the backup status for health checks and metrics, which must not wait for etcd. Background loops in the
 * snapshot service refresh the cached values.
 */

import type { BackupState } from '@quorate/core/cluster-backups/snapshots/catalog';
import type { BackupRedundancy } from '@quorate/core/cluster-backups/snapshots/merge-copies';
import type { BackupStatus } from '@quorate/core/cluster-backups/snapshots/reports';
import { isVerified } from '@quorate/core/cluster-backups/snapshots/verification';
import type { KitProblem } from '@quorate/core/cluster-restore/recovery/kit';
import { type BackupHealth, NO_BACKUPS } from '@quorate/core/health/backup-health';
import { withSteps } from '@quorate/core/steps/advice';
import type { Clock } from '@quorate/kit/clock';
import { memoizeLast } from '@quorate/kit/memoize';
import type { BackupsStore, FoundSnapshot } from './store';

type ClusterBackupStatus = Pick<BackupHealth, 'continuous' | 'hasSharedRepository'> & {
  readonly states: readonly BackupState[];
  readonly status: Pick<BackupStatus, 'newestVerifiedAgeMs' | 'newestOffHostAgeMs' | 'targetAgeMs' | 'objectLock'>;
  readonly places: BackupRedundancy;
  /** The problem with the latest recovery kit, or null if there is none. */
  readonly kit: KitProblem | null;
};

/** Creates the in-memory tracker that provides the backup health input and the backup metrics. */
export const createBackupMonitor = (clock: Pick<Clock, 'now'>) => {
  let health: BackupHealth = { ...NO_BACKUPS, sinceMs: clock.now() };
  let localState: BackupState | null = null;
  let offHostAtMs: number | null = null;
  let newest: { readonly sizeBytes: number; readonly durationMs: number } | null = null;
  let failures = 0;
  let hasClusterStatus = false;
  const followUpFailures = { 'off-site': 0, ping: 0 };
  const toAge = (atMs: number | null): number | null => (atMs === null ? null : Math.max(0, clock.now() - atMs));
  const toTime = (ageMs: number | null): number | null => (ageMs === null ? null : clock.now() - ageMs);
  return {
    /** Stores the latest cluster-wide backup status. */
    updateClusterStatus: ({
      states,
      status,
      places,
      kit,
      hasSharedRepository,
      continuous,
    }: ClusterBackupStatus): void => {
      hasClusterStatus = true;
      offHostAtMs = toTime(status.newestOffHostAgeMs);
      health = {
        ...health,
        newestVerifiedAtMs: toTime(status.newestVerifiedAgeMs),
        targetAgeMs: status.targetAgeMs,
        failing: states.flatMap(({ replica, lastFailure, failuresInRow }) =>
          lastFailure === null || failuresInRow === 0
            ? []
            : [{ name: replica, failuresInRow, ...lastFailure, hint: toHint(lastFailure) }],
        ),
        following: states.flatMap(listFollowUpFailures),
        ...places,
        heldRetention: findDeferredRetention(states),
        kit,
        hasBucket: states.some(({ offSite }) => offSite !== undefined),
        lifecycleProblems: [...new Set(states.flatMap(({ offSite }) => offSite?.lifecycleProblems ?? []))],
        hasSharedRepository,
        continuous,
        objectLock: status.objectLock,
      };
    },
    /** Stores this replica's backup state. */
    updateLocalState: (state: BackupState): void => {
      localState = state;
    },
    taken: (manifest: { readonly sizeBytes: number; readonly durationMs: number }): void => {
      newest = manifest;
    },
    failed: (): void => {
      failures += 1;
    },
    /** Counts a failed upload or success ping. */
    countFollowUpFailure: (step: keyof typeof followUpFailures): void => {
      followUpFailures[step] += 1;
    },
    health: (): BackupHealth => health,
    /** Returns the metrics. Counters cover this replica since its start. Null means unknown or not applicable. */
    getMetrics: () => ({
      lastSuccessAtMs: localState?.lastSuccessAtMs ?? null,
      failures,
      offSiteFailures: followUpFailures['off-site'],
      pingFailures: followUpFailures.ping,
      lastSizeBytes: newest?.sizeBytes ?? null,
      lastDurationMs: newest?.durationMs ?? null,
      newestVerifiedAgeMs: toAge(health.newestVerifiedAtMs),
      newestOffHostAgeMs: toAge(offHostAtMs),
      targetAgeMs: health.targetAgeMs,
      isKitCurrent: hasClusterStatus ? health.kit === null : null,
    }),
  };
};
export type BackupMonitor = ReturnType<typeof createBackupMonitor>;

/** Returns the deferred retention of the first replica that has one. All replicas follow the same policy. */
const findDeferredRetention = (states: readonly BackupState[]): BackupHealth['heldRetention'] =>
  states.flatMap(({ policy, desiredRetention }) =>
    desiredRetention == null ? [] : [{ kept: policy.retention, desired: desiredRetention }],
  )[0] ?? null;

const listFollowUpFailures = ({ replica, offSite, ping }: BackupState): BackupHealth['following'] =>
  [
    { kind: 'off-site' as const, place: offSite?.place ?? '', followUp: offSite },
    { kind: 'ping' as const, place: '', followUp: ping },
  ].flatMap(({ kind, place, followUp }) => {
    const { lastFailure = null, failuresInRow = 0 } = followUp ?? {};
    return lastFailure === null
      ? []
      : [
          {
            kind,
            name: replica,
            place,
            message: lastFailure.message,
            hint: toHint(lastFailure),
            atMs: lastFailure.atMs,
            failuresInRow,
          },
        ];
  });

type CorruptSnapshot = {
  readonly replica: string;
  readonly name: string;
  readonly check: string;
  readonly detail: string;
  readonly hasOther: boolean;
};

/**
 * Creates a cache of the snapshot copies in the cluster that failed verification. The health checks read it every
 * second.
 */
export const createCorruptSnapshotCache = (store: Pick<BackupsStore, 'readCached'>) => {
  const findCorrupt = memoizeLast(findCorruptSnapshots);
  let corrupt: readonly CorruptSnapshot[] = [];
  return {
    /** Returns the result of the last refresh. */
    now: () => corrupt,
    refresh: async (signal: AbortSignal): Promise<void> => {
      corrupt = findCorrupt(await store.readCached(signal));
    },
  };
};

export type CorruptSnapshotCache = ReturnType<typeof createCorruptSnapshotCache>;

/** Returns the copies that failed verification. `hasOther` is true if a verified copy with the same name exists. */
export const findCorruptSnapshots = (entries: readonly FoundSnapshot[]): CorruptSnapshot[] => {
  const verifiedNames = new Set(
    entries.flatMap(({ name, record }) =>
      record?.verification != null && isVerified(record.verification) ? [name] : [],
    ),
  );
  return entries.flatMap(({ replica, name, record }) => {
    const failed = record?.verification?.checks.find(({ outcome }) => outcome === 'failed');
    return failed === undefined
      ? []
      : [{ replica, name, check: failed.check, detail: failed.detail, hasOther: verifiedNames.has(name) }];
  });
};

const toHint = ({ hint, steps }: NonNullable<BackupState['lastFailure']>) => hint && withSteps(hint, steps);
