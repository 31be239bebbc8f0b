/** What changes the disks of a machine: growing them, and snapshots within them. Each is called in the machine's turn. */

import { isDeepStrictEqual } from 'node:util';
import { possibleMemorySizes } from '@quorate/core/compute/guest-memory';
import { nicAddressesOf, type VmSnapshot, type VmSpec } from '@quorate/core/compute/vm';
import {
  decodeHardware,
  describeHardware,
  encodeHardware,
  hardwareOf,
  isSameHardware,
} from '@quorate/core/compute/vm-hardware';
import { AppError } from '@quorate/core/errors/app-error';
import { formatBytes } from '@quorate/core/text/format';
import { basesOf } from '@quorate/qemu/disk-chain';
import { type Disks, heldDisks, restingDisks, snapshotIn } from '@quorate/qemu/disks';
import { resumeGuest } from '@quorate/qemu/migration';
import type { Qmp } from '@quorate/qemu/qmp';
import { poolFullError, reportingFullPool } from './full-pool';
import type { Machine } from './machine';
import { claim, launch, qemuOf } from './power';

const disksOf = async (machine: Machine): Promise<Disks> => {
  const { around, live, record } = machine;
  const files = record.spec.disks.map(({ volume }) => ({ path: around.pathOf(volume), format: volume.format }));
  if (live === null) {
    // qemu-img, too, opens what a header names.
    await basesOf(record.spec, around.pathOf);
    return restingDisks(qemuOf(around).img, files, around.signal);
  }
  if (machine.status().state === 'unresponsive')
    machine.refuse('the disks are not accessible because QEMU is not responding');
  return heldDisks(
    machine.monitor('the disks are not accessible because QEMU is not responding'),
    live.run.spec.disks.length,
  );
};

/** The exact version of the board that a process emulates, as "pc-i440fx-7.2". */
export const boardOf = async (qmp: Qmp): Promise<string> =>
  String(await qmp.run('qom-get', { path: '/machine', property: 'type' })).replace(/-machine$/, '');

export const grow = async (
  machine: Machine,
  { disk, sizeBytes }: { readonly disk: number; readonly sizeBytes: number },
): Promise<void> => {
  const disks = await disksOf(machine);
  const { spec } = machine.record;
  const size = (await disks.look())[disk]?.['virtual-size'];
  if (size === undefined) throw new AppError('NOT_FOUND', { message: `VM ${spec.name} has no disk ${disk}` });
  if (size > sizeBytes)
    throw new AppError('VM_STATE', {
      message: `disk ${disk} of VM ${spec.name} is already ${formatBytes(size)}, and disks cannot be shrunk`,
    });
  if (size < sizeBytes) await reportingFullPool(machine, () => disks.resize(disk, sizeBytes));
  await machine.note({
    spec: { ...spec, disks: spec.disks.map((one, index) => (index === disk ? { ...one, sizeBytes } : one)) },
  });
};

export const snapshot = async (machine: Machine, name: string, signal: AbortSignal): Promise<VmSnapshot> => {
  const { live, record, around } = machine;
  const known = record.spec.snapshots.find((one) => one.name === name);
  const disks = await disksOf(machine);
  if (known !== undefined && (await disks.look()).every((image) => snapshotIn(image, name) !== undefined)) return known;
  if (record.spec.disks.length === 0 || record.spec.disks.some(({ volume }) => volume.format !== 'qcow2'))
    throw new AppError('VM_STATE', {
      message: `cannot create a snapshot of VM ${record.spec.name}: snapshots require all disks to be in qcow2 format`,
    });
  if (record.state === 'out-of-space')
    throw poolFullError(machine, `cannot create a snapshot of VM ${record.spec.name}: ${record.detail}`);
  if (live !== null && record.state !== 'running' && record.state !== 'paused')
    machine.refuse('a snapshot requires a running, paused or stopped VM');
  // One that no spec names is what an attempt left behind, of any age.
  await deleteSnapshot(machine, name);
  // The actual memory size is part of `hardware`, which 0.3.2 passes on unchanged and checks before it reverts any disk.
  const fits = live?.qmp
    ? {
        fits: {
          hardware: encodeHardware(hardwareOf({ ...live.run.spec, memoryBytes: machine.processMemoryBytes() })),
          board: await boardOf(live.qmp),
        },
        nics: nicAddressesOf(live.run.spec.nics),
      }
    : {};
  try {
    await reportingFullPool(machine, () => disks.snapshot(name));
    signal.throwIfAborted();
  } catch (error) {
    await deleteSnapshot(machine, name).catch(() => undefined);
    throw error;
  }
  return { name, createdAt: new Date(around.clock.now()).toISOString(), hasMemory: live !== null, ...fits };
};

