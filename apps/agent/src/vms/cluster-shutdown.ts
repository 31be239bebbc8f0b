/**
 * Stops guests for a shutdown of the cluster, or of a host without quorum, so that they start again afterward. See "Start
 * order" in DESIGN.md.
 */
import { withTimeout } from '@quorate/kit/abort';
import { runLoop } from '@quorate/kit/loop';
import { resumeGuest } from '@quorate/qemu/migration';
import type { VmContext } from './deps';
import type { ManagedVm } from './managed-vm';
import type { VmTable } from './table';

/** A busy VM is skipped, because the replica repeats the call. */
const LOCK_WAIT_MS = 1_000;
/** The call is repeated every second, and the record does not have to be written each time. */
const RENEW_AFTER_MS = 30_000;
/** An HA guest stops waiting for its turn in a host shutdown when it has only this long to run. */
const LAST_CHANCE_MS = 60_000;
const POLL_MS = 1_000;
const IDLE_DELAY_MS = 3_600_000;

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

/**
 * While the host shuts down, systemd stops one start order after another, so an HA guest whose lease cannot be renewed
 * would be killed before its turn. This loop shuts such guests down early. It never changes a deadline.
 *
 * @returns The function that wakes the loop, which must be called when a status has changed.
 */
export const startShutdownBeforeFencing = (context: VmContext, table: VmTable): (() => void) => {
  const { claims, clock, launcher, logger, signal } = context;
  if (launcher.isHostStopping === undefined) return () => undefined;
  const listHaIds = () =>
    table.list().flatMap(({ activeRun }) => (activeRun?.run.spec.ha ? [activeRun.run.spec.id] : []));
  const run = async (): Promise<void> => {
    const ids = listHaIds().filter((id) => (claims?.getMsUntilFencing?.(id) ?? Infinity) <= LAST_CHANCE_MS);
    if (ids.length === 0 || !(await launcher.isHostStopping?.())) return;
    logger.warn({ ids }, 'shutting down HA guests before their lease expires');
    await stopForShutdown(table, { ids, isForced: false }, signal);
  };
  // Each round changes statuses, so only an idle loop is woken.
  let isIdle = false;
  const everyMs = (): number => {
    isIdle = listHaIds().length === 0;
    return isIdle ? IDLE_DELAY_MS : POLL_MS;
  };
  const loop = runLoop({ name: 'shutdown-before-fencing', everyMs, clock, logger, signal, run });
  return () => {
    if (isIdle) loop.wake();
  };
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
