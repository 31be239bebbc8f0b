/**
 * An index of the VM backup records, which follows the replica's shared watch. It holds a few fields of each record, so
 * that a backup job reads only the records that concern it.
 */

import { dropMisdated } from '@quorate/core/cluster-backups/snapshots/order';
import { maxRevision } from '@quorate/core/cluster-restore/restore/revision-bump';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { KeyValue } from '@quorate/etcd/api';
import { memoizeByObject } from '@quorate/kit/memoize';
import { type Change, createIndexedCopy } from '../../../platform/resources/indexed-copy';
import type { Resources } from '../../../platform/resources/resource-store';
import { keysForKind } from '../../../platform/store/keys';
import { tryDecode } from '../../../platform/store/records';
import { createVmsStore } from './vm';
import {
  createVmBackupsStore,
  getBackupSequence,
  isScheduledBackup,
  isUsable,
  sortVmBackups,
  type VmBackupRecord,
  vmBackupCodec,
} from './vm-backup';
import { listSavedDisks } from './vm-backup-devices';

const RECORDS_PER_BATCH = 50;

/** Returns the fields of a backup that decide whether it protects its VM. */
export const toBackupFacts = (record: VmBackupRecord) => ({
  isOffSite: record.place.kind === 'object-store',
  bucket: record.place.kind === 'object-store' ? record.place.bucket : null,
  pool: record.place.kind === 'node' ? { name: record.place.pool.name, node: record.place.node } : null,
  isUsable: isUsable(record),
  isVerified: isUsable(record) && record.verification?.outcome === 'passed',
  disks: listSavedDisks(record.vm.devices, record.takenAtMs),
});
export type BackupFacts = ReturnType<typeof toBackupFacts>;

const toEntry = (kv: KeyValue, name: string) => {
  const record = tryDecode(vmBackupCodec, kv);
  if (record === null) return null;
  return {
    name,
    modRevision: kv.modRevision,
    createRevision: kv.createRevision,
    bytes: kv.value.length,
    vmId: record.vm.id,
    vmName: record.vm.name,
    project: record.vm.project,
    takenAtMs: record.takenAtMs,
    fence: record.fence,
    sequence: record.sequence,
    copyOf: record.copyOf,
    phase: record.phase,
    policy: record.policy ?? null,
    repository: record.repository,
    snapshotId: record.content?.snapshotId ?? null,
    reservedBytes: record.phase === 'creating' ? (record.reservedBytes ?? 0) : 0,
    isScheduled: isScheduledBackup(record),
    /** False for a deleted scheduled backup. See "Budgets" in the design of VM backups. */
    isBudgeted: record.phase !== 'deleted' || !isScheduledBackup(record),
    recoverableUntilMs: record.phase === 'deleted' ? (record.recoverableUntilMs ?? 0) : null,
    storedBytes: record.content?.storedBytes ?? 0,
    ...toBackupFacts(record),
    isCrashConsistent: record.wasRunning && record.content?.wasFrozen === false,
    isCorrupt: Boolean(record.damage),
    isInUse: record.work !== null,
  };
};
type Entry = NonNullable<ReturnType<typeof toEntry>>;

export type { Entry as VmBackupEntry };

type IndexName = 'vmId' | 'repository' | 'flag' | 'project';

/** Identifies the backups that one VM has in one project. A VM keeps its ID when it moves, but not its backups. */
export type BackupSeries = Pick<Entry, 'vmId' | 'project'>;

/** Returns the series of a VM, or of the VM that a backup describes. */
export const toSeries = ({ id, project }: Pick<VmSpec, 'id' | 'project'>): BackupSeries => ({ vmId: id, project });

/** What has become of the VM of a series. */
export type BackupOwner = {
  /** The VM's current name, or its last name in the project if the series is orphaned. */
  readonly name: string;
  /** True if the VM was deleted or has moved. */
  readonly isOrphaned: boolean;
  /** True if the VM belongs to another project, or did when it was last backed up. */
  readonly hasMoved: boolean;
};

const findLatest = (entries: readonly Entry[]): Entry | undefined => sortVmBackups(entries)[0];

