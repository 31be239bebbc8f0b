/** Stops guests for a cluster shutdown, so that they start again afterward. See "Start order" in DESIGN.md. */
import { withTimeout } from '@quorate/kit/abort';
import { resumeGuest } from '@quorate/qemu/migration';
import type { ManagedVm } from './managed-vm';
import type { VmTable } from './table';

/** A busy VM is skipped, because the replica repeats the call. */
const LOCK_WAIT_MS = 1_000;
/** The call is repeated every second, and the record does not have to be written each time. */
const RENEW_AFTER_MS = 30_000;

/** Handles `vmCalls.stopForShutdown`. It does not wait for the guests, and ignores the errors of single VMs. */
export const stopForShutdown = async (
  { change }: VmTable,
  { ids, isForced }: { readonly ids: readonly string[]; readonly isForced: boolean },
  signal: AbortSignal,
): Promise<Record<string, never>> => {
  await Promise.allSettled(
    ids.map((id) => change({ id, fence: null }, withTimeout(signal, LOCK_WAIT_MS), (vm) => stopGuest(vm, isForced))),
  );
  return {};
};

const stopGuest = async (vm: ManagedVm, isForced: boolean): Promise<void> => {
  if (vm.activeRun === null) return;
  const nowMs = vm.context.clock.now();
  if (Math.abs(nowMs - (vm.record.shutdown?.requestedAtMs ?? 0)) > RENEW_AFTER_MS)
    await vm.trySave({ shutdown: { requestedAtMs: nowMs, isComplete: false } });
  const { state } = vm.status();
  if (isForced || state === 'panicked') return vm.terminate({ state: 'powered-off' });
  const qmp = vm.activeRun?.qmp;
  if (!qmp) return;
  // An unresponsive QEMU must not hold the lock.
  if (state === 'paused') void resumeGuest(qmp).catch(() => undefined);
  if (state === 'paused' || state === 'running') void qmp.run('system_powerdown').catch(() => undefined);
};
