// The dialogs that add, change, detach and delete a VM's disks, and that change or boot from a CD.

import { AddVmDiskInputSchema, EditVmDiskInputSchema } from '@quorate/core/api/vm-disks';
import { StartVmInputSchema, UpdateVmInputSchema, type Vm } from '@quorate/core/api/vms';
import type { ListedDisk } from '@quorate/core/descriptions/vm-disks';
import { MIB } from '@quorate/core/units';
import { FIRST_DISK_SLOT } from '@quorate/core/vms/vm-disks';
import { Disc3, Play, Plus, Save, Trash2, Unplug } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormCheckbox, FormSelect, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useAllowedPools, useComputeMutation, useImages, useIsoImages } from '../../lib/compute-queries';
import { pickEdited } from '../../lib/edit';
import { formatBytes } from '../../lib/format';
import { toNameOption } from '../../lib/resources';
import { DISK_MESSAGE, gibToBytes } from './vm-draft';
import { useVmPlan } from './vm-plan';

type Props = { readonly vm: Vm; readonly onClose: () => void };
type DiskProps = Props & { readonly disk: ListedDisk };

const BUS_OPTIONS = [
  { value: 'virtio', label: 'VirtIO' },
  { value: 'scsi', label: 'SCSI (VirtIO SCSI)' },
  { value: 'sata', label: 'SATA (no hot-plug)' },
] as const;

const SECTOR_OPTIONS = [
  { value: '512n', label: '512 bytes' },
  { value: '512e', label: '512 bytes, 4096 physical (512e)' },
  { value: '4kn', label: '4096 bytes (4Kn)' },
] as const;

const SECTOR_HINT = 'After a change to or from 4096 bytes, the guest does not find the existing partitions.';
const SERIAL_HINT = 'The guest sees this in /dev/disk/by-id. SCSI allows 36 characters, and the other buses allow 20.';
const ISO_HINT = 'You can add ISO images on the Images page.';