/** Returns the index of a replica. The index is loaded by the first read. */
export const getVmBackupIndex = memoizeByObject((resources: Resources) => {
  const store = createVmBackupsStore(resources.etcd);
  const listeners = new Set<(change: Change<Entry>) => void>();
  const copy = createIndexedCopy<Entry, IndexName>({
    prefix: keysForKind('compute/vm-backups').prefix,
    decode: toEntry,
    indexes: {
      vmId: ({ vmId }) => [vmId],
      repository: ({ repository }) => [repository],
      flag: ({ isInUse }) => (isInUse ? ['in-use'] : []),
      project: ({ project }) => [project],
    },
    onChange: (change) => {
      for (const listener of listeners) listener(change);
    },
  });
  const sync = (signal: AbortSignal): Promise<void> => resources.sync([copy.source], signal);
  const findSeries = (series: BackupSeries) =>
    copy.find('vmId', series.vmId).filter(({ project }) => project === series.project);
  const readRecords = async (select: () => readonly Entry[], signal: AbortSignal): Promise<VmBackupRecord[]> => {
    await sync(signal);
    const entries = select();
    const records: VmBackupRecord[] = [];
    for (let offset = 0; offset < entries.length; offset += RECORDS_PER_BATCH) {
      const batch = entries.slice(offset, offset + RECORDS_PER_BATCH).map(({ name }) => store.get(name, signal));
      records.push(...(await Promise.all(batch)).flatMap((found) => found?.value ?? []));
    }
    return records;
  };

  // Each result includes every acknowledged write and omits unreadable records. All methods throw the errors of etcd.
  return {
    sync,
    /** Returns the entries without asking etcd. They can be outdated, and are empty until the first `sync`. */
    peek: (): readonly Entry[] => copy.all(),
    /** Calls `listener` after each later change, and returns the entries that the index has now. */
    subscribe: (listener: (change: Change<Entry>) => void): readonly Entry[] => {
      listeners.add(listener);
      return copy.all();
    },
    /** Returns the indexed fields of all backups. `name` is the backup's ID. */
    list: (signal: AbortSignal): Promise<readonly Entry[]> => sync(signal).then(copy.all),
    listInRepository: (id: string, signal: AbortSignal) => sync(signal).then(() => copy.find('repository', id)),
    listSeries: (series: BackupSeries, signal: AbortSignal) => sync(signal).then(() => findSeries(series)),
    /** Returns the sequence of a new backup. The job's token can be too low if a site was restored on new hosts. */
    getNextSequence: async (vmId: string, fence: string, signal: AbortSignal): Promise<string> => {
      await sync(signal);
      const above = copy.find('vmId', vmId).map((entry) => (getBackupSequence(entry) ?? 0n) + 1n);
      return String(maxRevision([BigInt(fence), ...above]));
    },
    listInProject: (project: string, signal: AbortSignal) => sync(signal).then(() => copy.find('project', project)),
    readSeries: (series: BackupSeries, signal: AbortSignal) => readRecords(() => findSeries(series), signal),
    readMatching: (matches: (entry: Entry) => boolean, signal: AbortSignal) =>
      readRecords(() => copy.all().filter(matches), signal),
    /** Reads the backups that name a job, which may have ended. */
    readInUse: (signal: AbortSignal) => readRecords(() => copy.find('flag', 'in-use'), signal),
    /** Returns a function that finds the owner of a backup in the replica's memory. */
    readOwners: async (signal: AbortSignal) => {
      const [vms] = await Promise.all([createVmsStore(resources).read(signal), sync(signal)]);
      return (backup: Pick<Entry, 'vmId' | 'vmName' | 'project'>): BackupOwner => {
        const { vmId, project } = backup;
        const vm = vms.find('id', vmId)[0]?.value.spec;
        if (vm?.project === project) return { name: vm.name, isOrphaned: false, hasMoved: false };
        const lastProject = (vm ?? findLatest(copy.find('vmId', vmId)) ?? backup).project;
        const name = (findLatest(findSeries(backup)) ?? backup).vmName;
        return { name, isOrphaned: true, hasMoved: lastProject !== project };
      };
    },
  };
});
export type VmBackupIndex = ReturnType<typeof getVmBackupIndex>;

/** The start times of a VM's latest backups in Unix milliseconds, by policy. The key null is for all other backups. */
export type LatestBackups = ReadonlyMap<string | null, number>;

/**
 * Returns a function that finds a VM's latest backups in its project that are usable (`isUsable`) and match, or
 * undefined if there are none. `takenAtMs` is the date to display. Ages must be computed from `dated`, `byPolicy` or
 * `datedMs` (0 if they are empty), which omit the dates of a wrong clock.
 */
export const readLatestBackups = async (index: VmBackupIndex, nowMs: number, signal: AbortSignal) => {
  const byVm = new Map<string, Entry[]>();
  for (const entry of await index.list(signal)) {
    if (!byVm.has(entry.vmId)) byVm.set(entry.vmId, []);
    byVm.get(entry.vmId)?.push(entry);
  }
  return ({ id, project }: Pick<VmSpec, 'id' | 'project'>, matches: (entry: Entry) => boolean = () => true) => {
    const counts = (entry: Entry): boolean => entry.project === project && entry.isUsable && matches(entry);
    const all = sortVmBackups(byVm.get(id) ?? []);
    const latest = all.find(counts);
    if (latest === undefined) return undefined;
    const dated = dropMisdated(all, ({ takenAtMs }) => takenAtMs, nowMs).filter(counts);
    const byPolicy: LatestBackups = new Map(dated.toReversed().map(({ policy, takenAtMs }) => [policy, takenAtMs]));
    return { entry: latest, takenAtMs: latest.takenAtMs, dated, datedMs: dated[0]?.takenAtMs ?? 0, byPolicy };
  };
};

/**
 * Counts the complete backups that a VM has in one project. These backups stay behind when the VM moves.
 *
 * @returns `latestAt` as an ISO 8601 time, or null if there is no backup.
 */
export const summarizeVmBackups = async (
  resources: Resources,
  series: BackupSeries,
  signal: AbortSignal,
): Promise<{ readonly count: number; readonly latestAt: string | null }> => {
  const complete = (await getVmBackupIndex(resources).listSeries(series, signal)).filter(
    ({ phase }) => phase === 'kept',
  );
  const latest = findLatest(complete);
  return { count: complete.length, latestAt: latest === undefined ? null : new Date(latest.takenAtMs).toISOString() };
};

/**
 * Writes a VM's new name to the records of its backups. They are listed under that name once the VM is gone. While the
 * VM exists, nothing depends on these writes, so `vms.rename` calls this function after its own transaction.
 */
export const renameVmInBackups = async (
  resources: Resources,
  vm: Pick<VmSpec, 'id' | 'name' | 'project'>,
  signal: AbortSignal,
): Promise<void> => {
  const store = createVmBackupsStore(resources.etcd);
  const rename = (backup: VmBackupRecord | null) =>
    backup === null || backup.vm.name === vm.name
      ? null
      : { value: { ...backup, vm: { ...backup.vm, name: vm.name } } };
  for (const { name: id } of await getVmBackupIndex(resources).listSeries(toSeries(vm), signal))
    await store.modify(id, rename, { signal });
};
