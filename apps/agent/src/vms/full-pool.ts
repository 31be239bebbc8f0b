/** Detects a full storage pool, and reserves the space that a node needs to migrate a VM out of one. */

import { randomBytes } from 'node:crypto';
import { appendFileSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { advice, step } from '@quorate/core/steps/advice';
import type { VmSpec, Volume } from '@quorate/core/vms/vm';
import { getFileBytes } from '../etcd-reserve';
import type { VmContext } from './deps';

const RESERVE_FILE = 'reserve';
const RESERVE_BYTES = 2 ** 20;
/** An upper bound on the size of a VM's record. */
const RECORD_BYTES = 128 * 1_024;

type Vm = {
  readonly context: Pick<VmContext, 'getDriver' | 'spaceGuard'>;
  readonly record: { readonly spec: VmSpec };
};

/** Returns true if the pool that holds `volume` is full. Throws the file system's error if the pool cannot be read. */
export const isPoolFull = async ({ context }: Vm, volume: Volume): Promise<boolean> =>
  (await context.getDriver(volume.pool).isFull(volume.name)) || context.spaceGuard.isLow(volume);

/** Creates a `POOL_FULL` error whose hint names both remedies: freeing space, and migrating the VM. */
export const poolFullError = ({ record }: Vm, message: string): AppError =>
  new AppError('POOL_FULL', {
    message,
    hint: advice`Free up space in the storage pool and retry, or migrate the VM to another pool with ${step('migrate-vm', record.spec.name, '--pool NAME')}.`,
  });

/**
 * Runs an operation that writes to a VM's disks. QEMU reports many failed writes only as "Input/output error", so a
 * failure while one of the VM's pools is full is rethrown as `POOL_FULL`, with the pool's name and the remedies.
 *
 * @param codes - The errors to rethrow. Include `POOL_FULL` only if QEMU reports it for one of the VM's own pools.
 */
export const withPoolFullError = async <T>(
  vm: Vm,
  operation: () => Promise<T>,
  codes: readonly AppError['code'][] = ['QEMU_FAILED'],
): Promise<T> => {
  try {
    return await operation();
  } catch (error) {
    if (!isAppError(error) || !codes.includes(error.code)) throw error;
    for (const { volume } of vm.record.spec.disks)
      if (await isPoolFull(vm, volume).catch(() => false))
        throw poolFullError(vm, `storage pool ${volume.pool.name} is full: ${error.message}`);
    throw error;
  }
};

/**
 * Keeps a file of 1 MiB in the VM's directory, as far as space allows. The pool `local` shares its file system with
 * that directory, and a migration cannot start until the node has written the VM's record there.
 */
export const reserveSpace = (dir: string): void => {
  const path = join(dir, RESERVE_FILE);
  try {
    const missingBytes = RESERVE_BYTES - getFileBytes(path);
    // Random bytes take up space on a compressing file system too.
    if (missingBytes > 0) appendFileSync(path, randomBytes(missingBytes), { mode: 0o600 });
  } catch {
    // The file system is full. A later call completes the file.
  }
};

/** Frees the space that `reserveSpace` took. */
export const releaseReservedSpace = (dir: string): void => rmSync(join(dir, RESERVE_FILE), { force: true });

/**
 * Runs the write of a VM's record. If the write fails, frees a part of the reserved space and retries once. The rest
 * stays reserved, because another process can take the freed space first.
 */
export const withReservedSpace = (dir: string, write: () => Promise<void>): Promise<void> =>
  write().catch((error: unknown) => {
    const path = join(dir, RESERVE_FILE);
    const reservedBytes = getFileBytes(path);
    if (reservedBytes === 0) throw error;
    truncateSync(path, Math.max(0, reservedBytes - RECORD_BYTES));
    return write().finally(() => reserveSpace(dir));
  });
