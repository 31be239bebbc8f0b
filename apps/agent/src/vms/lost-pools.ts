/** Handles the VMs whose storage pool does not respond to this node. See ../pools/DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { claimRequests, MAX_VMS_PER_TAKEOVER } from '@quorate/core/vms/claims';
import { getOwnedVolumes } from '@quorate/core/vms/vm';
import { getAttachedDisks } from '@quorate/core/vms/vm-disks';
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import { abandonDuringOutage } from '@quorate/kit/outage';
import type { AgentContext } from '../context';
import type { ActiveRun } from './active-run';
import type { VmContext } from './deps';
import type { ManagedVm } from './managed-vm';
import type { VmTable } from './table';

const CHECK_INTERVAL_MS = { idle: 5_000, lost: 2_000, lossy: 1_000 };
/**
 * If other nodes can take over `withinMs` after the loss, the fault is this node's, and `waitMs` only lets a short one pass.
 * Otherwise, the storage itself was down, and this node gets time to reconnect.
 */
const PROMPT = { withinMs: 15_000, waitMs: 6_000 };
const REQUEST_TIMEOUT_MS = 20_000;

/** Returns the state of the pool of each volume that the VM's process has open, or would open. */
const trackPools = (vm: ManagedVm | undefined) => {
  if (vm === undefined) return [];
  const volumes = getOwnedVolumes({ ...(vm.activeRun?.run.spec ?? vm.record.spec), unusedDisks: [] });
  return volumes.flatMap(({ pool }) => vm.context.poolWatch?.track(pool) ?? []);
};

/** Throws `POOL_UNUSABLE` if one of the VM's pools is lost. */
export const requireResponsivePools = (vm: ManagedVm | undefined): void => {
  for (const { lost } of trackPools(vm)) lost.throwIfAborted();
};

/** Returns the error for an operation that is abandoned because one of the VM's pools is lost, or undefined. */
export const findPoolOutage = (vm: ManagedVm | undefined): AppError | undefined => {
  const pool = trackPools(vm).find(({ lost }) => lost.aborted);
  if (vm === undefined || pool === undefined) return undefined;
  const { message, hint, data } = toAppError(pool.lost.reason);
  return new AppError('POOL_UNUSABLE', {
    message: `the operation on VM ${vm.record.spec.name} may be incomplete, so repeat it when the pool responds: ${message}`,
    hint,
    data,
  });
};

/**
 * Wraps `handle`, so that a call fails with `POOL_UNUSABLE` if a pool of the VM `input.id` stays lost. That frees the
 * job's slot. The operation keeps the VM's lock until QEMU or qemu-img responds.
 */
export const guardVmCalls =
  (
    { clock, handle }: Pick<AgentContext, 'clock' | 'handle'>,
    { find }: Pick<VmTable, 'find'>,
  ): AgentContext['handle'] =>
  (definition, handler) =>
    handle(definition, (input, call) => {
      const { id = '', isForced = false } = input as { readonly id?: string; readonly isForced?: boolean };
      // A forced stop has its own timeouts, and must go on to kill QEMU.
      if (isForced) return handler(input, call);
      return abandonDuringOutage({ clock, signal: call.signal, findOutage: () => findPoolOutage(find(id)) }, (signal) =>
        handler(input, { ...call, signal }),
      );
    });

/** Returns the names of the VM's pools that rejected a fenced node's writes when they last responded. */
const listFencingPools = (vm: ManagedVm): string[] =>
  trackPools(vm)
    .filter(({ name, rejectsFencedWrites }) => rejectsFencedWrites ?? vm.record.run?.fencingPools?.includes(name))
    .map(({ name }) => name);

const saveFencingPools = async (vm: ManagedVm): Promise<void> => {
  const { run } = vm.record;
  if (!run?.spec.ha) return;
  const fencingPools = [...new Set(listFencingPools(vm))];
  if (!isDeepStrictEqual(fencingPools, run.fencingPools ?? [])) await vm.trySave({ run: { ...run, fencingPools } });
};

/**
 * Returns the lost pool because of which the VM should fail over, or undefined. Killing QEMU is not fencing, because the
 * kernel can still send queued writes, so all of the VM's storage must reject them.
 */
const findFailoverCause = (vm: ManagedVm): string | undefined => {
  const { activeRun, record } = vm;
  // This call also keeps the pools watched while no replica asks about them, such as during a restart after a reboot.
  const pools = record.run === null ? [] : trackPools(vm);
  if (!activeRun?.run.spec.ha || activeRun.requestedExit !== null) return undefined;
  if (record.migration !== null || record.state === 'paused') return undefined;
  return listFencingPools(vm).length === pools.length ? pools.find(({ lost }) => lost.aborted)?.name : undefined;
};

