import { errorChain } from '@quorate/core/errors/app-error';
import { needsClientRecords } from '@quorate/core/placement/devices';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { warnAndContinue } from '@quorate/kit/failure-log';
import { closeBitmapStore } from '@quorate/qemu/backup/bitmaps';
import { removePointInTime } from '@quorate/qemu/backup/point-in-time';
import { resumeGuest } from '@quorate/qemu/migration';
import { findQemu } from '@quorate/qemu/process';
import { toClaimedProcess } from './active-run';
import { DEVICES } from './devices/table';
import type { ManagedVm } from './managed-vm';
import { startSampling } from './periodic-tasks';
import { releaseRunResources } from './release-run';
import { resumeAfterSnapshot } from './snapshot-memory';
import { isAwaitingRestart } from './start-order';

/**
 * How long a starting agent waits for an existing process to respond. A process that does not respond is still tracked.
 */
const REATTACH_TIMEOUT_MS = 1_000;

/** Reattaches to the process that the VM's record names, or records that the process is gone. */
export const reattach = async (vm: ManagedVm): Promise<void> => {
  const { context, record, dir } = vm;
  const { run } = record;
  if (run === null) return;
  const isSameBoot = run.boot === context.boot;
  const qemuProcess = isSameBoot ? await findQemu(dir) : null;
  if (qemuProcess === null) {
    // The reason can depend on the claim, so it is determined before the claim is released.
    const crash = isSameBoot ? await vm.describeCrash(run.name, null) : null;
    await releaseRunResources(vm, run.spec);
    // The record stays unchanged, in case the power fails again before the restart.
    if (isAwaitingRestart(vm)) vm.setTransientState(isSameBoot ? null : 'starting');
    else if (crash !== null) await vm.recordExit(crash);
    else await vm.setState({ state: 'stopped', detail: 'the VM stopped because its host went down' }, { run: null });
    return;
  }
  vm.setTransientState('unresponsive');
  const isIncoming = record.migration?.role === 'target';
  if (run.spec.ha) context.claims?.resume(run.spec, toClaimedProcess(vm, qemuProcess, run.name), { isIncoming });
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
  const inspected = inspect().catch(
    warnAndContinue(context.logger, 'failed to reattach to a running VM', {
      vm: run.spec.name,
      signal: context.signal,
    }),
  );
  // An unresponsive QEMU must not delay the agent's start. The inspection continues in the background.
  await raceAbort(inspected, withTimeout(undefined, REATTACH_TIMEOUT_MS)).catch(() => undefined);
};
