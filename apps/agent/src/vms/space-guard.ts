/**
 * Pauses the guests whose disks share a file system with etcd before they reach the space that etcd needs, and resumes
 * them when there is space again. Earlier, it pauses the guests with which one project takes the last space. See "The
 * space that etcd needs" in ../pools/DESIGN.md.
 */
import { randomBytes } from 'node:crypto';
import { appendFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { Volume } from '@quorate/core/vms/vm';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { type Loop, runLoop } from '@quorate/kit/loop';
import * as z from 'zod';
import type { AgentContext } from '../context';
import {
  createEtcdSpaceReader,
  type EtcdSpace,
  getFileBytes,
  MAX_BYTES_PER_MS,
  planReserveBytes,
  RESERVE_CHUNK_BYTES,
  readEtcdSpace,
  shrinkReserve,
} from '../etcd-reserve';
import { etcdSpaceError, readSharedEtcdSpace } from '../pools/etcd-space';
import type { ActiveRun } from './active-run';
import { createCrowdingReader, isLocal } from './crowding';
import type { SpaceGuard, VmDeps } from './deps';
import type { ManagedVm } from './managed-vm';
import { resume } from './power';

type GuardContext = Pick<AgentContext, 'clock' | 'closer' | 'dir' | 'etcdDir' | 'logger' | 'signal'>;
/** A VM whose process has disks on etcd's file system. `bytes` is their size, which bounds their further growth. */
type Writer = { readonly vm: ManagedVm; readonly pool: string; readonly bytes: number };
type ReserveDemand = {
  /** The most that the known writers can still write. */
  readonly growthBytes: number;
  /** True during a write that cannot be interrupted, which would take the released space. */
  readonly isWriting: boolean;
  /** True while further writers may be found, as after a restart of the agent. */
  readonly isIncomplete: boolean;
};
type ReadSpace = (volume: Volume) => Promise<EtcdSpace | null>;

const INTERVAL_MS = { min: 20, whileLow: 1_000, max: 10_000 };
/** Other programs write too, so the reserve file also exists if guests can come within this distance of the limit. */
const NEAR_BYTES = 2 ** 30;
/** QEMU stops a guest immediately, but responds only after it has flushed the disks. */
const PAUSE_WAIT_MS = 1_000;
const RESUME_RETRY_MS = 5_000;
const RunningSchema = z.object({ status: z.literal('running') });

/** Creates the guard. Call `start` when the VMs of a previous agent are attached, and `wake` when a status changes. */
export const createSpaceGuard = (
  agent: GuardContext,
  { getDriver, getPath }: Pick<VmDeps, 'getDriver' | 'getPath'>,
  listVms: () => Iterable<ManagedVm>,
): SpaceGuard & { readonly start: () => void; readonly wake: () => void } => {
  const { clock, dir, etcdDir, logger, signal } = agent;
  let loop: Loop | null = null;
  let everyMs = INTERVAL_MS.max;
  let pendingBytes = 0;
  const wake = (): void => loop?.wake();
  const readSpace: ReadSpace = async (volume) =>
    etcdDir !== undefined && getDriver(volume.pool).capabilities.storesFiles
      ? readSharedEtcdSpace({ root: dirname(getPath(volume)), dir, etcdDir })
      : null;
  const writerFinder = createWriterFinder(readSpace, wake);
  const resizeReserve = createReserveResizer(agent);
  const pauses = createPauses();
  const measureEtcdSpace = createEtcdSpaceReader(agent);
  const readCrowding = createCrowdingReader(getPath, writerFinder.etcdPools);
  const findCrowding = (space: EtcdSpace | null) => {
    const vms = [...listVms()];
    return readCrowding(vms.some(({ activeRun }) => activeRun !== null) ? vms.map(({ record }) => record) : [], space);
  };

  const check = async (): Promise<void> => {
    const vms = [...listVms()];
    const space = measureEtcdSpace();
    const writers = space === null ? [] : vms.flatMap((vm) => writerFinder.find(vm) ?? []);
    const crowding = findCrowding(space);
    const crowders = vms.filter(({ record }) => crowding?.paused.has(record.spec.id));
    const isBelow = (limit: 'keptBytes' | 'pauseBytes' | 'resumeBytes'): boolean =>
      space !== null && space.availableBytes < space[limit];
    const stopped = Promise.allSettled([
      ...(isBelow('keptBytes') ? writers : []).map(({ vm }) => stopIncomingMigration(vm)),
      ...(isBelow('pauseBytes') ? writers : []).map(({ vm, pool }) =>
        pauses.pause(vm, `storage pool ${pool} is full, because its remaining space is reserved for etcd`),
      ),
      ...crowders.map((vm) => pauses.pause(vm, describeCrowding(vm))),
    ]);
    if (isBelow('pauseBytes')) await raceAbort(stopped, withTimeout(signal, PAUSE_WAIT_MS)).catch(() => undefined);
    const held = new Set([...crowders, ...(isBelow('resumeBytes') ? writers : []).map(({ vm }) => vm)]);
    // The pools of a process that was found just now are not known yet, so that process can be a writer too.
    const mayResume = !isBelow('resumeBytes') || !writerFinder.isPending();
    for (const vm of vms)
      if (mayResume && !held.has(vm) && !crowding?.held.has(vm.record.spec.id)) pauses.resumeInBackground(vm);
    const growthBytes = writers.reduce((sum, { bytes }) => sum + bytes, pendingBytes);
    const demand = { growthBytes, isWriting: pendingBytes > 0, isIncomplete: writerFinder.isPending() };
    const current = readEtcdSpace(agent);
    if (current !== null) resizeReserve(current, chooseReserveBytes(current, demand));
    const etcdHeadroomBytes =
      space !== null && writers.length > 0 ? space.availableBytes - space.pauseBytes : undefined;
    everyMs = Math.min(getIntervalMs(etcdHeadroomBytes), getIntervalMs(crowding?.stepBytes));
  };

  return {
    wake,
    start: () => {
      loop = runLoop({ name: 'space-guard', everyMs: () => everyMs, clock, logger, signal, run: check });
    },
    isCrowding: ({ id }) => findCrowding(measureEtcdSpace())?.paused.has(id) === true,
    isLow: async (volume) => {
      const space = await readSpace(volume);
      return space !== null && space.availableBytes < space.pauseBytes;
    },
    withSpace: async (volume, bytes, work) => {
      const space = await readSpace(volume);
      if (space === null) {
        const headroomBytes = isLocal({ volume }) ? findCrowding(measureEtcdSpace())?.headroomBytes : undefined;
        if (headroomBytes === undefined || headroomBytes >= bytes) return work();
        throw new AppError('POOL_FULL', {
          message: "storage pool local has too little free space for the VM's memory",
        });
      }
      if (space.availableBytes - pendingBytes - bytes < space.keptBytes) throw etcdSpaceError(volume.pool.name);
      pendingBytes += bytes;
      wake();
      return work().finally(() => {
        pendingBytes -= bytes;
        wake();
      });
    },
  };
};

const describeCrowding = ({ record }: ManagedVm): string =>
  `the storage pool is nearly full, and its remaining space is reserved for projects other than ${record.spec.project}`;

/** `headroomBytes` is undefined if no guest can reach the limit. */
const getIntervalMs = (headroomBytes: number | undefined): number => {
  if (headroomBytes === undefined) return INTERVAL_MS.max;
  if (headroomBytes < 0) return INTERVAL_MS.whileLow;
  return Math.min(INTERVAL_MS.max, Math.max(INTERVAL_MS.min, headroomBytes / MAX_BYTES_PER_MS));
};

const chooseReserveBytes = (space: EtcdSpace, { growthBytes, isWriting, isIncomplete }: ReserveDemand): number => {
  // The distance includes the file's size, because Btrfs and ZFS report a deleted file as free only later.
  const isNear = growthBytes + NEAR_BYTES + space.neededBytes > space.availableBytes - space.pauseBytes;
  const plannedBytes = planReserveBytes(space);
  const heldBytes = isIncomplete ? Math.min(space.fileBytes, plannedBytes) : 0;
  return Math.max(growthBytes > 0 && isNear ? plannedBytes : heldBytes, isWriting ? space.fileBytes : 0);
};

/** A pool can hang, so each pool of a process is examined once, in the background. `onExamined` follows each result. */
const createWriterFinder = (readSpace: ReadSpace, onExamined: () => void) => {
  const poolsByRun = new WeakMap<ActiveRun, Map<string, boolean>>();
  const etcdPools = new Set<string>();
  let pendingCount = 0;
  const isShared = (activeRun: ActiveRun, volume: Volume): boolean => {
    const pools = poolsByRun.get(activeRun) ?? new Map<string, boolean>();
    poolsByRun.set(activeRun, pools);
    const { name } = volume.pool;
    if (pools.has(name)) return pools.get(name) === true;
    pools.set(name, false);
    pendingCount += 1;
    readSpace(volume)
      .finally(() => {
        pendingCount -= 1;
      })
      .then(
        (space) => {
          pools.set(name, space !== null);
          if (space === null) etcdPools.delete(name);
          else etcdPools.add(name);
          onExamined();
        },
        () => pools.delete(name),
      );
    return false;
  };
  const find = (vm: ManagedVm): Writer | null => {
    const { activeRun } = vm;
    if (activeRun === null) return null;
    // The run's spec does not follow a resize, and lists a new disk only after the guest has received that disk.
    const disks = [...activeRun.run.spec.disks, ...vm.record.spec.disks].filter(({ volume }) =>
      isShared(activeRun, volume),
    );
    const sizes = new Map(disks.map(({ volume, sizeBytes }) => [volume.name, sizeBytes]));
    const bytes = [...sizes.values()].reduce((sum, sizeBytes) => sum + sizeBytes, 0);
    return disks[0] === undefined ? null : { vm, pool: disks[0].volume.pool.name, bytes };
  };
  return { find, etcdPools, isPending: () => pendingCount > 0 };
};

/** Returns a function that shrinks the reserve file immediately, or lets it grow in the background. */
const createReserveResizer = ({ closer, logger, signal }: GuardContext) => {
  let targetBytes = 0;
  let growing: Promise<void> | null = null;
  closer.push('etcd reserve', async () => growing);
  const grow = async (file: string): Promise<void> => {
    // Random bytes take up space on a compressing file system too.
    while (!signal.aborted && getFileBytes(file) + RESERVE_CHUNK_BYTES <= targetBytes)
      await appendFile(file, randomBytes(RESERVE_CHUNK_BYTES), { mode: 0o600 });
  };
  return (space: EtcdSpace, bytes: number): void => {
    targetBytes = bytes;
    shrinkReserve(space, bytes);
    if (space.file === null || space.fileBytes >= bytes) return;
    growing ??= grow(space.file)
      .catch((err: unknown) => logger.debug({ err }, 'failed to enlarge the reserve file for etcd'))
      .finally(() => {
        growing = null;
      });
  };
};

/** Without the NBD server, the source's mirrors fail, and the migration is rolled back. */
const stopIncomingMigration = async ({ activeRun, record, transientState }: ManagedVm): Promise<void> => {
  if (transientState !== 'starting' && record.migration?.role === 'target' && record.state === 'migrating')
    await activeRun?.qmp?.run('nbd-server-stop');
};

const createPauses = () => {
  const pausing = new WeakSet<ActiveRun>();
  /** The processes whose resumption is in progress, or that QEMU has paused after a failed write. */
  const examined = new WeakSet<ActiveRun>();
  return {
    pause: async (vm: ManagedVm, detail: string): Promise<void> => {
      const { activeRun, record } = vm;
      if (activeRun === null || pausing.has(activeRun) || vm.transientState === 'starting') return;
      if (record.state !== 'running') return;
      pausing.add(activeRun);
      examined.delete(activeRun);
      await pauseGuest(vm, activeRun, detail).finally(() => pausing.delete(activeRun));
    },
    resumeInBackground: (vm: ManagedVm): void => {
      const { activeRun, context } = vm;
      if (activeRun === null || vm.record.state !== 'out-of-space' || examined.has(activeRun)) return;
      if (vm.status().state !== 'out-of-space') return;
      examined.add(activeRun);
      const { clock, logger, signal } = context;
      const attempt = async (): Promise<void> => {
        try {
          const outcome = await vm.withLock(null, signal, (lockSignal) => resumeGuestOfGuard(vm, lockSignal));
          if (outcome === 'failed-write') return;
        } catch (err) {
          if (!signal.aborted) logger.warn({ vm: vm.record.spec.name, err }, 'failed to resume the VM automatically');
          await clock.sleep(RESUME_RETRY_MS, signal);
        }
        examined.delete(activeRun);
      };
      void attempt().catch(() => undefined);
    },
  };
};

/** Does not take the VM's lock, because a backup or a migration can hold that lock for hours. */
const pauseGuest = async (vm: ManagedVm, activeRun: ActiveRun, detail: string): Promise<void> => {
  const { qmp } = activeRun;
  if (qmp === null) return;
  let wasRunning = false;
  // QEMU reports only `paused`, so the record distinguishes this pause from a user's pause, also for the next agent.
  const mark = async (): Promise<void> => {
    if (wasRunning && vm.activeRun === activeRun && ['running', 'paused'].includes(vm.record.state))
      await vm.setState({ state: 'out-of-space', detail, needsReport: true });
  };
  // QEMU executes commands in order, so the query shows whether a user has just paused the guest.
  const queried = qmp.run('query-status', {}, { timeoutMs: null }).then((status) => {
    wasRunning = RunningSchema.safeParse(status).success;
    return mark();
  });
  // The result of an earlier query can replace the first mark.
  await Promise.all([queried, qmp.run('stop', {}, { timeoutMs: null }).then(mark)]);
};

/** Resumes a guest that the guard has paused. After a failed write, a user decides whether the storage works again. */
const resumeGuestOfGuard = async (vm: ManagedVm, signal: AbortSignal): Promise<'done' | 'failed-write'> => {
  if (vm.status().state !== 'out-of-space') return 'done';
  if (!['paused', 'postmigrate'].includes(await vm.refreshState(signal)))
    return vm.record.state === 'out-of-space' ? 'failed-write' : 'done';
  await resume(vm, signal);
  if (vm.record.state !== 'running') return 'done';
  await vm.trySave({ detail: 'the VM was resumed because its storage pool has free space', needsReport: true });
  vm.reportState();
  return 'done';
};