/** Returns the faults of this node's storage links, if it is not just one link that fails. */
const listOwnLinkFaults = ({ listLinkFaults }: Pick<VmContext, 'listLinkFaults'>) => {
  const faults = (listLinkFaults?.() ?? []).filter(({ network }) => network === 'storage');
  return faults.length < 2 ? [] : faults;
};

/**
 * If a guest stalls or a ping fails while this node's own storage link is faulty, the pool in Ceph stays lost until that
 * link works. Otherwise, each request that gets through would call the failover off.
 */
const markStalledPools = ({ activeRun, context, record }: ManagedVm): void => {
  for (const { slot, volume } of getAttachedDisks(record.spec)) {
    const { pool } = volume;
    if (activeRun === null || getPoolCapabilities(pool).fencing !== 'blocklist') continue;
    if (!activeRun.stall?.slots.includes(slot) && !context.poolWatch?.track(pool).lost.aborted) continue;
    context.poolWatch?.markLost(pool.name, () => {
      if (listOwnLinkFaults(context).length === 0) return null;
      const message = `cannot use storage pool ${pool.name}: this host's storage link is faulty`;
      return new AppError('POOL_UNUSABLE', { message, hint: "Check the host's cable and its port on the switch." });
    });
  }
};

/** Kills the process and releases its claim, after which the replicas restart the VM as after a crash. */
const powerOff = async (vm: ManagedVm, activeRun: ActiveRun, pool: string): Promise<void> => {
  vm.context.logger.warn({ vm: vm.record.spec.name, pool }, 'lost the storage pool of an HA VM; powering off the VM');
  const reason = `was powered off for a failover, because its host lost storage pool ${pool}`;
  vm.interrupt(reason);
  // A killed process may be unable to exit until the storage returns. Its guest no longer runs.
  await vm
    .terminate({ state: 'crashed', detail: `the VM ${reason}`, isHostFault: true, needsReport: true })
    .catch(() => vm.handleExit(activeRun));
};

/** Powers off the HA VMs of a lost pool once other nodes have been able to run them for long enough. */
export const startLostPoolFailover = (context: VmContext, { list }: VmTable): void => {
  const { callReplica, clock, logger, signal } = context;
  const isLinkLossy = (): boolean => listOwnLinkFaults(context).filter(({ fault }) => fault === 'loss').length >= 2;
  /** When each VM lost its pool, and since when every response has confirmed a takeover, in monotonic milliseconds. */
  let lostAtMs = new Map<ActiveRun | null, number>();
  let confirmedSinceMs = new Map<ActiveRun, number>();
  const run = async (runSignal: AbortSignal): Promise<void> => {
    const previous = confirmedSinceMs;
    confirmedSinceMs = new Map();
    for (const vm of list()) await saveFencingPools(vm);
    list().forEach(markStalledPools);
    const affected = list().filter((vm) => findFailoverCause(vm) !== undefined);
    lostAtMs = new Map(affected.map(({ activeRun }) => [activeRun, lostAtMs.get(activeRun) ?? clock.monotonic()]));
    if (affected.length === 0) return;
    const request = { ids: affected.slice(0, MAX_VMS_PER_TAKEOVER).map(({ record }) => record.spec.id) };
    const { ids, promptIds, waitMs } = await callReplica(
      claimRequests.checkTakeover,
      request,
      withTimeout(runSignal, REQUEST_TIMEOUT_MS),
    );
    for (const vm of affected) {
      const pool = findFailoverCause(vm);
      if (vm.activeRun === null || pool === undefined || !ids.includes(vm.record.spec.id)) continue;
      const sinceMs = previous.get(vm.activeRun) ?? clock.monotonic();
      const isEarly = sinceMs - (lostAtMs.get(vm.activeRun) ?? sinceMs) <= PROMPT.withinMs;
      // Waiting does not help a guest that its host's link keeps stalling, however late the other nodes recover.
      const isStalledByLink = vm.activeRun.stall !== undefined && isLinkLossy();
      const isPrompt = (isEarly || isStalledByLink) && promptIds.includes(vm.record.spec.id);
      if (clock.monotonic() - sinceMs < (isPrompt ? PROMPT.waitMs : waitMs))
        confirmedSinceMs.set(vm.activeRun, sinceMs);
      else
        void powerOff(vm, vm.activeRun, pool).catch((err: unknown) =>
          logger.error({ vm: vm.record.spec.name, err }, 'failed to power off the VM'),
        );
    }
  };
  const everyMs = (): number =>
    isLinkLossy() ? CHECK_INTERVAL_MS.lossy : CHECK_INTERVAL_MS[lostAtMs.size > 0 ? 'lost' : 'idle'];
  runLoop({ name: 'lost-pools', everyMs, clock, logger, signal, run });
};
