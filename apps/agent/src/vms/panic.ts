/** Applies the setting `onPanic` to a guest that has panicked or whose watchdog has expired. */
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import type { ActiveRun } from './active-run';
import type { ManagedVm } from './managed-vm';
import { reset } from './power';

/** A guest that panics more often than this stays in the state `panicked`, which raises an alert. */
const MAX_RESTARTS = 3;
const RESTART_WINDOW_MS = 600_000;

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
      const detail = `the VM is not restarted again, because it was restarted ${MAX_RESTARTS} times within ${RESTART_WINDOW_MS / 60_000} minutes`;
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
