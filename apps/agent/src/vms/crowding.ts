/**
 * Finds the guests that must pause, so that one project does not take the last space of the pool `local` from the
 * guests of other projects. See "Projects in a nearly full pool" in ../pools/DESIGN.md. Access is synchronous, like
 * that of ../etcd-reserve.ts.
 */
import { statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import type { ProcessState, VmSpec, Volume } from '@quorate/core/vms/vm';
import { getAllDisks } from '@quorate/core/vms/vm-disks';
import { findFileHelper } from '@quorate/kit/isolated-directories';
import { type EtcdSpace, getHysteresisBytes, getProjectMarginBytes } from '../etcd-reserve';
import type { VmDeps } from './deps';

export type Crowding = {
  /** What guests can still write before the margin starts, in which projects are paused. Negative within the margin. */
  readonly headroomBytes: number;
  /** What guests may write until the next measurement. Negative if no space is left. */
  readonly stepBytes: number;
  /** The IDs of the VMs that must not run. */
  readonly paused: ReadonlySet<string>;
  /** The IDs of the VMs that a previous agent has paused, and that must not resume automatically yet. */
  readonly held: ReadonlySet<string>;
};
export type VmGrowth = {
  readonly id: string;
  readonly project: string;
  /** What the VM's disks have allocated since less than twice the margin was free. */
  readonly bytes: number;
  /** True if the disks have allocated space since the previous measurement. */
  readonly isGrowing: boolean;
};
/** On etcd's file system, `freeBytes` ends at the limit for the pause of all guests, and can be negative. */
type Space = { readonly freeBytes: number; readonly totalBytes: number };
type Vm = { readonly spec: VmSpec; readonly state: ProcessState };
type Usage = { readonly bytes: number; readonly baselineBytes: number };
/** `usage` has an entry for the path of each disk. */
type Measurement = { readonly usage: ReadonlyMap<string, Usage>; readonly crowding: Crowding };

/** The unit of `st_blocks` in stat(2). */
const BLOCK_BYTES = 512;
/** A project may always allocate this fraction of the margin. */
const MIN_ALLOWANCE_RATIO = 1 / 8;
/** Beyond this multiple of its allowance, a project's idle guests pause too, so that they cannot write in turns. */
const WHOLE_PROJECT_FACTOR = 3;

export const isLocal = ({ volume }: { readonly volume: Volume }): boolean => volume.pool.name === LOCAL_POOL;

/**
 * Returns the IDs of the VMs that must not run. Within the margin, a project may allocate as much as it leaves free.
 * This is the dynamic threshold that Choudhury and Hahne describe for the shared buffer of a packet switch.
 *
 * @param paused - The previous result.
 */
export const planPauses = (
  vms: readonly VmGrowth[],
  { freeBytes, totalBytes }: Space,
  paused: ReadonlySet<string>,
): Set<string> => {
  const marginBytes = getProjectMarginBytes(totalBytes);
  const getAllowance = (leftBytes: number): number =>
    leftBytes < marginBytes ? Math.max(leftBytes, MIN_ALLOWANCE_RATIO * marginBytes) : Number.POSITIVE_INFINITY;
  const grownBytes = new Map<string, number>();
  for (const { project, bytes } of vms) grownBytes.set(project, (grownBytes.get(project) ?? 0) + bytes);
  const growing = new Set(vms.filter(({ isGrowing }) => isGrowing).map(({ project }) => project));
  const mustPause = ({ id, project, isGrowing }: VmGrowth): boolean => {
    const bytes = grownBytes.get(project) ?? 0;
    if (paused.has(id)) return bytes > getAllowance(freeBytes - getHysteresisBytes(totalBytes));
    if (isGrowing) return bytes > getAllowance(freeBytes);
    return growing.has(project) && bytes > WHOLE_PROJECT_FACTOR * getAllowance(freeBytes);
  };
  return new Set(vms.filter(mustPause).map(({ id }) => id));
};

/**
 * Returns a function that measures the disks and compares them with its previous call. The result is null unless the
 * file system holds the disks of several projects, and cannot hang.
 *
 * @param etcdPools - The names of the pools that are known to be on etcd's file system.
 */
export const createCrowdingReader = (getPath: VmDeps['getPath'], etcdPools: ReadonlySet<string>) => {
  let previous: Measurement | null = null;
  const measure = (vms: readonly Vm[], etcd: EtcdSpace | null): Measurement | null => {
    const local = vms.flatMap(({ spec }) => getAllDisks(spec)).find(isLocal);
    const space = readSpace(local === undefined ? null : dirname(getPath(local.volume)), etcd, etcdPools);
    if (space === null) return null;
    const isShared = (disk: { readonly volume: Volume }): boolean =>
      isLocal(disk) || (space.isOnEtcdDisk && etcdPools.has(disk.volume.pool.name));
    const users = vms.filter(({ spec }) => getAllDisks(spec).some(isShared));
    if (new Set(users.map(({ spec }) => spec.project)).size < 2) return null;
    const { freeBytes, totalBytes } = space;
    const marginBytes = getProjectMarginBytes(totalBytes);
    const isNear = freeBytes < 2 * marginBytes;
    const usage = new Map<string, Usage>();
    const measureDisk = (path: string) => {
      const blocks = statSync(path, { throwIfNoEntry: false })?.blocks;
      if (blocks === undefined) return { grownBytes: 0, isGrowing: false };
      const bytes = blocks * BLOCK_BYTES;
      const before = previous?.usage.get(path) ?? { bytes, baselineBytes: bytes };
      // A discard lowers the baseline, because others can take the freed space before the guest allocates it again.
      const baselineBytes = isNear ? Math.min(before.baselineBytes, bytes) : bytes;
      usage.set(path, { bytes, baselineBytes });
      return { grownBytes: bytes - baselineBytes, isGrowing: bytes > before.bytes };
    };
    const growths = users.map(({ spec }): VmGrowth => {
      const disks = getAllDisks(spec).flatMap((disk) => (isShared(disk) ? [measureDisk(getPath(disk.volume))] : []));
      const bytes = disks.reduce((sum, { grownBytes }) => sum + grownBytes, 0);
      return { id: spec.id, project: spec.project, bytes, isGrowing: disks.some(({ isGrowing }) => isGrowing) };
    });
    const headroomBytes = freeBytes - marginBytes;
    const held = users
      .filter(({ spec, state }) => state === 'out-of-space' && (previous?.crowding.held.has(spec.id) ?? true))
      .map(({ spec }) => spec.id);
    const crowding = {
      headroomBytes,
      stepBytes: freeBytes > 0 ? Math.max(headroomBytes, freeBytes / 4) : headroomBytes,
      paused: planPauses(growths, space, previous?.crowding.paused ?? new Set<string>()),
      held: new Set(headroomBytes < getHysteresisBytes(totalBytes) ? held : []),
    };
    return { usage, crowding };
  };
  return (vms: readonly Vm[], etcd: EtcdSpace | null): Crowding | null => {
    try {
      previous = measure(vms, etcd);
      return previous?.crowding ?? null;
    } catch {
      // The pool's directory does not exist before its first volume. The pool's health check reports other errors.
      return null;
    }
  };
};

/** Measures the file system of the pool `local` in `root`. If that pool has no disk, measures etcd's file system. */
const readSpace = (
  root: string | null,
  etcd: EtcdSpace | null,
  etcdPools: ReadonlySet<string>,
): (Space & { readonly isOnEtcdDisk: boolean }) | null => {
  if (root !== null && findFileHelper(root) !== null) return null;
  if (etcd !== null && (root === null || etcdPools.has(LOCAL_POOL) || statSync(root).dev === statSync(etcd.path).dev))
    return { freeBytes: etcd.availableBytes - etcd.pauseBytes, totalBytes: etcd.totalBytes, isOnEtcdDisk: true };
  if (root === null) return null;
  const { bavail, blocks, bsize } = statfsSync(root);
  return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, isOnEtcdDisk: false };
};
