/** Applies the setting `onPanic` to a guest that has panicked or whose watchdog has expired, and retries HA VMs. */

import { isPausedByDisk } from '@quorate/core/vms/vm';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { runLoop } from '@quorate/kit/loop';
import type { ActiveRun } from './active-run';
import type { VmContext } from './deps';
import type { ManagedVm } from './managed-vm';
import { reset, resume } from './power';
import type { VmTable } from './table';

/** A guest that panics more often than this stays in the state `panicked`, which raises an alert. */
const MAX_RESTARTS = 3;
const RESTART_WINDOW_MS = 600_000;
const HA_RETRY_MS = 60_000;

/** The monotonic times of each process's recent restarts. */
const restartsByRun = new WeakMap<ActiveRun, readonly number[]>();

/** Resets a panicked guest in the background if its settings ask for that. It is safe to call repeatedly. */
export const restartAfterPanic = (vm: ManagedVm | undefined): void => {
  if (vm === undefined) return;
  const { clock, logger, signal } = vm.context;
  const restart = async (lockSignal: AbortSignal): Promise<void> => {
    const { activeRun, record } = vm;
    if (activeRun === null || vm.status().state !== 'panicked') return;
    if (getVmSettings(record.spec).onPanic !== 'restart') return;
    const recent = (restartsByRun.get(activeRun) ?? []).filter((atMs) => clock.monotonic() - atMs < RESTART_WINDOW_MS);
    if (recent.length >= MAX_RESTARTS) {
      const outcome = record.spec.ha ? 'restarted later' : 'not restarted again';
      const detail = `the VM is ${outcome}, because it was restarted ${MAX_RESTARTS} times within ${RESTART_WINDOW_MS / 60_000} minutes`;
      return vm.trySave({ detail });
    }
    restartsByRun.set(activeRun, [...recent, clock.monotonic()]);
    await reset(vm, lockSignal);
    if (vm.record.state !== 'running') return;
    await vm.trySave({
      detail: `the VM was restarted because ${record.detail ?? 'the guest panicked'}`,
      needsReport: true,
    });
    vm.reportState();
  };
  vm.withLock(null, signal, restart).catch((err: unknown) => {
    if (!signal.aborted) logger.warn({ vm: vm.record.spec.name, err }, 'failed to restart the VM after a panic');
  });
};

/**
 * Resumes an HA VM that a disk error has paused, and resets one that has panicked, which hung storage can also cause.
 * Failover ignores these VMs, because their processes hold claims.
 */
const retryHaltedVm = (vm: ManagedVm): void => {
  const { logger, signal } = vm.context;
  if (vm.status().state === 'panicked') restartAfterPanic(vm);
  if (!isPausedByDisk(vm.status().state)) return;
  vm.withLock(null, signal, (lockSignal) => resume(vm, lockSignal)).catch((err: unknown) =>
    logger.debug({ vm: vm.record.spec.name, err }, 'failed to resume the VM after a disk error'),
  );
};

/** Retries the halted HA VMs of this node once a minute, until the agent stops. */
export const startHaRetries = ({ clock, logger, signal }: VmContext, { list }: Pick<VmTable, 'list'>): void => {
  const run = (): void => {
    for (const vm of list()) if (vm.activeRun?.run.spec.ha && vm.isIdle) retryHaltedVm(vm);
  };
  runLoop({ name: 'ha-retries', everyMs: HA_RETRY_MS, clock, logger, signal, run });
};
