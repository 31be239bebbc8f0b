/** The two CD drives of a VM. See "Disks and CDs" in ../DESIGN.md. */
import type { VmIso, VmSpec } from '@quorate/core/vms/vm';
import { getInsertedIsos } from '@quorate/core/vms/vm-disks';
import { resolveBacking } from '@quorate/qemu/disk-chain';
import { buildCdArguments } from '@quorate/qemu/hardware/devices';
import { ejectCd, insertCd } from '@quorate/qemu/live-storage';
import type { VmContext } from '../deps';
import type { Device } from './device';
import {
  canOpen,
  changeStorage,
  changeStorageInBackground,
  type Target,
  updateRun,
  updateRunSpec,
  withBootIso,
} from './live-storage';

export const CDROM_DEVICE: Device = {
  requireSupport: (context, spec) => validateIsos(context, spec),
  prepare: async ({ context, spec, bootIso }) => {
    const bootSpec = withBootIso(spec, bootIso);
    await validateIsos(context, bootSpec);
    return { args: buildCdArguments(bootSpec, context.getPath) };
  },
  reattach: (vm) => changeStorageInBackground(vm, applyCds),
  apply: (vm, { signal }) => changeStorage(vm, applyCds, signal),
};

const validateIsos = ({ getPath }: VmContext, spec: VmSpec): Promise<unknown> =>
  Promise.all(getInsertedIsos(spec).map(({ volume }) => resolveBacking({ volume, image: null }, getPath)));

const applyCds = async (target: Target): Promise<void> => {
  await applyCd(target, 0);
  await applyCd(target, 1);
};

/** A run that has booted once from an ISO keeps that ISO in drive 0 until the spec's image for that drive changes. */
const applyCd = async (target: Target, drive: 0 | 1): Promise<void> => {
  const { vm, activeRun, qmp } = target;
  const getIso = (spec: VmSpec) => (drive === 0 ? spec.iso : spec.secondIso) ?? null;
  const record = (iso: VmIso | null) => updateRunSpec(target, drive === 0 ? { iso } : { secondIso: iso ?? undefined });
  const desired = getIso(vm.record.spec);
  if (desired?.image === getIso(activeRun.run.spec)?.image) {
    const hasBootIso = drive === 0 && activeRun.run.bootIso !== undefined;
    if (desired === null && !hasBootIso) await ejectCd(qmp, drive);
    return;
  }
  // The drive is recorded as empty first, so that an interrupted change is repeated whichever image is wanted next.
  if (drive === 0) await updateRun(target, { bootIso: undefined });
  await record(null);
  await ejectCd(qmp, drive);
  if (desired === null || !canOpen(target, desired.volume)) return;
  await vm.context.activation.requireNotFull(vm.record.spec);
  await resolveBacking({ volume: desired.volume, image: null }, target.getPath);
  await insertCd(target, drive, desired.volume);
  await record(desired);
};