/** Creates a disk, empty or from an image, and attaches it. */
export const AddDiskDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  const pools = useAllowedPools();
  const images = (useImages().data?.items ?? []).filter(
    ({ status }) => status.format !== 'iso' && status.phase === 'ready',
  );
  const { form, control, values } = useApiForm({
    schema: AddVmDiskInputSchema,
    defaultValues: {
      image: '',
      gib: '10',
      pool: vm.status.disks[0]?.pool ?? 'local',
      bus: vm.status.disks[0]?.bus ?? 'virtio',
      sectorFormat: '512n' as NonNullable<ListedDisk['sectorFormat']>,
      serial: '',
      backup: true,
    },
    toInput: ({ image, gib, pool, bus, sectorFormat, serial, backup }) => ({
      name: vm.metadata.fullName,
      image: toOptional(image),
      sizeBytes: image !== '' && gib.trim() === '' ? undefined : gibToBytes(gib),
      pool,
      bus,
      sectorFormat: sectorFormat === '512n' ? undefined : sectorFormat,
      serial: toOptional(serial),
      backup: backup ? undefined : false,
    }),
    fields: { sizeBytes: 'gib' },
    messages: { gib: DISK_MESSAGE },
  });
  const add = useComputeMutation({
    run: api.vms.addDisk.mutate,
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Add a disk to ${vm.metadata.fullName}`}
      description="A running VM gets a VirtIO or SCSI disk immediately, and a SATA disk at its next start."
      verb="Add disk"
      icon={Plus}
      mutation={add}
      errorTitle="Failed to add the disk"
      onSubmit={(input) => add.mutate(input)}
      onClose={onClose}
    >
      <FormSelect
        control={control}
        name="image"
        label="Content"
        options={[{ value: '', label: 'Empty disk' }, ...images.map(toNameOption)]}
        onValue={(image) => form.setValue('gib', image === '' ? '10' : '')}
      />
      <FormText
        control={control}
        name="gib"
        label="Size (GiB)"
        inputMode="decimal"
        placeholder={values.image === '' ? undefined : 'Size of the image'}
      />
      <FormSelect control={control} name="pool" label="Storage pool" options={pools.map(toNameOption)} />
      <FormSelect control={control} name="bus" label="Bus" options={BUS_OPTIONS} />
      <FormSelect control={control} name="sectorFormat" label="Sectors" options={SECTOR_OPTIONS} />
      <FormText control={control} name="serial" label="Serial number" hint={SERIAL_HINT} placeholder="Automatic" />
      <FormCheckbox control={control} name="backup">
        Include the disk in VM backups
      </FormCheckbox>
    </FormDialog>
  );
};

/** Changes the settings of a disk. */
export const EditDiskDialog = ({
  vm,
  disk: { slot, bus, sectorFormat = '512n', wwn = '', serial = '', limits, backup = true },
  onClose,
}: DiskProps) => {
  const api = useApi();
  const target = { name: vm.metadata.fullName, disk: slot };
  const { form, control, toEdit } = useApiForm({
    schema: EditVmDiskInputSchema,
    defaultValues: {
      bus,
      sectorFormat,
      wwn,
      serial,
      mibPerSecond: limits?.bytesPerSecond === undefined ? '' : String(limits.bytesPerSecond / MIB),
      iops: String(limits?.iops ?? ''),
      backup,
    },
    toInput: (values) => ({
      ...target,
      bus: values.bus,
      sectorFormat: values.sectorFormat,
      wwn: values.wwn || null,
      serial: values.serial === serial ? undefined : values.serial,
      bytesPerSecond: values.mibPerSecond === '' ? null : Math.round(Number(values.mibPerSecond) * MIB),
      iops: values.iops === '' ? null : Number(values.iops),
      backup: values.backup,
    }),
    fields: { bytesPerSecond: 'mibPerSecond' },
    messages: { mibPerSecond: 'Enter at least 1 MiB/s, or leave the field empty.' },
  });
  const edit = useComputeMutation({
    run: api.vms.editDisk.mutate,
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Edit disk ${slot} of ${vm.metadata.fullName}`}
      description="Limits count reads and writes together, and apply immediately. A new bus, sector size, WWN or serial number applies at the next start."
      verb="Save"
      icon={Save}
      mutation={edit}
      errorTitle="Failed to update the disk"
      disabledReason={form.formState.isDirty ? null : 'There are no changes to save.'}
      onSubmit={(input) => edit.mutate({ ...target, ...pickEdited(toEdit(input)) })}
      onClose={onClose}
    >
      <FormText
        control={control}
        name="mibPerSecond"
        label="Bandwidth limit (MiB/s)"
        placeholder="No limit"
        inputMode="decimal"
      />
      <FormText control={control} name="iops" label="IOPS limit" placeholder="No limit" inputMode="numeric" />
      <FormSelect control={control} name="bus" label="Bus" options={BUS_OPTIONS} />
      <FormSelect control={control} name="sectorFormat" label="Sectors" hint={SECTOR_HINT} options={SECTOR_OPTIONS} />
      <FormText control={control} name="wwn" label="WWN" placeholder="None" mono />
      <FormText control={control} name="serial" label="Serial number" hint={SERIAL_HINT} />
      {slot !== FIRST_DISK_SLOT && (
        <FormCheckbox control={control} name="backup">
          Include the disk in VM backups
        </FormCheckbox>
      )}
    </FormDialog>
  );
};

