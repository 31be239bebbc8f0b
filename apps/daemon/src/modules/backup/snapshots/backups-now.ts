/** What this replica knows of the backups of its cluster: for its conditions and metrics, looked up now and then. */
import type { BackupStatus } from '@quorate/core/api/backups';
import type { BackupState } from '@quorate/core/backup/catalogue';
import type { BackupPlaces } from '@quorate/core/backup/merge-copies';
import { isVerified } from '@quorate/core/backup/verification';
import { type BackupHealth, NO_BACKUPS } from '@quorate/core/health/backup-health';
import type { KitProblem } from '@quorate/core/recovery/kit';
import type { Clock } from '@quorate/kit/clock';
import { rememberLast } from '@quorate/kit/remember';
import type { BackupsStore, FoundSnapshot } from './store';

type Looked = Pick<BackupHealth, 'continuous'> & {
  readonly states: readonly BackupState[];
  readonly status: Pick<BackupStatus, 'newestVerifiedAgeMs' | 'newestOffHostAgeMs' | 'targetAgeMs'>;
  readonly places: BackupPlaces;
  /** What is wrong with the newest recovery kit; null: nothing. */
  readonly kit: KitProblem | null;
};

export const createBackupsNow = (clock: Pick<Clock, 'now'>) => {
  let health: BackupHealth = { ...NO_BACKUPS, sinceMs: clock.now() };
  let own: BackupState | null = null;
  let offHostAtMs: number | null = null;
  let newest: { readonly sizeBytes: number; readonly durationMs: number } | null = null;
  let failures = 0;
  let hasLooked = false;
  const notThrough = { 'off-site': 0, ping: 0 };
  const ageOf = (atMs: number | null): number | null => (atMs === null ? null : Math.max(0, clock.now() - atMs));
  const timeOf = (ageMs: number | null): number | null => (ageMs === null ? null : clock.now() - ageMs);
  return {
    /** What the cluster has just been found to hold. */
    looked: ({ states, status, places, kit, continuous }: Looked): void => {
      hasLooked = true;
      offHostAtMs = timeOf(status.newestOffHostAgeMs);
      health = {
        ...health,
        newestVerifiedAtMs: timeOf(status.newestVerifiedAgeMs),
        targetAgeMs: status.targetAgeMs,
        failing: states.flatMap(({ replica, lastFailure, failuresInRow }) =>
          lastFailure === null || failuresInRow === 0 ? [] : [{ name: replica, failuresInRow, ...lastFailure }],
        ),
        following: states.flatMap(followingOf),
        ...places,
        heldRetention: heldRetentionOf(states),
        kit,
        continuous,
      };
    },
    /** The state of this replica. */
    tracked: (state: BackupState): void => {
      own = state;
    },
    taken: (manifest: { readonly sizeBytes: number; readonly durationMs: number }): void => {
      newest = manifest;
    },
    failed: (): void => {
      failures += 1;
    },
    /** A copy, or a sign of life, that did not get through. */
    stuck: (what: keyof typeof notThrough): void => {
      notThrough[what] += 1;
    },
    health: (): BackupHealth => health,
    /** Of this replica since its start, and of the cluster; null: not known, or none. */
    figures: () => ({
      lastSuccessAtMs: own?.lastSuccessAtMs ?? null,
      failures,
      offSiteFailures: notThrough['off-site'],
      pingFailures: notThrough.ping,
      lastSizeBytes: newest?.sizeBytes ?? null,
      lastDurationMs: newest?.durationMs ?? null,
      newestVerifiedAgeMs: ageOf(health.newestVerifiedAtMs),
      newestOffHostAgeMs: ageOf(offHostAtMs),
      targetAgeMs: health.targetAgeMs,
      isKitCurrent: hasLooked ? health.kit === null : null,
    }),
  };
};
export type BackupsNow = ReturnType<typeof createBackupsNow>;

/** Of the replicas that keep more than the policy says the first stands for all: they heard the same. */
const heldRetentionOf = (states: readonly BackupState[]): BackupHealth['heldRetention'] =>
  states.flatMap(({ policy, wantedRetention }) =>
    wantedRetention == null ? [] : [{ kept: policy.retention, wanted: wantedRetention }],
  )[0] ?? null;

const followingOf = ({ replica, offSite, ping }: BackupState): BackupHealth['following'] =>
  [
    { what: 'off-site' as const, place: offSite?.place ?? '', going: offSite },
    { what: 'ping' as const, place: '', going: ping },
  ].flatMap(({ what, place, going }) => {
    const { lastFailure = null, failuresInRow = 0 } = going ?? {};
    return lastFailure === null
      ? []
      : [
          {
            what,
            name: replica,
            place,
            message: lastFailure.message,
            hint: lastFailure.hint,
            atMs: lastFailure.atMs,
            failuresInRow,
          },
        ];
  });

type BrokenSnapshot = {
  readonly replica: string;
  readonly name: string;
  readonly check: string;
  readonly detail: string;
  readonly hasOther: boolean;
};

/** Which copies of snapshots failed their verification, anywhere in the cluster: what the health room asks each second, and the catalogue knows. */
export const createBrokenSnapshots = (store: Pick<BackupsStore, 'known'>) => {
  const broken = rememberLast(brokenAmong);
  let now: readonly BrokenSnapshot[] = [];
  return {
    /** As of the last look. */
    now: () => now,
    look: async (signal: AbortSignal): Promise<void> => {
      now = broken(await store.known(signal));
    },
  };
};

export type BrokenSnapshots = ReturnType<typeof createBrokenSnapshots>;

export const brokenAmong = (found: readonly FoundSnapshot[]): BrokenSnapshot[] => {
  const good = new Set(
    found.flatMap(({ name, record }) =>
      record?.verification != null && isVerified(record.verification) ? [name] : [],
    ),
  );
  return found.flatMap(({ replica, name, record }) => {
    const failed = record?.verification?.checks.find(({ outcome }) => outcome === 'failed');
    return failed === undefined
      ? []
      : [{ replica, name, check: failed.check, detail: failed.detail, hasOther: good.has(name) }];
  });
};
