/**
 * Finds the project whose guests must pause, so that the pool `local` keeps space for the guests of other projects. See
 * "Projects in a nearly full pool" in ../pools/DESIGN.md. Access is synchronous, like that of ../etcd-reserve.ts.
 */
import { statfsSync, statSync } from 'node:fs';
import { dirname } from 'node:path';
import { LOCAL_POOL } from '@quorate/core/compute/pool-types';
import type { VmSpec, Volume } from '@quorate/core/compute/vm';
import { getAllDisks } from '@quorate/core/compute/vm-disks';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { findFileHelper } from '@quorate/kit/isolated-directories';
import { type EtcdSpace, getHysteresisBytes, getProjectMarginBytes } from '../etcd-reserve';
import type { VmDeps } from './deps';

export type Crowding = {
  /** What guests can still write before a project is paused. Negative beyond that limit. */
  readonly headroomBytes: number;
  /** The project that is paused at the limit. Null if there is none, or if its guests may resume. */
  readonly project: string | null;
};
type Disk = { readonly project: string; readonly volume: Volume };

/** The unit of `st_blocks` in stat(2). */
const BLOCK_BYTES = 512;

export const isLocal = ({ volume }: { readonly volume: Volume }): boolean => volume.pool.name === LOCAL_POOL;

/** Returns true if the VM belongs to the crowding project, and can write to the pool. */
export const isCrowdingVm = (spec: VmSpec, crowding: Crowding | null): boolean =>
  spec.project === crowding?.project && spec.disks.some(isLocal);

/** Returns null unless the pool holds the disks of several projects, on a file system that cannot hang. */
export const readCrowding = (
  specs: readonly VmSpec[],
  getPath: VmDeps['getPath'],
  etcd: EtcdSpace | null,
): Crowding | null => {
  const disks = specs.flatMap((spec): Disk[] =>
    getAllDisks(spec).flatMap((disk) => (isLocal(disk) ? [{ project: spec.project, volume: disk.volume }] : [])),
  );
  const [first] = disks;
  if (first === undefined || disks.every(({ project }) => project === first.project)) return null;
  const root = dirname(getPath(first.volume));
  if (findFileHelper(root) !== null) return null;
  try {
    const { bavail, blocks, bsize } = statfsSync(root);
    const isOnEtcdDisk = etcd !== null && statSync(root).dev === statSync(etcd.path).dev;
    const freeBytes = isOnEtcdDisk ? etcd.availableBytes - etcd.pauseBytes : bavail * bsize;
    const headroomBytes = freeBytes - getProjectMarginBytes(blocks * bsize);
    const isNear = headroomBytes < getHysteresisBytes(blocks * bsize);
    return { headroomBytes, project: isNear ? findLargestProject(disks, getPath, freeBytes) : null };
  } catch {
    // The pool's directory does not exist before its first volume. The pool's health check reports other errors.
    return null;
  }
};

/** Returns the project that occupies more than half of the space that the project `default` leaves to the others. */
const findLargestProject = (disks: readonly Disk[], getPath: VmDeps['getPath'], freeBytes: number): string | null => {
  const used = new Map<string, number>();
  for (const { project, volume } of disks) {
    if (project === DEFAULT_PROJECT) continue;
    const blocks = statSync(getPath(volume), { throwIfNoEntry: false })?.blocks ?? 0;
    used.set(project, (used.get(project) ?? 0) + blocks * BLOCK_BYTES);
  }
  const totalBytes = [...used.values()].reduce((sum, bytes) => sum + bytes, Math.max(0, freeBytes));
  return [...used].find(([, bytes]) => 2 * bytes > totalBytes)?.[0] ?? null;
};