/** Detaches an attached disk, or attaches an unused disk. */
export const DiskAttachmentDialog = ({ vm, disk: { slot, isAttached }, onClose }: DiskProps) => {
  const name = vm.metadata.fullName;
  const verb = isAttached ? 'Detach' : 'Attach';
  const plan = useVmPlan(vm, { type: isAttached ? 'detach-disk' : 'attach-disk', disk: slot });
  return (
    <ConfirmDialog
      title={`${verb} disk ${slot} of ${name}?`}
      verb={verb}
      icon={isAttached ? Unplug : Plus}
      variant={isAttached ? 'danger' : 'primary'}
      disabledReason={plan.disabledReason}
      request={(api) => api.vms[isAttached ? 'detachDisk' : 'attachDisk'].mutate}
      input={{ name, disk: slot }}
      refresh="compute"
      errorTitle={`Failed to ${verb.toLowerCase()} the disk`}
      onClose={onClose}
    >
      <p>
        {isAttached
          ? 'If the VM is running, unmount the disk in the guest first. The VM keeps the data as an unused disk.'
          : 'The disk gets the same slot and serial number as before.'}
      </p>
      {plan.content}
    </ConfirmDialog>
  );
};

export const DeleteDiskDialog = ({ vm, disk: { slot, sizeBytes }, onClose }: DiskProps) => {
  const name = vm.metadata.fullName;
  const [expectedId] = useState(vm.metadata.id);
  const plan = useVmPlan(vm, { type: 'delete-disk', disk: slot });
  return (
    <ConfirmDialog
      title={`Delete disk ${slot} of ${name}?`}
      name={name}
      verb="Delete disk"
      icon={Trash2}
      disabledReason={plan.disabledReason}
      request={(api) => api.vms.deleteDisk.mutate}
      input={{ name, disk: slot, confirm: name, expectedId }}
      refresh="compute"
      errorTitle="Failed to delete the disk"
      onClose={onClose}
    >
      <p>This permanently deletes all data on this {formatBytes(sizeBytes)} disk.</p>
      {plan.content}
    </ConfirmDialog>
  );
};

/** Inserts an ISO image into a CD drive, or ejects it. `drive` is the field of the spec that names the image. */
export const ChangeCdDialog = ({ vm, drive, onClose }: Props & { readonly drive: 'iso' | 'secondIso' }) => {
  const api = useApi();
  const options = [{ value: '', label: 'Empty' }, ...useIsoImages().map(toNameOption)];
  const { form, control } = useApiForm({
    schema: UpdateVmInputSchema,
    defaultValues: { image: vm.spec[drive] ?? '' },
    toInput: ({ image }) => ({ name: vm.metadata.fullName, spec: { [drive]: toOptional(image) ?? null } }),
    fields: { [drive]: 'image' },
  });
  const edit = useComputeMutation({
    run: api.vms.update.mutate,
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Change the CD in drive ${drive === 'iso' ? 1 : 2} of ${vm.metadata.fullName}`}
      description="The change applies immediately."
      verb="Save"
      icon={Disc3}
      mutation={edit}
      errorTitle="Failed to change the CD"
      onSubmit={(input) => edit.mutate(input)}
      onClose={onClose}
    >
      <FormSelect control={control} name="image" label="ISO image" options={options} hint={ISO_HINT} />
    </FormDialog>
  );
};

/** Starts a stopped VM from an ISO image, without changing its configuration. */
export const BootIsoDialog = ({ vm, onClose }: Props) => {
  const name = vm.metadata.fullName;
  const api = useApi();
  const options = [{ value: '', label: 'Select an image' }, ...useIsoImages().map(toNameOption)];
  const { form, control } = useApiForm({
    schema: StartVmInputSchema,
    defaultValues: { bootIso: '' },
    toInput: ({ bootIso }) => ({ name, bootIso }),
    messages: { bootIso: 'Select an ISO image.' },
  });
  const start = useComputeMutation({
    run: api.vms.start.mutate,
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Start ${name} from an ISO image`}
      description="The VM boots from this image until it is stopped. The next start uses the normal boot order."
      verb="Start"
      icon={Play}
      mutation={start}
      errorTitle="Failed to start the VM"
      onSubmit={(input) => start.mutate(input)}
      onClose={onClose}
    >
      <FormSelect control={control} name="bootIso" label="ISO image" options={options} hint={ISO_HINT} />
    </FormDialog>
  );
};
