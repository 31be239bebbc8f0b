/** The host service's operations on disks and mounts. See DESIGN.md. */
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { DeviceReservation } from '@quorate/core/hosts/devices';
import {
  type Disk,
  type DiskCallInput,
  type DiskSelection,
  type DisksReport,
  DisksReportSchema,
  type DiskUse,
  describeOldStorage,
  type diskCalls,
  getMountPoint,
  type HostDisks,
  type HostMount,
} from '@quorate/core/hosts/disks';
import { pathExists } from '@quorate/kit/atomic-file';
import { createMutex, shareNextRun } from '@quorate/kit/mutex';
import type { HostContext, HostHandlers } from '../context';
import { type BlockDisk, describeContents, listBlockDisks } from './block-devices';
import { type EraseHost, withErasedDisks } from './erase';
import { claimDisk, findOtherUses, type OwnedStorage, readSignatures, toUnreadableUse } from './inspect';
import { createLocalPool, deleteLocalPool, listOwnedStorage, replaceMirrorDisk } from './local-pools';
import { listArrays } from './mirrors';
import {
  createMountStore,
  listMountPoints,
  type MountRecord,
  type MountStore,
  removeMount,
  requireFreeMountPoint,
  startMount,
  stopMount,
} from './mounts';
import { deactivateDisks, findNeededDisks } from './needed-disks';
import { inspectOldStorage, readStorageFacts, type StorageFacts } from './old-storage';
import { listOtherArrays } from './other-arrays';
import { listMissingPackages, requirePackages, run } from './programs';
import { findReservedDisks } from './reserved-disks';
import { createSmartReader } from './smart';
import {
  describeStaleDisk,
  type EraseSteps,
  INSTALL_BOOTLOADER,
  replaceSystemDisk,
  type SystemDiskHost,
} from './system-disks';
import { describeSystemMirror, type HostStorage } from './system-mirror';
import { createUsedStorage } from './used-storage';
import { wipeDisks } from './wipe';

type KnownUses = {
  readonly mounts: readonly HostMount[];
  readonly owned: OwnedStorage;
  readonly otherUses: ReadonlyMap<string, DiskUse>;
  readonly readFacts: () => Promise<StorageFacts>;
};

/** The age of the SMART data that a user sees. Reports accept older data. */
const LIST_SMART_AGE_MS = 30_000;

