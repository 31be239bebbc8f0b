/** The TPM, which the helper process swtpm emulates. See ../../firmware/DESIGN.md. */
import { existsSync, watch } from 'node:fs';
import { join } from 'node:path';
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import { findSwtpmProcess, TPM_STATE_DIR } from '@quorate/qemu/firmware/swtpm';
import type { TpmArchive } from '@quorate/qemu/firmware/tpm-archive';
import type { Device, DeviceVm } from './device';

/** Limits the work that a guest can cause by changing its TPM continuously. */
const MIN_SYNC_INTERVAL_MS = 250;
/** Unresponsive storage must not block the rest of the cleanup after a run. */
const SAVE_TIMEOUT_MS = 10_000;
const TPM_LOST = 'the TPM emulator has exited; stop and start the VM to make the TPM work again';

const locate = ({ record, dir }: DeviceVm) => ({ spec: record.spec, dir });

/** A snapshot also covers the volume of a TPM that is turned off. */
const editArchive = async (vm: DeviceVm, edit: (archive: TpmArchive) => TpmArchive | null): Promise<void> => {
  const { tpmState } = vm.record.spec;
  if (tpmState !== undefined) await vm.context.firmware.tpms.edit(locate(vm), tpmState, edit);
};

const createSync: Device['createSync'] = (vm, activeRun, wake) => {
  if (!getVmSettings(activeRun.run.spec).tpm) return null;
  const { clock, firmware, logger } = vm.context;
  const { signal } = activeRun.tracking;
  const swtpmPid = findSwtpmProcess(vm.dir);
  const logFailure = (err: unknown): void =>
    logger.warn({ vm: vm.record.spec.name, err }, 'cannot watch the TPM state; it is saved only periodically');
  try {
    watch(join(vm.dir, TPM_STATE_DIR), { signal, persistent: false }, wake).on('error', logFailure);
  } catch (err) {
    logFailure(err);
  }
  return async () => {
    if ((await vm.refreshState(signal)) === 'prelaunch') return;
    await firmware.tpms.save(locate(vm), vm.record.migration === null);
    await clock.sleep(MIN_SYNC_INTERVAL_MS, signal);
    // swtpm also exits just before QEMU does, so QEMU must still respond afterward.
    if (existsSync(`/proc/${swtpmPid}`) || vm.record.detail !== null || activeRun.requestedExit !== null) return;
    if ((await vm.refreshState(signal)) === 'running') await vm.trySave({ detail: TPM_LOST });
  };
};

export const TPM_DEVICE: Device = {
  requireSupport: async ({ firmware }, spec) => firmware.requireTpmSupport(spec),
  prepare: async ({ context, spec, dir, signal }) => ({ args: await context.firmware.startTpm({ spec, dir }, signal) }),
  createSync,
  beforeMigration: (vm, wasRunning) => vm.context.firmware.tpms.save(locate(vm), wasRunning),
  release: (vm, { id, ha }) => {
    const { claims, firmware } = vm.context;
    // The volume may already belong to the VM's next process, and no blocklist stops the agent's own write.
    const isTakenOver = claims?.wasTakenOver?.(id, vm.record.run?.name ?? '') === true;
    // The guest of an HA VM may never have run, if an agent died during the start. Its first synchronization tells.
    const hasGuestRun = !ha && vm.transientState !== 'starting' && vm.record.migration?.role !== 'target';
    const released = isTakenOver ? firmware.tpms.discard(locate(vm)) : firmware.tpms.release(locate(vm), hasGuestRun);
    return raceAbort(released, withTimeout(undefined, SAVE_TIMEOUT_MS));
  },
  // An in-place restore replaces the volume. An unsaved working copy must not overwrite the restored state.
  beforeRestore: (vm) => vm.context.firmware.tpms.release(locate(vm), false),
  snapshots: {
    requireReadable: (vm) => editArchive(vm, () => null),
    requireWritable: (vm) => editArchive(vm, (archive) => archive),
    create: (vm, name) =>
      editArchive(vm, (archive) => ({ ...archive, snapshots: [...archive.snapshots, { name, state: archive.state }] })),
    delete: (vm, name) =>
      editArchive(vm, (archive) => {
        const snapshots = archive.snapshots.filter((snapshot) => snapshot.name !== name);
        return snapshots.length === archive.snapshots.length ? null : { ...archive, snapshots };
      }),
    revert: (vm, name) =>
      editArchive(vm, (archive) => {
        const saved = archive.snapshots.find((snapshot) => snapshot.name === name);
        return saved === undefined ? null : { ...archive, epoch: archive.epoch + 1, state: saved.state };
      }),
  },
};
