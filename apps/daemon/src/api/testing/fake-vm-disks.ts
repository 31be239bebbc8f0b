/** The disk operations of the fake VM service. */
import type { AddVmDiskInput, EditVmDiskInput, VmDiskInput } from '@quorate/core/api/vm-disks';
import type { Vm } from '@quorate/core/api/vms';
import { type ListedDisk, listVmDisks } from '@quorate/core/descriptions/vm-disks';
import type { VmChanges } from './fake-vm-edit';

type Change<Result> = <Input extends { readonly name: string }>(
  getChanges: (vm: Vm, input: Input) => VmChanges,
) => (input: Input) => Promise<Result>;

const toFields = (disks: readonly ListedDisk[]): VmChanges => ({
  status: {
    disks: disks.filter(({ isAttached }) => isAttached),
    unusedDisks: disks.filter(({ isAttached }) => !isAttached),
  },
});

const updateDisk = (vm: Vm, slot: number, changes: Partial<ListedDisk>): VmChanges =>
  toFields(listVmDisks(vm).map((disk) => (disk.slot === slot ? { ...disk, ...changes } : disk)));

/** Creates the operations. `change` turns a function that returns changed fields into an API method. */
export const fakeDiskOperations = <Result>(change: Change<Result>) => ({
  addDisk: change((vm, { sizeBytes = 2 ** 30, pool = 'local', bus = 'virtio' }: AddVmDiskInput) => {
    const disks = listVmDisks(vm);
    const slot = (disks.at(-1)?.slot ?? -1) + 1;
    const names = { volume: `${vm.metadata.fullName}-disk${slot}.qcow2`, serial: `quorate-disk${slot}` };
    return toFields([
      ...disks,
      { ...names, slot, pool, bus, sizeBytes, image: null, isPending: false, isAttached: true },
    ]);
  }),
  attachDisk: change((vm, { disk }: VmDiskInput) => updateDisk(vm, disk, { isAttached: true })),
  detachDisk: change((vm, { disk }: VmDiskInput) => updateDisk(vm, disk, { isAttached: false })),
  editDisk: change((vm, { disk, bytesPerSecond, iops }: EditVmDiskInput) =>
    updateDisk(vm, disk, { limits: { bytesPerSecond: bytesPerSecond ?? undefined, iops: iops ?? undefined } }),
  ),
  deleteDisk: change((vm, { disk }: VmDiskInput) => toFields(listVmDisks(vm).filter(({ slot }) => slot !== disk))),
});
