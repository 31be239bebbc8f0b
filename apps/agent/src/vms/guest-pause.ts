/**
 * Predicts whether a write of the replica can make `space-guard.ts` pause guests. It needs no running agent, because
 * `quorated recover`, `quorated restore` and `quorated join` can run while the daemon is stopped.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import type { PoolLocation } from '@quorate/core/vms/vm';
import { isolateDirectory } from '@quorate/kit/isolated-directories';
import { silentLogger } from '@quorate/kit/logger';
import { findQemu } from '@quorate/qemu/process';
import { type EtcdDirectories, readEtcdSpace } from '../etcd-reserve';
import { readSharedEtcdSpace } from '../pools/etcd-space';
import { openRecordStore } from './record';

/** `missingBytes` is the space that must be freed so that none of the `guestCount` guests is paused. */
type GuestPause = { readonly guestCount: number; readonly missingBytes: number };

/** Returns null if `bytes` fit on etcd's file system above every limit for a pause, or if no guest runs on it. */
export const predictGuestPause = async (directories: EtcdDirectories, bytes: number): Promise<GuestPause | null> => {
  const space = readEtcdSpace(directories);
  const root = join(directories.dir, 'vms');
  const missingBytes = space === null ? 0 : Math.ceil(bytes + space.keptBytes - space.availableBytes);
  if (missingBytes <= 0 || !existsSync(root)) return null;
  const { found, vmDir } = await openRecordStore(root, silentLogger);
  let guestCount = 0;
  for (const { spec, state } of found) {
    // The record is outdated if the guest has stopped while no agent was running.
    if (state !== 'running' || (await findQemu(vmDir(spec.id))) === null) continue;
    const shared = await Promise.all(spec.disks.map(({ volume }) => isOnEtcdDisk(directories, volume.pool)));
    if (shared.includes(true)) guestCount += 1;
  }
  return guestCount === 0 ? null : { guestCount, missingBytes };
};

/** A pool that hangs or cannot be read is on another file system, because etcd's has just been measured. */
const isOnEtcdDisk = async (directories: EtcdDirectories, pool: PoolLocation): Promise<boolean> => {
  if (!getPoolCapabilities(pool).storesFiles) return false;
  const root = pool.path ?? join(directories.dir, 'pools', pool.name);
  const toError = (reason: string): Error => new Error(`storage pool ${pool.name} ${reason}`);
  isolateDirectory(root, { dataDir: directories.dir, toError });
  return (await readSharedEtcdSpace({ ...directories, root }).catch(() => null)) !== null;
};
