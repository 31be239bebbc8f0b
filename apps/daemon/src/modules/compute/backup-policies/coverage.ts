/** Reports which VMs have a backup, and which policies and schedules back them up. */
import type { BackupCoverage, BackupCoverageInput, VmCoverage } from '@quorate/core/api/vm-backup-policies';
import { VM_BACKUP_KIND } from '@quorate/core/api/vm-backups';
import { compileSelector } from '@quorate/core/resources/label-selector';
import type { ProjectFilter } from '../../../platform/rpc/project-scope';
import type { ScheduleRecord, SchedulesStore } from '../../jobs/schedules/store';
import { getVmBackupIndex, type VmBackupIndex } from '../definitions/vm-backup-index';
import type { PoliciesDeps } from './deps';
import { selectVms } from './runs';

/** The start times of a VM's latest backups in Unix milliseconds, by policy. The key null is for all other backups. */
export type LatestBackups = ReadonlyMap<string | null, number>;

export type CoverageRequest = BackupCoverageInput & { readonly projects: ProjectFilter };

const FILTERS = {
  backup: ({ lastBackupAt }: VmCoverage) => lastBackupAt === null,
  policy: ({ policies, schedules }: VmCoverage) => policies.length + schedules.length === 0,
};

/** Returns the schedules that back up a single VM and are not paused. */
export const readBackupSchedules = async (store: SchedulesStore, signal: AbortSignal): Promise<ScheduleRecord[]> =>
  // The store omits the content of large schedules, and the payload of a VM backup is small.
  (await store.all(signal))
    .flatMap((found) => (typeof found === 'string' ? [] : (found.stored?.value ?? [])))
    .filter(({ job, isPaused }) => job.kind === VM_BACKUP_KIND && !isPaused);

/** Returns the latest complete and authenticated backups that have not failed verification, by VM ID. */
export const readLatestBackups = async (
  index: VmBackupIndex,
  signal: AbortSignal,
): Promise<ReadonlyMap<string, LatestBackups>> => {
  const byVm = new Map<string, Map<string | null, number>>();
  for (const { vmId, policy, takenAtMs, phase, hasFailedVerification } of await index.list(signal)) {
    if (phase !== 'kept' || hasFailedVerification) continue;
    const latest = byVm.get(vmId) ?? new Map<string | null, number>();
    byVm.set(vmId, latest.set(policy, Math.max(takenAtMs, latest.get(policy) ?? 0)));
  }
  return byVm;
};

/** Filters and counts rows that are sorted by name, and returns one page. */
export const toCoveragePage = (
  rows: readonly VmCoverage[],
  { vm, without, limit, cursor = '' }: BackupCoverageInput,
): BackupCoverage => {
  const all = rows.filter(({ name }) => name === (vm ?? name));
  const remaining = all.filter((row) => row.name > cursor && (without === undefined || FILTERS[without](row)));
  return {
    vms: remaining.slice(0, limit),
    nextCursor: remaining.length > limit ? (remaining[limit - 1]?.name ?? null) : null,
    counts: {
      vms: all.length,
      withoutBackup: all.filter(FILTERS.backup).length,
      withoutPolicy: all.filter(FILTERS.policy).length,
    },
  };
};

/** Returns one page of VMs with their coverage. Throws the errors of etcd. */
export const getCoverage = async (
  { resources, store, stores, vms }: PoliciesDeps,
  input: CoverageRequest,
  signal: AbortSignal,
): Promise<BackupCoverage> => {
  const [vmCache, policyCache, schedules, latestBackups] = await Promise.all([
    vms.read(signal),
    store.read(signal),
    readBackupSchedules(stores.schedules, signal),
    readLatestBackups(getVmBackupIndex(resources), signal),
  ]);
  const policies = policyCache
    .all()
    .filter(({ value }) => !value.spec.isPaused)
    .map(({ name, value }) => ({ name, project: value.project, matches: compileSelector(value.spec.selector) }));
  const schedulesByVm = new Map<unknown, string[]>();
  for (const { name, job } of schedules)
    schedulesByVm.set(job.payload['vm'], [...(schedulesByVm.get(job.payload['vm']) ?? []), name]);
  const rows = selectVms(vmCache.all(), input.selector).map(({ name, value, metadata }): VmCoverage => {
    const latest = latestBackups.get(value.spec.id);
    return {
      name,
      lastBackupAt: latest === undefined ? null : new Date(Math.max(...latest.values())).toISOString(),
      policies: policies
        .filter((policy) => policy.project === metadata.project && policy.matches(metadata.labels))
        .map((policy) => policy.name),
      schedules: schedulesByVm.get(name) ?? [],
    };
  });
  return toCoveragePage(
    rows.filter(({ name }) => input.projects.includesName(name)),
    input,
  );
};