export const createDisks = ({ stateDir, signal }: Pick<HostContext, 'stateDir' | 'signal'>) => {
  const store = createMountStore(join(stateDir, 'disks'));
  const usedStorage = createUsedStorage(join(stateDir, 'used-storage'));
  const readSmart = createSmartReader();
  // A list also needs the lock, because it claims the available disks for a moment.
  const exclusively = createMutex();

  const readDisks = async (): Promise<BlockDisk[]> => {
    const blockDisks = await listBlockDisks();
    // A full system disk must not hide a failing disk. The next report records the storage.
    await usedStorage.record(blockDisks).catch(() => undefined);
    return blockDisks;
  };

  const list = async (reservations: readonly DeviceReservation[]): Promise<HostDisks> => {
    const blockDisks = await readDisks();
    const storage = await readStorage(blockDisks);
    const mounts = await describeMounts(store, storage);
    const owned = await listOwnedStorage(store);
    await Promise.all(blockDisks.map((disk) => readSmart(disk, LIST_SMART_AGE_MS)));
    const reserved = await findReservedDisks(reservations, stateDir);
    const otherUses = await findOtherUses(reserved);
    // Most hosts have no old storage, and do not need these facts.
    let facts: Promise<StorageFacts> | undefined;
    const readFacts = () => (facts ??= readStorageFacts(blockDisks, owned, reserved));
    const disks: Disk[] = [];
    for (const disk of blockDisks)
      disks.push({
        ...toIdentity(disk),
        sizeBytes: disk.size ?? 0,
        isRotational: disk.rota,
        contents: describeContents(disk),
        ...((await describeStaleDisk({ run, readSignatures, otherUses }, disk, storage)) ??
          (await describeUse(disk, { mounts, owned, otherUses, readFacts }))),
        smart: await readSmart(disk),
      });
    return { disks, mounts, ...(await describeArrays(storage, mounts)), missingPackages: await listMissingPackages() };
  };

  const observe = async (): Promise<DisksReport> => {
    const blockDisks = await readDisks();
    const disks = await Promise.all(
      blockDisks.map(async (disk) => ({ ...toIdentity(disk), smart: await readSmart(disk) })),
    );
    const storage = await readStorage(blockDisks);
    const mounts = await describeMounts(store, storage);
    // The schema removes the values that change often.
    return DisksReportSchema.parse({ problem: null, disks, mounts, ...(await describeArrays(storage, mounts)) });
  };
  const readHost = async (reservations: readonly DeviceReservation[]) => ({
    listDisks: listBlockDisks,
    owned: await listOwnedStorage(store),
    reserved: await findReservedDisks(reservations, stateDir),
  });
  const wipe = async (input: DiskCallInput<'wipeDisks'>) =>
    wipeDisks({ ...(await readHost(input.reserved)), usedStorage }, input);
  const replace = async ({ pool, ...input }: DiskCallInput<'replaceMirrorDisk'>) =>
    pool === null
      ? replaceSystemDisk(await toSystemDiskHost(await readHost(input.reserved)), input)
      : replaceMirrorDisk(store, { ...input, pool }, stateDir);
  // Concurrent requests share one list, which uses the reservations of the latest request.
  let latestReservations: readonly DeviceReservation[] = [];
  const listShared = shareNextRun(() => exclusively(() => list(latestReservations), signal));
  const handlers: HostHandlers<keyof typeof diskCalls> = {
    listDisks: ({ reserved }) => {
      latestReservations = reserved;
      return listShared();
    },
    createDiskPool: (input) => exclusively(() => createLocalPool(store, input, stateDir), signal).then(() => ({})),
    replaceMirrorDisk: (input) => exclusively(() => replace(input), signal).then(() => ({})),
    wipeDisks: (input) => exclusively(() => wipe(input), signal).then(() => ({})),
    deleteDiskPool: (input) => exclusively(() => deleteLocalPool(store, input), signal),
    mountNfs: (input) => exclusively(() => mountNfs(store, input), signal),
    unmountNfs: ({ pool }) => exclusively(() => unmountNfs(store, pool), signal),
  };
  return {
    handlers,
    /** Erases one disk for another topic. See `withErasedDisks`. */
    eraseDisk: (selection: DiskSelection, steps: EraseSteps, reservations: readonly DeviceReservation[]) =>
      exclusively(async () => eraseDisk(await readHost(reservations), selection, steps), signal),
    /** See `findNeededDisks`. The lock keeps a pool that is being created from looking unused. */
    findNeededDisks: (paths: readonly string[]) =>
      exclusively(async () => findNeededDisks(paths, await listOwnedStorage(store)), signal),
    /** See `deactivateDisks`. */
    deactivateDisks: (paths: readonly string[]) =>
      exclusively(async () => deactivateDisks(paths, await listOwnedStorage(store)), signal),
    /** Never throws, so that a failing disk does not hide the other topics of the report. */
    observe: (): Promise<DisksReport> =>
      observe().catch((error: Error) => ({ problem: error.message.slice(0, 200), disks: [], mounts: [] })),
  };
};

export type Disks = ReturnType<typeof createDisks>;

const readStorage = async (disks: readonly BlockDisk[]): Promise<HostStorage> => ({
  disks,
  arrays: await listArrays(),
  hasBootloaderProgram: await pathExists(INSTALL_BOOTLOADER),
});

const describeArrays = async (storage: HostStorage, mounts: readonly HostMount[]) => {
  const systemMirror = describeSystemMirror(storage);
  const poolUuids = mounts.map(({ source }) => source);
  const otherArrays = await listOtherArrays(storage, poolUuids);
  return { ...(systemMirror && { systemMirror }), ...(otherArrays.length > 0 && { otherArrays }) };
};

const eraseDisk = (host: EraseHost, selection: DiskSelection, steps: EraseSteps): Promise<void> => {
  const forEach = (step: (disk: BlockDisk) => Promise<void>) => async (disks: readonly BlockDisk[]) => {
    for (const disk of disks) await step(disk);
  };
  const request = { selections: [selection], beforeErase: forEach(steps.beforeErase), use: forEach(steps.use) };
  return withErasedDisks({ ...host, ...request });
};