export const deleteSnapshot = async (machine: Machine, name: string): Promise<void> => {
  const disks = await disksOf(machine);
  if ((await disks.look()).some((image) => snapshotIn(image, name) !== undefined))
    await reportingFullPool(machine, () => disks.deleteSnapshot(name));
};

/** The exact size of a snapshot's memory in bytes. Throws VM_STATE if the VM's hardware was edited since the snapshot. */
const snapshotMemoryBytes = (
  spec: VmSpec,
  { name, hardware }: { readonly name: string; readonly hardware: string },
): number => {
  const saved = decodeHardware(hardware);
  const isLoadable =
    saved !== null &&
    isSameHardware(saved, hardwareOf(spec)) &&
    possibleMemorySizes(spec.memoryBytes).includes(saved.memoryBytes);
  if (isLoadable) return saved.memoryBytes;
  const configuredHardware = saved === null ? hardware : describeHardware(saved);
  throw new AppError('VM_STATE', {
    message: `snapshot ${name} includes memory, so VM ${spec.name} must have the same hardware as when the snapshot was created (${configuredHardware})`,
    hint: 'Change the VM to the hardware configuration of the snapshot with "quorate vm set", then retry.',
  });
};

/** Always into a new process: the one that runs may have panicked, or be of other hardware. */
export const revert = async (
  machine: Machine,
  { name, hasMemory }: { readonly name: string; readonly hasMemory: boolean },
  signal: AbortSignal,
) => {
  const { spec } = machine.record;
  const images = await (await disksOf(machine)).look();
  if (images.length === 0 || images.some((image) => snapshotIn(image, name) === undefined))
    throw new AppError('NOT_FOUND', { message: `the disks of VM ${spec.name} do not contain snapshot ${name}` });
  const saved = spec.snapshots.find((one) => one.name === name);
  // Memory that was saved with other NICs is discarded. The guest in it is configured for the old network, and QEMU
  // cannot load the state of a NIC that was on a bridge into a NIC in a NAT network.
  const hasOtherNics = saved?.nics !== undefined && !isDeepStrictEqual(saved.nics, nicAddressesOf(spec.nics));
  const loadsMemory = hasMemory && !hasOtherNics;
  const memory = loadsMemory ? saved?.fits : undefined;
  // QEMU finds that out only after it has put the disks back.
  const memoryBytes =
    memory === undefined ? spec.memoryBytes : snapshotMemoryBytes(spec, { name, hardware: memory.hardware });
  signal.throwIfAborted();
  await machine.end({ state: 'stopped' });
  const goBack = async (disks: Disks): Promise<void> => {
    await reportingFullPool(machine, () => disks.revert(name));
    // A snapshot holds the size too, and disks never shrink.
    for (const [index, image] of (await disks.look()).entries()) {
      const sizeBytes = spec.disks[index]?.sizeBytes ?? 0;
      if (image['virtual-size'] < sizeBytes) await disks.resize(index, sizeBytes);
    }
  };
  if (!loadsMemory) {
    await goBack(await disksOf(machine));
    machine.passing = null;
    await machine.become({ state: 'stopped' }, { run: null });
    if (!hasMemory) return;
    await launch(machine, spec, { signal });
    return machine.note({
      detail: `The VM booted from the disks of snapshot ${name} without the saved memory, because its network configuration has changed.`,
    });
  }
  const andThen = async (qmp: Qmp): Promise<void> => {
    // It writes the disks.
    await claim(machine, signal);
    await goBack(heldDisks(qmp, spec.disks.length));
    await resumeGuest(qmp, signal);
  };
  await launch(machine, spec, { signal, board: memory?.board ?? null, memoryBytes, andThen });
};
