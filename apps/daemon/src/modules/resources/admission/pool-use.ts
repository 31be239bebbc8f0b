/** Computes the most that a project can occupy in each pool. See "Space in pools" in ../../projects/DESIGN.md. */

import { getSnapshotBytes } from '@quorate/core/projects/project-limits';
import { getKeptVolumes } from '@quorate/core/vm-backups/instant-restore';
import { getOwnedVolumes, includesVolume, type VmSpec } from '@quorate/core/vms/vm';
import { FIRST_DISK_SLOT, getAllDisks, type SlottedDisk } from '@quorate/core/vms/vm-disks';
import type { Resources } from '../../../platform/resources/resource-store';
import { createPoolsStore } from '../definitions/pool';
import { createVmsStore, type PoolUse, type VmRecord } from '../definitions/vm';
import { createRepositoriesStore } from '../definitions/vm-backup';
import { getVmBackupIndex } from '../definitions/vm-backup-index';
import { getImageUsage } from './usage';

/** Amounts by the key of their directory, which is a shared pool, or another pool on one node. */
type DirectoryUse = ReadonlyMap<string, PoolUse>;
type PlacedVm = Pick<VmRecord, 'node' | 'spec'>;

/** An allowance for a VM's seed, firmware volumes and console logs, and for the device state in each snapshot. */
export const VM_OVERHEAD_BYTES = 16 * 2 ** 20;

/** Returns one entry for each attached or unused disk, and for each disk that an in-place restore still keeps. */
export const listVmUse = ({ spec, node }: PlacedVm): PoolUse[] => {
  const previous = spec.restore?.previous;
  if (previous === undefined) return listDiskUse(spec, node);
  const kept = getKeptVolumes(spec);
  const isKept = ({ volume }: SlottedDisk): boolean => includesVolume(kept, volume);
  return [...listDiskUse(spec, node), ...listDiskUse({ ...spec, unusedDisks: [], ...previous }, node, isKept)];
};

const listDiskUse = (spec: VmSpec, node: string, isCounted = (_: SlottedDisk) => true): PoolUse[] =>
  getAllDisks(spec)
    .filter(isCounted)
    .map((disk) => {
      const overheadBytes = disk.slot === FIRST_DISK_SLOT ? (1 + spec.snapshots.length) * VM_OVERHEAD_BYTES : 0;
      return { pool: disk.volume.pool, node, bytes: disk.sizeBytes + getSnapshotBytes(spec, disk) + overheadBytes };
    });

/** Returns what a VM occupies until a job has given it `planned`. A replaced disk exists next to its successor. */
export const listPlannedUse = ({ spec, node }: PlacedVm, planned: VmSpec): PoolUse[] => {
  const listMissing = (from: VmSpec, other: VmSpec) =>
    getAllDisks(from).filter(({ volume }) => !includesVolume(getOwnedVolumes(other), volume));
  if (listMissing(spec, planned).length === 0) return listVmUse({ spec: planned, node });
  const added = listMissing(planned, spec).map(({ volume, sizeBytes }) => ({
    pool: volume.pool,
    node,
    bytes: sizeBytes,
  }));
  return [...listVmUse({ spec, node }), ...added];
};

/** Returns the lists of which the largest counts in each directory: the VM's spec, and what its jobs have reserved. */
export const listRecordedUse = (record: VmRecord): (readonly PoolUse[])[] => {
  const tasks = [record.task, record.task?.interrupted];
  return [listVmUse(record), ...tasks.map((task) => (task?.isDone === false ? (task.reservedPoolUse ?? []) : []))];
};

/** Returns the functions that combine amounts by directory. */
export const readDirectories = async (resources: Resources, signal: AbortSignal) => {
  const pools = await createPoolsStore(resources).pools.read(signal);
  // A pool without a readable record counts as shared, so that a failover never counts as growth.
  const isShared = ({ pool }: PoolUse): boolean => pools.get(pool.name)?.value.isShared ?? pool.path !== null;
  const toKey = (use: PoolUse): string => (isShared(use) ? use.pool.name : `${use.pool.name} ${use.node}`);
  const combine = (uses: readonly PoolUse[], merge: (a: number, b: number) => number): DirectoryUse => {
    const totals = new Map<string, PoolUse>();
    for (const use of uses)
      totals.set(toKey(use), { ...use, bytes: merge(totals.get(toKey(use))?.bytes ?? 0, use.bytes) });
    return totals;
  };
  const sum = (uses: readonly PoolUse[]): DirectoryUse => combine(uses, (a, b) => a + b);
  const getLargest = (lists: readonly (readonly PoolUse[])[]): DirectoryUse =>
    combine(
      lists.flatMap((uses) => [...sum(uses).values()]),
      Math.max,
    );
  return { isShared, sum, getLargest };
};

/**
 * Returns a function that gives what a project's VMs and backups can occupy in each directory. Its private images can
 * be copied anywhere, so `imageBytes` counts in every directory in addition.
 */
export const readPoolUse = async (resources: Resources, signal: AbortSignal) => {
  const [{ sum, getLargest }, vms, images, repositories, backups] = await Promise.all([
    readDirectories(resources, signal),
    createVmsStore(resources).read(signal),
    createPoolsStore(resources).images.read(signal),
    createRepositoriesStore(resources.etcd).all(signal),
    getVmBackupIndex(resources).list(signal),
  ]);
  const running = backups.filter(({ reservedBytes }) => reservedBytes > 0);
  return (project: string): { readonly directories: DirectoryUse; readonly imageBytes: number } => {
    const ofVms = vms.find('project', project).flatMap(({ value }) => [...getLargest(listRecordedUse(value)).values()]);
    const ofBackups = repositories.flatMap(({ value: { id, place, sizeBytes, project: owner } }) => {
      if (owner !== project || place.kind !== 'node') return [];
      const own = running.filter(({ repository }) => repository === id);
      const bytes = own.reduce((total, { reservedBytes }) => total + reservedBytes, sizeBytes);
      return { pool: place.pool, node: place.node, bytes };
    });
    const imageBytes = images
      .all()
      .reduce((total, { value }) => total + (value.project === project ? (getImageUsage(value).diskBytes ?? 0) : 0), 0);
    return { directories: sum([...ofVms, ...ofBackups]), imageBytes };
  };
};