const toSystemDiskHost = async (host: EraseHost): Promise<SystemDiskHost> => ({
  run,
  readSignatures,
  readStorage: async () => readStorage(await host.listDisks()),
  otherUses: await findOtherUses(host.reserved),
  erase: (selection, steps) => eraseDisk(host, selection, steps),
});

const toIdentity = ({ id, kname, model }: BlockDisk) => ({ id, path: kname, model });

const describeUse = async (
  disk: BlockDisk,
  { mounts, owned, otherUses, readFacts }: KnownUses,
): Promise<Pick<Disk, 'use' | 'fingerprint' | 'oldStorage'>> => {
  const pool = mounts.find(({ disks }) => disks.includes(disk.id))?.pool;
  if (pool !== undefined)
    return { use: { kind: 'pool', message: `belongs to storage pool ${pool}` }, fingerprint: null };
  const result = await claimDisk(disk, owned, { otherUses });
  if (!('kind' in result)) {
    await result.claim.close();
    return { use: null, fingerprint: result.fingerprint };
  }
  if (result.kind !== 'member') return { use: result, fingerprint: null };
  const old = await readFacts().then((facts) => inspectOldStorage(disk, facts), toUnreadableUse);
  if ('kind' in old) return { use: old, fingerprint: null };
  const { kinds, otherDisks, fingerprint } = old;
  if (kinds.length === 0) return { use: result, fingerprint: null };
  const use = { kind: 'old', message: `has ${describeOldStorage(kinds)} that this host does not use` } as const;
  return { use, fingerprint, oldStorage: { kinds, otherDisks } };
};

const describeMounts = async (store: MountStore, { disks, arrays }: HostStorage): Promise<HostMount[]> => {
  const [records, mountPoints] = await Promise.all([store.list(), listMountPoints()]);
  const toId = (path: string) => disks.find(({ kname }) => kname === path)?.id ?? path.replace('/dev/', '');
  return records.map(({ pool, kind, source, isComplete }) => {
    const array = arrays.find(({ uuid }) => uuid === source);
    const members = array?.members.map(({ path, state }) => ({ id: toId(path), state })) ?? [];
    const mirror = { state: array?.state ?? 'inactive', members, syncPercent: array?.syncPercent ?? null } as const;
    const ids = (kind === 'mirror' ? members : disks.filter(({ uuid }) => uuid === source)).map(({ id }) => id);
    // The mount of a disk that was pulled stays in the table while it is busy.
    const hasStorage = { nfs: true, disk: ids.length > 0, mirror: mirror.state !== 'inactive' }[kind];
    const mountState = hasStorage && mountPoints.includes(getMountPoint(pool)) ? 'mounted' : 'unmounted';
    const state = isComplete ? mountState : 'incomplete';
    return { pool, kind, source, state, disks: ids, mirror: kind === 'mirror' ? mirror : null };
  });
};

/** A new mount that fails is removed again, so that it does not delay the next boot. */
const mountNfs = async (store: MountStore, { pool, source }: DiskCallInput<'mountNfs'>) => {
  const existing = await store.find(pool);
  if (existing !== undefined && existing.source !== source)
    throw new AppError('CONFLICT', {
      message: `the host already has another file system for storage pool ${pool}`,
      hint: 'Choose another name, or remove the other file system first.',
    });
  await requirePackages('nfs-common');
  if (existing !== undefined) return startMount(existing).then(() => ({ isNew: false }));
  await requireFreeMountPoint(pool);
  const record: MountRecord = { v: 1, pool, kind: 'nfs', source, isComplete: true, fingerprints: [] };
  await store.save(record);
  try {
    await startMount(record);
  } catch (error) {
    await unmountNfs(store, pool);
    throw error;
  }
  return { isNew: true };
};

const unmountNfs = async (store: MountStore, pool: string) => {
  if ((await store.find(pool))?.kind !== 'nfs') return { wasPresent: false };
  await stopMount(pool);
  await removeMount(pool);
  await store.remove(pool);
  return { wasPresent: true };
};
