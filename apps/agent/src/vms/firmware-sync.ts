/** Keeps the UEFI variables and the TPM state of a running VM on disk, so that they survive a crash or a failover. */
import { existsSync, watch } from 'node:fs';
import { join } from 'node:path';
import { getVmSettings } from '@quorate/core/compute/vm-settings';
import { runLoop } from '@quorate/kit/loop';
import { flushVariableStore } from '@quorate/qemu/firmware/devices';
import { findSwtpmProcess, TPM_STATE_DIR } from '@quorate/qemu/firmware/swtpm';
import type { ActiveRun } from './active-run';
import type { ManagedVm } from './managed-vm';

const SYNC_EVERY_MS = 10_000;
/** Limits the work that a guest can cause by changing its TPM continuously. */
const MIN_SYNC_INTERVAL_MS = 250;
const TPM_LOST = 'the TPM emulator has exited; stop and start the VM to make the TPM work again';

/** Returns a VM in the form that the firmware service takes. */
export const toFirmwareVm = ({ record, dir, activeRun }: ManagedVm) => ({
  spec: record.spec,
  dir,
  qmp: activeRun?.qmp ?? null,
});

/** Synchronizes in the background, until the process exits or the agent stops. */
export const startFirmwareSync = (vm: ManagedVm, activeRun: ActiveRun): void => {
  const { clock, firmware, logger } = vm.context;
  const { signal } = activeRun.tracking;
  const settings = getVmSettings(activeRun.run.spec);
  if (settings.firmware !== 'uefi' && !settings.tpm) return;
  const swtpmPid = settings.tpm ? findSwtpmProcess(vm.dir) : undefined;
  const sync = async (): Promise<void> => {
    const { qmp } = activeRun;
    // During a migration, the volumes are being copied or belong to the other node.
    if (qmp === null || vm.record.migration !== null) return;
    if (settings.firmware === 'uefi') await flushVariableStore(qmp);
    if (!settings.tpm || (await vm.refreshState(signal)) === 'prelaunch') return;
    await firmware.saveTpm(toFirmwareVm(vm), vm.record.migration === null);
    await clock.sleep(MIN_SYNC_INTERVAL_MS, signal);
    // swtpm also exits just before QEMU does, so QEMU must still respond afterward.
    if (existsSync(`/proc/${swtpmPid}`) || vm.record.detail !== null || activeRun.requestedExit !== null) return;
    if ((await vm.refreshState(signal)) === 'running') await vm.trySave({ detail: TPM_LOST });
  };
  const name = `firmware state of VM ${activeRun.run.spec.name}`;
  const loop = runLoop({ name, everyMs: SYNC_EVERY_MS, clock, logger, signal, run: sync });
  if (!settings.tpm) return;
  const logFailure = (err: unknown): void =>
    logger.warn({ vm: vm.record.spec.name, err }, 'cannot watch the TPM state; it is saved only periodically');
  try {
    watch(join(vm.dir, TPM_STATE_DIR), { signal, persistent: false }, loop.wake).on('error', logFailure);
  } catch (err) {
    logFailure(err);
  }
};
