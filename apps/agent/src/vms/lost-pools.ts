/** Handles the VMs whose storage pool does not respond to this node. See ../pools/DESIGN.md. */
import { claimRequests, MAX_VMS_PER_TAKEOVER } from '@quorate/core/compute/claims';
import { getOwnedVolumes } from '@quorate/core/compute/vm';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import type { ActiveRun } from './active-run';
import type { VmContext } from './deps';
import type { ManagedVm } from './managed-vm';
import type { VmTable } from './table';

const CHECK_INTERVAL_MS = 5_000;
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

/**
 * Runs `work`, but aborts it and throws `POOL_UNUSABLE` when one of the VM's pools is lost. The caller then does not
 * wait for the cleanup of `work`, which needs a response from QEMU.
 */
export const untilPoolIsLost = <T>(
  vm: ManagedVm | undefined,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> => {
  const lost = AbortSignal.any(trackPools(vm).map((pool) => pool.lost));
  return raceAbort(work(AbortSignal.any([signal, lost])), lost);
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
  if (record.move !== null || record.state === 'paused') return undefined;
  return pools.every((pool) => pool.rejectsFencedWrites) ? pools.find(({ lost }) => lost.aborted)?.name : undefined;
};

/** Kills the process and releases its claim, after which the replicas restart the VM as after a crash. */
const powerOff = async (vm: ManagedVm, activeRun: ActiveRun, pool: string): Promise<void> => {
  vm.context.logger.warn({ vm: vm.record.spec.name, pool }, 'lost the storage pool of an HA VM; powering off the VM');
  const reason = `was powered off for a failover, because its node lost storage pool ${pool}`;
  vm.interrupt(reason);
  // A killed process may be unable to exit until the storage returns. Its guest no longer runs.
  await vm
    .terminate({ state: 'crashed', detail: `the VM ${reason}`, isNews: true })
    .catch(() => vm.handleExit(activeRun));
};

/** Powers off the HA VMs of a lost pool once other nodes have been able to run them for long enough. */
export const startLostPoolFailover = ({ callReplica, clock, logger, signal }: VmContext, { list }: VmTable): void => {
  /** Since when every response has confirmed that another node can take over, in monotonic milliseconds. */
  let confirmedSinceMs = new Map<ActiveRun, number>();
  const run = async (runSignal: AbortSignal): Promise<void> => {
    const previous = confirmedSinceMs;
    confirmedSinceMs = new Map();
    const affected = list().filter((vm) => findFailoverCause(vm) !== undefined);
    if (affected.length === 0) return;
    const request = { ids: affected.slice(0, MAX_VMS_PER_TAKEOVER).map(({ record }) => record.spec.id) };
    const { ids, waitMs } = await callReplica(
      claimRequests.checkTakeover,
      request,
      withTimeout(runSignal, REQUEST_TIMEOUT_MS),
    );
    for (const vm of affected) {
      const pool = findFailoverCause(vm);
      if (vm.activeRun === null || pool === undefined || !ids.includes(vm.record.spec.id)) continue;
      const sinceMs = previous.get(vm.activeRun) ?? clock.monotonic();
      if (clock.monotonic() - sinceMs < waitMs) confirmedSinceMs.set(vm.activeRun, sinceMs);
      else
        void powerOff(vm, vm.activeRun, pool).catch((err: unknown) =>
          logger.error({ vm: vm.record.spec.name, err }, 'failed to power off the VM'),
        );
    }
  };
  runLoop({ name: 'lost-pools', everyMs: CHECK_INTERVAL_MS, clock, logger, signal, run });
};
