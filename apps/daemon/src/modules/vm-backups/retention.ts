/** Decides how long a backup is locked, and which backups of a VM have expired. The functions are pure. */

import { isDeepStrictEqual } from 'node:util';
import { planPrune, type Retention } from '@quorate/core/cluster-backups/snapshots/retention';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { canReplace } from '@quorate/core/safety/backup-gap';
import { nextTicks, type Ticks } from '@quorate/core/schedules/ticks';
import { DAY_MS, HOUR_MS } from '@quorate/core/units';
import { type RetentionLock, sortVmBackups, type VmBackupRecord } from '../resources/definitions/vm-backup';
import { toBackupFacts } from '../resources/definitions/vm-backup-index';
import type { Assess } from './qualities';

type NewLock = {
  readonly takenAtMs: number;
  /** The project's `backupRetentionDays`. */
  readonly minDays: number;
  readonly retention: Retention;
  /** The ticks of the backup's policy or schedule, or null for a manual backup. */
  readonly ticks: Ticks | null;
  /** The time zone of the policy or schedule. Default: UTC. */
  readonly zone?: string | undefined;
  /** When the backup's job was enqueued. Default: `takenAtMs`. */
  readonly requestedAtMs?: number;
};
type Rules = { readonly retention: Retention; readonly assess: Assess };
type Expiry = Rules & { readonly latest: VmBackupRecord; readonly nowMs: number };

/** Returns the lock of a new backup. A scheduled backup is locked for as long as its rules could keep it. */
export const planRetentionLock = (options: NewLock): RetentionLock => {
  const { takenAtMs, minDays, retention, ticks, zone, requestedAtMs } = options;
  const minUntilMs = takenAtMs + minDays * DAY_MS;
  if (ticks === null) return { untilMs: minUntilMs };
  const { newest, hourly, daily, weekly, monthly } = retention;
  // Periods without a backup are not counted, so a rule with the count N lasts for at least N runs.
  const runs = nextTicks(ticks, takenAtMs, Math.max(newest, hourly, daily, weekly, monthly));
  const longestMs = Math.max(hourly * HOUR_MS, daily * DAY_MS, weekly * 7 * DAY_MS, monthly * 31 * DAY_MS);
  const untilMs = Math.max(minUntilMs, takenAtMs + longestMs, runs.at(-1) ?? 0);
  const counts = { newest, hourly, daily, weekly, monthly };
  return { untilMs, rotation: { retention: counts, zone, requestedAtMs, fromMs: runs[newest - 1] ?? untilMs } };
};

const getZone = (record: VmBackupRecord): string => record.lock.rotation?.zone ?? 'UTC';

/**
 * Returns the time until which only an administrator can delete a backup, in ISO 8601 format, or null if that time has
 * passed.
 */
export const getRetainedUntil = (record: VmBackupRecord, nowMs: number): string | null => {
  const { untilMs } = record.lock;
  return untilMs > nowMs ? new Date(untilMs).toISOString() : null;
};

/**
 * Names the set of backups that are counted together: those of one policy, or else those of one schedule or of all
 * users at one kind of location. Returns null for a backup that retention ignores.
 */
const getGroup = (record: VmBackupRecord): string | null => {
  if (record.phase !== 'kept') return null;
  if (record.copyOf !== undefined) return null;
  if (record.policy !== undefined) return `policy:${record.policy}`;
  return `${record.takenBy.startsWith('schedule:') ? record.takenBy : 'manual'}/${record.place.kind}`;
};

/** A scheduled backup counts for the period in which it was requested, even if it waited in a queue past midnight. */
const toSnapshotName = (record: VmBackupRecord): string => {
  const atMs = record.lock.rotation?.requestedAtMs ?? record.takenAtMs;
  return formatSnapshotName(atMs, String(atMs % 1_000).padStart(8, '0'));
};

/**
 * Returns the expired backups in the group of `latest`, newest first. A locked backup expires only under the rules that
 * it was created with, and no earlier than its original schedule would have replaced it. The time zone is one of
 * those rules. Periods are counted in the time zone of `latest`.
 *
 * @param backups - The backups of one VM, including `latest`, which was just created.
 */
export const findExpiredBackups = (backups: readonly VmBackupRecord[], expiry: Expiry): VmBackupRecord[] => {
  const { latest, retention, nowMs } = expiry;
  const { zone: _, ...counts } = retention;
  const withSameRules = backups.filter(
    (record) => isDeepStrictEqual(record.lock.rotation?.retention, counts) && getZone(record) === getZone(latest),
  );
  const rotated = new Set(findSurplusBackups(withSameRules, expiry));
  return findSurplusBackups(backups, expiry).filter((record) => {
    const { untilMs, rotation } = record.lock;
    if (nowMs < (record.keptUntilMs ?? 0)) return false;
    return nowMs >= (rotation !== undefined && rotated.has(record) ? rotation.fromMs : untilMs);
  });
};

/**
 * Returns the backups that the rules do not keep. Each backup is counted only among those that can replace it, so a
 * backup that protects the VM is never displaced by one that does not.
 */
const findSurplusBackups = (backups: readonly VmBackupRecord[], { latest, retention, assess, nowMs }: Expiry) => {
  const group = sortVmBackups(backups)
    .filter((record) => getGroup(record) !== null && getGroup(record) === getGroup(latest))
    .map((record) => ({ record, name: toSnapshotName(record), qualities: assess(toBackupFacts(record)) }));
  const rules = { ...retention, zone: latest.lock.rotation?.zone ?? retention.zone };
  const held = new Set([toSnapshotName(latest)]);
  const surplus = new Set<VmBackupRecord>();
  for (const alike of Map.groupBy(group, ({ qualities }) => JSON.stringify(qualities)).values()) {
    const rivals = group.filter(({ qualities }) => alike[0] && canReplace(qualities, alike[0].qualities));
    const expired = new Set(
      planPrune(
        rivals.map(({ name }) => name),
        rules,
        { nowMs, held },
      ),
    );
    for (const { record, name } of alike) if (expired.has(name)) surplus.add(record);
  }
  return group.map(({ record }) => record).filter((record) => surplus.has(record));
};

/** Returns true if one of a VM's `backups` expires as soon as the planned backup is complete and verified. */
export const willExpireAnother = (
  planned: VmBackupRecord,
  { backups, ...rules }: Rules & { readonly backups: readonly VmBackupRecord[] },
): boolean => {
  const verification = { at: '', outcome: 'passed', message: '', consoleText: '' } as const;
  const latest = { ...planned, phase: 'kept', verification } as const;
  return findExpiredBackups([...backups, latest], { ...rules, latest, nowMs: planned.takenAtMs }).length > 0;
};
