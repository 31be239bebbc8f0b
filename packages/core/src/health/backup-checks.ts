// The health checks for cluster backups, restores and suspended clones. `evaluate.ts` runs them.
import { type BackupHealth, findSoleBackupHolder, findStaleBackup } from './backup-health';
import type { HealthCheck } from './health-check';
import type { HealthView } from './health-view';
import { buildHealthCheck } from './message-catalog';

/** Reports a running restore, and the hold that follows it. */
export const evaluateRestore = ({ restore, reviewOnHold, nowMs }: HealthView): HealthCheck[] => {
  const getAgeMs = (at: string): number => Math.abs(nowMs - Date.parse(at));
  const review = reviewOnHold
    ? [buildHealthCheck('CLUSTER_ON_HOLD', { ...reviewOnHold, agoMs: getAgeMs(reviewOnHold.createdAt) })]
    : [];
  if (restore === null) return review;
  const { startedAtMs, ...facts } = restore;
  return [buildHealthCheck('RESTORE_RUNNING', { ...facts, agoMs: Math.max(0, nowMs - startedAtMs) }), ...review];
};

/** Reports that the cluster is suspended, and that another cluster uses the same backup location. */
export const evaluateSuspension = ({ suspension: { hold, contested, waiting }, nowMs }: HealthView): HealthCheck[] => [
  ...(hold === null
    ? []
    : [
        buildHealthCheck('CLONE_SUSPENDED', {
          reason: hold.reason,
          message: hold.message,
          agoMs: Math.max(0, nowMs - hold.sinceMs),
          ...waiting,
        }),
      ]),
  ...(contested === null
    ? []
    : [
        buildHealthCheck('BACKUP_LOCATION_CONFLICT', {
          message: contested.message,
          agoMs: Math.max(0, nowMs - contested.sinceMs),
        }),
      ]),
];

/** Reports backups that fail, are stale or lack redundancy, and a missing or outdated recovery kit. */
export const evaluateBackups = ({ backups, members, nowMs }: HealthView): HealthCheck[] => {
  const stale = findStaleBackup(backups, nowMs);
  const soleHolder = findSoleBackupHolder(backups, nowMs);
  return [
    ...backups.failing.map(({ name, message, hint, failuresInRow, atMs }) =>
      buildHealthCheck('BACKUP_FAILING', { name, message, hint, failuresInRow, agoMs: Math.max(0, nowMs - atMs) }),
    ),
    ...(stale === null ? [] : [buildHealthCheck('BACKUP_STALE', stale)]),
    ...(soleHolder === null
      ? []
      : [buildHealthCheck('BACKUP_ON_ONE_DISK', { name: soleHolder, isAlone: members.length <= 1 })]),
    ...(backups.gone.length === 0 ? [] : [buildHealthCheck('BACKUP_ON_REMOVED_REPLICAS', { names: backups.gone })]),
    ...(backups.heldRetention === null ? [] : [buildHealthCheck('BACKUP_RETENTION_SUSPENDED', backups.heldRetention)]),
    ...(backups.targetAgeMs === null && backups.hasBucket !== true ? [] : evaluateRecoveryKit(backups.kit)),
    ...(backups.continuous?.isBehind ? [buildHealthCheck('CONTINUOUS_BACKUP_LAGGING', backups.continuous)] : []),
    ...evaluateObjectLock(backups.objectLock),
    ...backups.following.map(({ kind, place, atMs, ...rest }) => {
      const facts = { ...rest, agoMs: Math.max(0, nowMs - atMs) };
      return kind === 'ping'
        ? buildHealthCheck('BACKUP_PING_FAILING', facts)
        : buildHealthCheck('BACKUP_OFF_SITE_FAILING', { ...facts, place });
    }),
  ];
};

const evaluateObjectLock = (status: BackupHealth['objectLock']): HealthCheck[] => {
  if (status === undefined) return [];
  const { missing, reduced, isBehind, error } = status;
  return [
    ...missing.map((facts) => buildHealthCheck('BACKUP_LOCK_MISSING', facts)),
    ...(isBehind || error !== null ? [buildHealthCheck('BACKUP_LOCK_NOT_EXTENDED', status)] : []),
    ...reduced.map((facts) => buildHealthCheck('BACKUP_LOCK_REDUCED', facts)),
  ];
};

const evaluateRecoveryKit = (problem: BackupHealth['kit']): HealthCheck[] => {
  if (problem === null) return [];
  return [
    problem === 'never'
      ? buildHealthCheck('RECOVERY_KIT_MISSING', {})
      : buildHealthCheck('RECOVERY_KIT_OUTDATED', { problem }),
  ];
};
