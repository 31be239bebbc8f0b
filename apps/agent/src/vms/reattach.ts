import { needsClientRecords } from '@quorate/core/compute/devices';
import { errorChain } from '@quorate/core/errors/app-error';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { closeBitmapStore } from '@quorate/qemu/backup/bitmaps';
import { removePointInTime } from '@quorate/qemu/backup/point-in-time';
import { resumeGuest } from '@quorate/qemu/migration';
import { findQemu } from '@quorate/qemu/process';
import type { VmContext } from './deps';
import { DEVICES } from './devices/table';
import type { ManagedVm } from './managed-vm';
import { startSampling } from './periodic-tasks';
import { launch } from './power';
import { releaseRunResources } from './release-run';
import { findIncompleteDisks } from './restore-disks';
import { resumeAfterSnapshot } from './snapshot-memory';

/**
 * How long a starting agent waits for an existing process to respond. A process that does not respond is still tracked.
 */
const REATTACH_TIMEOUT_MS = 1_000;
const MAX_RESTART_DELAY_MS = 15_000;
const RESTART_WINDOW_MS = 600_000;
const RESTART_NEEDS_BACKUP = 'the VM is still being restored, and starts automatically when its backup is available';

/**
 * Reattaches to the process that the VM's record names, or records that the process is gone.
 *
 * @returns True if the VM must be restarted because the host went down while the VM was running.
 */
export const reattach = async (vm: ManagedVm): Promise<boolean> => {
  const { context, record, dir } = vm;
  const { run } = record;
  if (run === null) return false;
  const isSameBoot = run.boot === context.boot;
  const qemuProcess = isSameBoot ? await findQemu(dir) : null;
  if (qemuProcess === null) {
    // The reason can depend on the claim, so it is determined before the claim is released.
    const crash = isSameBoot ? await vm.describeCrash(run.name, null) : null;
    await releaseRunResources(vm, run.spec);
    const needsRestart = !isSameBoot && !run.spec.ha && record.migration === null;
    // The record stays unchanged, in case the power fails again before the restart.
    if (needsRestart) vm.setTransientState('starting');
    else if (crash !== null) await vm.recordExit(crash);
    else await vm.setState({ state: 'stopped', detail: 'the VM stopped because its node went down' }, { run: null });
    return needsRestart;
  }
  vm.setTransientState('unresponsive');
  // A VM that is being migrated to this node has no claim yet.
  if (run.spec.ha && record.migration?.role !== 'target')
    context.claims?.resume(run.spec, { ...qemuProcess, name: run.name, dir });
  const inspect = async (): Promise<void> => {
    const qmp = await vm.attach(qemuProcess, run);
    if (qmp === null) return;
    startSampling(vm);
    const status = await vm.refreshState();
    // The previous agent died while a revert was loading memory. The revert's job starts over.
    if (record.state === 'migrating' && record.migration === null && ['inmigrate', 'paused'].includes(status))
      return vm.terminate({ state: 'powered-off', detail: 'a snapshot revert was interrupted, so repeat the revert' });
    const cleanUp = (work: () => Promise<void>): void =>
      void vm
        .withLock(null, context.signal, work)
        .catch((err: unknown) =>
          context.logger.warn({ vm: run.spec.name, err }, 'failed to clean up after an operation'),
        );
    cleanUp(() => resumeAfterSnapshot(vm));
    cleanUp(() => removePointInTime({ qmp, dir }));
    if (status === 'prelaunch') await closeBitmapStore(qmp);
    for (const device of DEVICES) device.reattach?.(vm, qmp);
    if (status !== 'prelaunch' || vm.record.migration !== null) return;
    // The previous agent died during a start. It is unknown whether that agent had acquired the claim, and
    // whether it had recorded the storage clients.
    const interrupted = {
      state: 'stopped',
      detail: 'the VM was interrupted while starting',
      needsReport: true,
    } as const;
    if (run.spec.ha || needsClientRecords(run.spec)) return vm.terminate(interrupted);
    try {
      for (const device of DEVICES) await device.activate?.(context, run, context.signal);
    } catch (error) {
      if (context.signal.aborted || vm.activeRun?.qmp !== qmp) return;
      return vm.terminate({ ...interrupted, detail: `${interrupted.detail}: ${errorChain(error)[0]}` });
    }
    await resumeGuest(qmp);
  };
  await raceAbort(inspect(), withTimeout(undefined, REATTACH_TIMEOUT_MS)).catch(() => undefined);
  return false;
};

/**
 * Starts the VMs that were running when the host went down, in the given order. Failed starts are retried for ten
 * minutes, because a file server or a bridge may come up later than the host. A VM that needs the backup of its
 * instant restore waits without a limit, and does not delay the other VMs.
 */
export const restartAfterReboot = async ({ clock, signal }: VmContext, vms: readonly ManagedVm[]): Promise<void> => {
  const untilMs = clock.monotonic() + RESTART_WINDOW_MS;
  let pending = vms;
  for (let delayMs = 500; pending.length > 0; delayMs = Math.min(2 * delayMs, MAX_RESTART_DELAY_MS)) {
    const isLast = clock.monotonic() > untilMs;
    const failed: ManagedVm[] = [];
    for (const vm of pending)
      if (!(await vm.withLock(null, signal, (lockSignal) => tryRestart(vm, isLast, lockSignal)).catch(() => true)))
        failed.push(vm);
    pending = failed;
    if (pending.length > 0) await clock.sleep(delayMs, signal);
  }
};

/**
 * Returns true if a disk depends on a backup that the agent does not serve. The replicas provide the backup whether or
 * not the VM runs. An unreadable disk is left for `launch` to report.
 */
const isBackupMissing = async ({ context, record: { spec }, restore }: ManagedVm): Promise<boolean> =>
  restore.servedId !== spec.restore?.id && (await findIncompleteDisks(context, spec).catch(() => [])).length > 0;

/**
 * Makes one restart attempt, and returns false if it should be retried. Another operation may have started or stopped
 * the VM in the meantime.
 */
const tryRestart = async (vm: ManagedVm, isLast: boolean, signal: AbortSignal): Promise<boolean> => {
  const { run, spec } = vm.record;
  if (run === null || vm.activeRun !== null) return true;
  if (await isBackupMissing(vm)) {
    // The state `stopped` would allow an undo of the restore, which does not cancel this restart as a stop does.
    if (vm.record.detail !== RESTART_NEEDS_BACKUP)
      await vm.setState({ state: 'starting', detail: RESTART_NEEDS_BACKUP });
    vm.setTransientState(null);
    return false;
  }
  try {
    await launch(vm, spec, { signal });
    await vm.trySave({ detail: 'the VM was restarted after its node rebooted', needsReport: true });
    vm.reportState();
    return true;
  } catch (error) {
    vm.setTransientState(null);
    const isFinal = isLast && !(await isBackupMissing(vm));
    const detail = `the VM failed to start after its node rebooted${isFinal ? '' : ' (retrying)'}: ${errorChain(error)[0]}`;
    if (isFinal && !signal.aborted) await vm.setState({ state: 'crashed', detail, needsReport: true }, { run: null });
    else await vm.trySave({ ...vm.stateFields({ state: 'stopped', detail }), run });
    return isFinal;
  }
};
