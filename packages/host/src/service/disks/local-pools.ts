/** Creates and deletes the file systems of local pools, and replaces the disks of their mirrors. */

import { randomUUID } from 'node:crypto';
import { readdir } from 'node:fs/promises';
import { AppError } from '@quorate/core/errors/app-error';
import { type DiskCallInput, getMountPoint } from '@quorate/core/hosts/disks';
import { advice, step } from '@quorate/core/steps/advice';
import { formatBytes } from '@quorate/core/text/format';
import { BASE_NAME } from '@quorate/core/vms/image-header';
import { pathExists } from '@quorate/kit/atomic-file';
import { requireNoBackupsIn } from './backups';
import { type BlockDisk, listBlockDisks } from './block-devices';
import { withErasedDisks } from './erase';
import { type OwnedStorage, readSignatures } from './inspect';
import { createMirror, listArrays, type MdArray, requireReplaceable } from './mirrors';
import {
  isMounted,
  type MountRecord,
  type MountStore,
  removeMount,
  requireFreeMountPoint,
  startMount,
  stopMount,
} from './mounts';
import { refreshUdev, requirePackages, run } from './programs';
import { findReservedDisks } from './reserved-disks';

export const listOwnedStorage = async (store: MountStore): Promise<OwnedStorage> => {
  const arrays = await listArrays();
  return (await store.list()).map(({ pool, source }) => ({
    pool,
    uuid: source,
    isMirrorRunning: arrays.some(({ uuid, state }) => uuid === source && state !== 'inactive'),
  }));
};

/** Implements `createDiskPool`. Throws `CONFLICT`, `UNSUPPORTED`, and the errors of `withErasedDisks`. */
export const createLocalPool = async (
  store: MountStore,
  input: DiskCallInput<'createDiskPool'>,
  stateDir: string,
): Promise<void> => {
  const { pool, disks: selections } = input;
  const fingerprints = selections.map(({ fingerprint }) => fingerprint);
  const existing = await store.find(pool);
  if (existing?.isComplete && fingerprints.every((fingerprint) => existing.fingerprints.includes(fingerprint)))
    return startMount(existing);
  if (existing !== undefined)
    throw new AppError('CONFLICT', {
      message: `the host already has ${existing.isComplete ? 'a' : 'an incomplete'} file system for storage pool ${pool}`,
      hint: advice`Choose another name, or delete the file system with ${step('delete-host-pool')}.`,
    });
  const kind = selections.length > 1 ? 'mirror' : 'disk';
  await requirePackages('xfsprogs', ...(kind === 'mirror' ? (['mdadm'] as const) : []));
  await requireFreeMountPoint(pool);
  const record: MountRecord = { v: 1, pool, kind, source: randomUUID(), isComplete: false, fingerprints };
  await withErasedDisks({
    selections,
    listDisks: listBlockDisks,
    owned: await listOwnedStorage(store),
    reserved: await findReservedDisks(input.reserved, stateDir),
    beforeErase: () => store.save(record),
    use: async (disks) => {
      const device = kind === 'mirror' ? await createMirror(record.source, disks) : (disks[0]?.kname ?? '');
      // -K skips the discard, which takes minutes on large disks. -f is needed for a new mirror, whose data area can
      // contain the file system of an earlier one.
      await run('mkfs.xfs', ['-q', '-f', '-K', '-m', `uuid=${record.source}`, device]);
      // systemd mounts the file system only after udev has seen it.
      await refreshUdev([device]);
    },
  });
  await store.save({ ...record, isComplete: true });
  await startMount(record);
};

/**
 * Implements `replaceMirrorDisk` for a pool.
 *
 * @throws AppError `NOT_FOUND`, `CONFLICT`, `INVALID_INPUT`, and the errors of `withErasedDisks`.
 */
