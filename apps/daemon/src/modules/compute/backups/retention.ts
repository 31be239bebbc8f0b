/** Decides which backups of a VM have expired. The functions are pure. */
import { planPrune, type Retention } from '@quorate/core/backup/retention';
import { formatSnapshotName } from '@quorate/core/backup/snapshot-name';
import { getVerification, isAuthenticated, type ResticBackupRecord, type VmBackupRecord } from './store';

/**
 * Names the set of backups that are counted together: those of one policy, or else those of one schedule or of all
 * users at one kind of location. Returns null for a backup that retention ignores.
 */
const getGroup = (record: VmBackupRecord): string | null => {
  if (record.phase !== 'kept' || !isAuthenticated(record)) return null;
  if (record.v === 2 && record.copyOf !== undefined) return null;
  if (record.v === 2 && record.policy !== undefined) return `policy:${record.policy}`;
  return `${record.takenBy.startsWith('schedule:') ? record.takenBy : 'manual'}/${record.place.kind}`;
};

const toSnapshotName = ({ takenAtMs }: VmBackupRecord): string =>
  formatSnapshotName(takenAtMs, String(takenAtMs % 1_000).padStart(8, '0'));

/**
 * Returns the expired backups in the group of `latest`, newest first. The newest verified backup never expires.
 * Backups that failed verification never displace other backups.
 *
 * @param backups - The backups of one VM, including `latest`, which was just created.
 */
export const findExpiredBackups = (
  backups: readonly VmBackupRecord[],
  {
    latest,
    retention,
    nowMs,
  }: { readonly latest: VmBackupRecord; readonly retention: Retention; readonly nowMs: number },
): VmBackupRecord[] => {
  const group = backups
    .filter((record) => getGroup(record) !== null && getGroup(record) === getGroup(latest))
    .sort((a, b) => b.takenAtMs - a.takenAtMs);
  const hasFailed = (record: VmBackupRecord): boolean => getVerification(record)?.outcome === 'failed';
  const newestVerified = group.find((record) => getVerification(record)?.outcome === 'passed');
  const held = new Set([latest, newestVerified ?? latest].map(toSnapshotName));
  const plan = (records: readonly VmBackupRecord[]) =>
    new Set(planPrune(records.map(toSnapshotName), retention, { nowMs, held }));
  const expiredAmongAll = plan(group);
  const expiredAmongUsable = plan(group.filter((record) => !hasFailed(record)));
  return group.filter((record) =>
    (hasFailed(record) ? expiredAmongAll : expiredAmongUsable).has(toSnapshotName(record)),
  );
};

/** Returns true if one of a VM's `backups` expires as soon as the planned backup is complete and verified. */
export const willExpireAnother = (
  planned: ResticBackupRecord,
  { backups, retention }: { readonly backups: readonly VmBackupRecord[]; readonly retention: Retention },
): boolean => {
  const verification = { at: '', outcome: 'passed', message: '', consoleText: '' } as const;
  const latest = { ...planned, phase: 'kept', verification } as const;
  return findExpiredBackups([...backups, latest], { latest, retention, nowMs: planned.takenAtMs }).length > 0;
};
