// The dialogs that create, copy and delete VM backups. The backups panel opens them.

import type { VmBackup, VmBackupTask } from '@quorate/core/api/vm-backups';
import { CopyVmBackupInputSchema, TakeVmBackupInputSchema } from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { Archive, Copy, Trash2 } from 'lucide-react';
import type * as z from 'zod';
import { ConfirmDialog } from '../../../components/confirm-dialog';
import { FormCheckbox, FormSelect } from '../../../components/form/fields';
import { FormDialog } from '../../../components/form/form-dialog';
import { useApiForm } from '../../../components/form/use-api-form';
import { TimeText } from '../../../components/time-text';
import { useApi } from '../../../lib/api-context';
import { useAllowedPools, useComputeMutation } from '../../../lib/compute-queries';
import { useVmPlan } from '../vm-plan';
import { decodeDestination, encodeDestination, listDestinations } from './backup-destinations';

type VmProps = { readonly vm: Vm; readonly onClose: () => void };

/** A dialog that backs up a VM now, to a destination that the user chooses. */
export const CreateBackupDialog = ({
  vm,
  onStarted,
  onClose,
}: VmProps & { readonly onStarted: (task: VmBackupTask) => void }) => {
  const api = useApi();
  const destinations = listDestinations(useAllowedPools());
  const { form, control, values } = useApiForm({
    schema: TakeVmBackupInputSchema,
    defaultValues: { destination: encodeDestination({}), verify: true, full: false },
    toInput: (values) => ({
      vm: vm.metadata.fullName,
      verify: values.verify,
      full: values.full || undefined,
      ...decodeDestination(values.destination),
    }),
  });
  const plan = useVmPlan(vm, { type: 'backup', ...decodeDestination(values.destination) });
  const create = useComputeMutation({
    run: (input: z.input<typeof TakeVmBackupInputSchema>, idempotency) =>
      api.vmBackups.create.mutate(input, idempotency),
    onSuccess: onStarted,
  });
  return (
    <FormDialog
      form={form}
      title={`Back up ${vm.metadata.fullName}`}
      description="A running VM keeps running."
      verb="Create backup"
      icon={Archive}
      disabledReason={plan.disabledReason}
      mutation={create}
      errorTitle="Failed to start the backup"
      onSubmit={(input) => create.mutate(input, { onSuccess: onClose })}
      onClose={onClose}
    >
      <FormSelect control={control} name="destination" label="Destination" options={destinations} />
      {plan.content}
      <FormCheckbox control={control} name="verify">
        Verify the backup by booting a temporary copy without network access
      </FormCheckbox>
      <FormCheckbox control={control} name="full">
        Read all data instead of only the changed blocks
      </FormCheckbox>
    </FormDialog>
  );
};

type Props = { readonly backup: VmBackup; readonly onClose: () => void };

export const CopyBackupDialog = ({
  backup: { id, vm },
  onStarted,
  onClose,
}: Props & { readonly onStarted: (task: VmBackupTask) => void }) => {
  const api = useApi();
  const destinations = listDestinations(useAllowedPools());
  const { form, control } = useApiForm({
    schema: CopyVmBackupInputSchema,
    defaultValues: { destination: encodeDestination({}) },
    toInput: (values) => ({ id, ...decodeDestination(values.destination) }),
  });
  const copy = useComputeMutation({
    run: (input: z.input<typeof CopyVmBackupInputSchema>, idempotency) => api.vmBackups.copy.mutate(input, idempotency),
    onSuccess: onStarted,
  });
  return (
    <FormDialog
      form={form}
      title={`Copy a backup of ${vm}`}
      description="The copy is an independent backup at another destination."
      verb="Copy backup"
      icon={Copy}
      mutation={copy}
      errorTitle="Failed to copy the backup"
      onSubmit={(input) => copy.mutate(input, { onSuccess: onClose })}
      onClose={onClose}
    >
      <FormSelect control={control} name="destination" label="Destination" options={destinations} />
    </FormDialog>
  );
};

/** A dialog that asks for confirmation and then starts the job that deletes a backup. */
export const DeleteBackupDialog = ({
  backup: { id, vm, takenAt, retainedUntil },
  onStarted,
  onClose,
}: Props & { readonly onStarted: (task: VmBackupTask) => void }) => {
  return (
    <ConfirmDialog
      title={`Delete a backup of ${vm}?`}
      name={vm}
      verb="Delete backup"
      icon={Trash2}
      rule="developer"
      request={(api) => api.vmBackups.delete.mutate}
      input={{ id, confirm: vm }}
      refresh="compute"
      errorTitle="Failed to delete the backup"
      onDone={(task) => {
        onStarted(task);
        onClose();
      }}
      onClose={onClose}
    >
      <p>
        The backup from <TimeText at={takenAt} /> will be deleted. You can undelete it during the recovery period,
        unless that period is set to 0.
        {retainedUntil && ' Its retention has not ended yet.'}
      </p>
    </ConfirmDialog>
  );
};