export const replaceMirrorDisk = async (
  store: MountStore,
  input: DiskCallInput<'replaceMirrorDisk'> & { readonly pool: string },
  stateDir: string,
): Promise<void> => {
  const { pool, disk: selection } = input;
  const record = await store.find(pool);
  if (record?.kind !== 'mirror')
    throw new AppError('NOT_FOUND', { message: `the host has no mirror for storage pool ${pool}` });
  const array = await findArray(record);
  if (array === undefined || array.state === 'inactive')
    throw new AppError('CONFLICT', {
      message: `the mirror of storage pool ${pool} is not running, so there is no data to copy`,
      hint: 'Connect at least one of its disks.',
    });
  const disks = await listBlockDisks();
  const findMember = (id?: string) =>
    array.members.find(({ path }) => path === disks.find((disk) => disk.id === id)?.kname);
  const added = findMember(selection.id);
  const old = findMember(input.old);
  const isRepeated =
    added !== undefined && added.state !== 'failed' && record.fingerprints.includes(selection.fingerprint);
  const isRedundant = array.members.filter(({ state }) => state === 'active').length > 1;
  if (!isRepeated) {
    requireReplaceable(array, input.old === undefined ? undefined : { id: input.old, state: old?.state });
    await withErasedDisks({
      selections: [selection],
      listDisks: listBlockDisks,
      owned: await listOwnedStorage(store),
      reserved: await findReservedDisks(input.reserved, stateDir),
      beforeErase: async ([disk]) => {
        if ((disk?.size ?? 0) < array.memberBytes)
          throw new AppError('INVALID_INPUT', {
            message: `disk ${selection.id} is too small: the mirror requires ${formatBytes(array.memberBytes)}`,
          });
        await store.save({ ...record, fingerprints: [...record.fingerprints.slice(-15), selection.fingerprint] });
      },
      use: async ([disk]) => {
        await run('mdadm', [array.path, '--remove', 'failed']);
        await run('mdadm', [array.path, '--add', disk?.kname ?? '']);
      },
    });
  }
  // The old disk stays in the mirror until the copy is complete, so the pool keeps its redundancy.
  if (isRedundant && old?.state === 'active' && !old.isBeingReplaced && added?.state !== 'active')
    await run('mdadm', [array.path, '--replace', old.path]);
};

/** Implements `deleteDiskPool`. Throws `DISK_CHANGED`, `DISK_HAS_BACKUPS`, `IN_USE` or `HOST_COMMAND_FAILED`. */
export const deleteLocalPool = async (store: MountStore, input: DiskCallInput<'deleteDiskPool'>) => {
  const { pool, uuid, eraseFiles, dryRun } = input;
  const record = await store.find(pool);
  if (record === undefined) return { wasPresent: false };
  if (record.source !== uuid)
    throw new AppError('DISK_CHANGED', {
      message: `storage pool ${pool} has another file system than the one in the request, so it was not erased`,
    });
  const wasMounted = await isMounted(pool);
  if (wasMounted) await requireErasable(pool, eraseFiles);
  // A file system that cannot be mounted cannot be searched for backups, so its disks are released without an erase.
  const shouldErase = wasMounted || !record.isComplete;
  if (dryRun) return { wasPresent: true };
  await stopMount(pool);
  const array = await findArray(record);
  // A disk that is no longer attached to the array is not erased, because it may have other data.
  const paths = array?.members.map(({ path }) => path) ?? findPaths(await listBlockDisks(), uuid);
  if (array !== undefined) await run('mdadm', ['--stop', array.path]);
  for (const path of shouldErase ? paths : []) await eraseOwnDisk(path, uuid);
  await removeMount(pool);
  await store.remove(pool);
  return { wasPresent: true };
};

const requireErasable = async (pool: string, eraseFiles: boolean): Promise<void> => {
  const directory = getMountPoint(pool);
  await requireNoBackupsIn(directory);
  const isDisposable = (name: string) => name.startsWith('.quorate-') || name === 'restic' || BASE_NAME.test(name);
  const files = (await readdir(directory)).filter((name) => !isDisposable(name));
  if (files.length === 0 || eraseFiles) return;
  throw new AppError('IN_USE', {
    message: `${directory} still contains files, such as ${files.slice(0, 3).join(', ')}`,
    hint: 'Move or delete the VMs in the pool. To erase files that belong to no VM, pass --erase-files.',
  });
};

/** wipefs itself rejects a disk that is in use. A failed disk that cannot be read is skipped. */
const eraseOwnDisk = async (path: string, uuid: string): Promise<void> => {
  const signatures = (await pathExists(path)) ? await readSignatures([path]).catch(() => []) : [];
  if (signatures.some((signature) => signature.uuid === uuid)) await run('wipefs', ['--all', path]);
};

const findPaths = (disks: readonly BlockDisk[], uuid: string): string[] =>
  disks.flatMap((disk) => (disk.uuid === uuid ? [disk.kname] : []));

const findArray = async ({ source }: MountRecord): Promise<MdArray | undefined> =>
  (await listArrays()).find(({ uuid }) => uuid === source);
