/** The UEFI firmware and its variable store. See ../../firmware/DESIGN.md. */
import { getVmSettings } from '@quorate/core/vms/vm-settings';
import { findSnapshot, requireWritable } from '@quorate/qemu/disks';
import { flushVariableStore, openOnlineVariableStore } from '@quorate/qemu/firmware/devices';
import type { Device, DeviceVm } from './device';

/** Returns undefined if the VM has no store. A snapshot also covers the store of a VM that now boots with BIOS. */
const openOfflineStore = async ({ context, record: { spec } }: DeviceVm) =>
  spec.firmwareVars && context.firmware.openOfflineStore(spec.firmwareVars);

const openStore = async (vm: DeviceVm) => {
  const qmp = vm.activeRun?.qmp;
  const online = qmp && vm.record.spec.firmwareVars && (await openOnlineVariableStore(qmp));
  return online ?? openOfflineStore(vm);
};

export const UEFI_DEVICE: Device = {
  requireSupport: ({ firmware }, spec) => firmware.planUefi(spec),
  prepare: async ({ context, spec }) => ({
    args: await context.firmware.planUefi(spec),
    writableVolumes: getVmSettings(spec).firmware === 'uefi' && spec.firmwareVars ? [spec.firmwareVars] : [],
  }),
  commit: async ({ context, spec, isIncoming }) => {
    // A migration brings the variables with it.
    if (!isIncoming) await context.firmware.applySecureBoot(spec);
  },
  createSync: (_vm, { run }) => (getVmSettings(run.spec).firmware === 'uefi' ? flushVariableStore : null),
  snapshots: {
    requireReadable: openStore,
    requireWritable: async (vm) => {
      const store = await openOfflineStore(vm);
      if (store !== undefined) await requireWritable(store);
    },
    create: async (vm, name) => (await openStore(vm))?.snapshot(name),
    delete: async (vm, name) => (await openStore(vm))?.deleteSnapshot(name),
    revert: async (vm, name) => {
      const store = await openOfflineStore(vm);
      if ((await store?.query())?.some((image) => findSnapshot(image, name) !== undefined)) await store?.revert(name);
    },
  },
};
