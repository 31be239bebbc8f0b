// The dialogs that confirm an action on one VM or ask for its options. Each dialog submits the request itself.

import type { Vm } from '@quorate/core/api/vms';
import { CloneVmInputSchema, ResizeVmInputSchema } from '@quorate/core/api/vms';
import { isOff } from '@quorate/core/descriptions/blocked-operations';
import { listVmDisks } from '@quorate/core/descriptions/vm-disks';
import { toFullName } from '@quorate/core/resources/names';
import { GIB } from '@quorate/core/units';
import { ComputeNameSchema } from '@quorate/core/vms/vm';
import { Camera, Copy, HardDrive, Trash2 } from 'lucide-react';
import { useState } from 'react';
import * as z from 'zod';
import { vmPagePath } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormCheckbox, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import { formatBytes } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { CopyFields } from './copy-fields';
import { DISK_MESSAGE, findUnusedName, gibToBytes } from './vm-draft';
import { useVmPlan } from './vm-plan';

type Props = { readonly vm: Vm; readonly onClose: () => void };

/** Clones a VM and then opens the page of the clone. */
export const CloneDialog = ({ vm, onClose }: Props) => {
  const name = vm.metadata.fullName;
  const api = useApi();
  const { form, control, values } = useApiForm({
    schema: CloneVmInputSchema,
    defaultValues: { as: `${vm.metadata.name.slice(0, 35)}-copy`, start: false, isolated: true },
    toInput: (options) => ({ name, ...options }),
  });
  const plan = useVmPlan(vm, { type: 'clone', ...values });
  const clone = useComputeMutation({
    run: api.vms.clone.mutate,
    onSuccess: (_task, { as }) => navigate(vmPagePath(toFullName(as, vm.metadata.project))),
  });
  return (
    <FormDialog
      form={form}
      title={`Clone ${name}`}
      description="The clone gets copies of the disks, and new MAC and IP addresses."
      verb="Clone"
      icon={Copy}
      disabledReason={plan.disabledReason}
      mutation={clone}
      errorTitle="Failed to clone the VM"
      onSubmit={(input) => clone.mutate(input)}
      onClose={onClose}
    >
      <NameField control={control} name="as" label="Name of the new VM" />
      <CopyFields />
      <FormCheckbox control={control} name="start">
        Start the new VM
      </FormCheckbox>
      {plan.content}
    </FormDialog>
  );
};

/** Confirms the deletion of a VM. If the VM's own page is open, the dialog then returns to the list of VMs. */
export const DeleteDialog = ({ vm, onClose }: Props) => {
  const name = vm.metadata.fullName;
  const plan = useVmPlan(vm, { type: 'delete' });
  const [expectedId] = useState(vm.metadata.id);
  return (
    <ConfirmDialog
      title={`Delete VM ${name}?`}
      name={name}
      verb="Delete VM"
      icon={Trash2}
      rule="developer"
      disabledReason={plan.disabledReason}
      request={(api) => api.vms.delete.mutate}
      input={{ name, confirm: name, expectedId }}
      refresh="compute"
      errorTitle="Failed to delete the VM"
      onDone={() => {
        onClose();
        if (new URLSearchParams(location.search).has('name')) navigate(pageLink('/vms'));
      }}
      onClose={onClose}
    >
      <p>This cannot be undone. Backups of the VM are kept.</p>
      {plan.content}
    </ConfirmDialog>
  );
};

/** Enlarges one of a VM's disks. `disk` is the slot of the disk. */
export const ResizeDiskDialog = ({ vm, disk = 0, onClose }: Props & { readonly disk?: number }) => {
  const api = useApi();
  const currentBytes = listVmDisks(vm).find(({ slot }) => slot === disk)?.sizeBytes ?? 0;
  const { form, control, values } = useApiForm({
    schema: ResizeVmInputSchema,
    defaultValues: { gib: String(Math.floor(currentBytes / GIB) + 1) },
    toInput: ({ gib }) => ({ name: vm.metadata.fullName, disk, sizeBytes: gibToBytes(gib) }),
    fields: { sizeBytes: 'gib' },
    messages: { gib: DISK_MESSAGE },
  });
  const resize = useComputeMutation({
    run: (sizeBytes: number, idempotency) =>
      api.vms.resize.mutate({ name: vm.metadata.fullName, disk, sizeBytes }, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Resize disk ${disk} of ${vm.metadata.fullName}`}
      description="A disk cannot be shrunk again. The guest must extend its file system, which cloud images do at boot."
      verb="Resize"
      icon={HardDrive}
      disabledReason={
        gibToBytes(values.gib) > currentBytes ? null : `The new size must be larger than ${formatBytes(currentBytes)}.`
      }
      mutation={resize}
      errorTitle="Failed to resize the disk"
      onSubmit={({ sizeBytes }) => resize.mutate(sizeBytes)}
      onClose={onClose}
    >
      <FormText
        control={control}
        name="gib"
        label="New size (GiB)"
        type="number"
        required
        step="any"
        hint={`The current size is ${formatBytes(currentBytes)}.`}
      />
    </FormDialog>
  );
};

/** Creates a snapshot of a VM. The dialog suggests an unused name. */
export const SnapshotDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  const existingNames = vm.status.snapshots.map(({ name }) => name);
  const { form, control, values } = useApiForm({
    schema: z.object({ snapshot: ComputeNameSchema, memory: z.boolean() }),
    defaultValues: { snapshot: findUnusedName('snapshot', existingNames), memory: false },
    check: ({ snapshot }) => ({
      snapshot: existingNames.includes(snapshot)
        ? `Snapshot ${snapshot} already exists. Choose a different name.`
        : null,
    }),
    toInput: ({ snapshot, memory }) => ({ snapshot, memory: memory && !isOff(vm) }),
  });
  const action = { type: 'snapshot', snapshot: values.snapshot, memory: values.memory && !isOff(vm) } as const;
  // A taken name is reported at its field.
  const plan = useVmPlan(vm, existingNames.includes(values.snapshot) ? null : action);
  const create = useComputeMutation({
    run: (options: { readonly snapshot: string; readonly memory: boolean }, idempotency) =>
      api.vms.snapshot.mutate({ name: vm.metadata.fullName, ...options }, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Create a snapshot of ${vm.metadata.fullName}`}
      verb="Create"
      icon={Camera}
      disabledReason={plan.disabledReason}
      mutation={create}
      errorTitle="Failed to create the snapshot"
      onSubmit={(options) => create.mutate(options)}
      onClose={onClose}
    >
      <NameField control={control} name="snapshot" />
      {!isOff(vm) && !vm.spec.devices && (
        <FormCheckbox control={control} name="memory">
          Include the memory
          <span className="block text-xs text-soft">
            A revert then resumes the VM. Saving needs free space for 2.5 times the memory.
          </span>
        </FormCheckbox>
      )}
      {plan.content}
    </FormDialog>
  );
};
