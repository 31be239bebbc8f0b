'use client';

// The dialogs that create, schedule, copy, restore and delete VM backups. The backups panel opens them.

import { PutScheduleInputSchema } from '@quorate/core/api/schedules';
import type { VmBackup, VmBackupTask } from '@quorate/core/api/vm-backups';
import {
  CopyVmBackupInputSchema,
  RestoreVmBackupInputSchema,
  TakeVmBackupInputSchema,
  VM_BACKUP_KIND,
} from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import { Archive, ArchiveRestore, CalendarClock, Copy, Trash2 } from 'lucide-react';
import type { z } from 'zod';
import { vmPagePath } from '../../../components/compute-components';
import { ConfirmDialog } from '../../../components/confirm-dialog';
import { FormCheckbox, FormSelect, FormText } from '../../../components/form/fields';
import { FormDialog, NameField } from '../../../components/form/form-dialog';
import { toOptional } from '../../../components/form/form-rules';
import { useApiForm } from '../../../components/form/use-api-form';
import { TimeText } from '../../../components/time-text';
import { useApi } from '../../../lib/api-context';
import { useComputeMutation } from '../../../lib/compute-queries';
import { navigate } from '../../../lib/navigate';
import { CopyFields } from '../copy-fields';
import { NEW_NIC, validateNics } from '../vm-draft';
import { PlacementFields } from '../vm-fields';
import { getRestoredNics, RestoreIdentityFields, RestoreNetworkFields, toRestoredNicRequests } from './restore-fields';
import { DestinationField, useBackupDestination } from './use-backup-destination';

const DAYS = [
  { value: '*', label: 'Every day' },
  { value: '1-5', label: 'Monday to Friday' },
  { value: '0', label: 'Every Sunday' },
];

type VmProps = { readonly vm: Vm; readonly onClose: () => void };

/** A dialog that backs up a VM now, to a destination that the user chooses. */
export const CreateBackupDialog = ({
  vm,
  onStarted,
  onClose,
}: VmProps & { readonly onStarted: (task: VmBackupTask) => void }) => {
  const api = useApi();
  const destination = useBackupDestination(vm.status.node);
  const { form, control } = useApiForm({
    schema: TakeVmBackupInputSchema,
    defaultValues: { destination: '', verify: true, full: false },
    toInput: (values) => ({
      vm: vm.metadata.fullName,
      verify: values.verify,
      full: values.full || undefined,
      ...destination.toInput(values.destination),
    }),
  });
  const create = useComputeMutation({
    run: (input: z.input<typeof TakeVmBackupInputSchema>, idempotency) =>
      api.vmBackups.create.mutate(input, idempotency),
    onSuccess: onStarted,
  });
  return (
    <FormDialog
      form={form}
      title={`Back up ${vm.metadata.fullName}`}
      description="A running VM keeps running during the backup. Quorate stores only the data that the destination does not have yet."
      verb="Create backup"
      icon={Archive}
      disabledReason={destination.blockedReason}
      mutation={create}
      errorTitle="Failed to start the backup"
      onSubmit={(input) => create.mutate(input, { onSuccess: onClose })}
      onClose={onClose}
    >
      <DestinationField {...destination} />
      <FormCheckbox control={control} name="verify">
        Verify the backup by booting a temporary copy without network access
      </FormCheckbox>
      <FormCheckbox control={control} name="full">
        Read all data instead of only the changed blocks
      </FormCheckbox>
    </FormDialog>
  );
};

/** A dialog that creates or replaces the schedule `backup-<VM name>`, in the browser's time zone. */
export const ScheduleBackupsDialog = ({ vm, onClose }: VmProps) => {
  const api = useApi();
  const name = vm.metadata.fullName;
  const destination = useBackupDestination(vm.status.node);
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const schedule = `backup-${name}`;
  const { form, control } = useApiForm({
    schema: PutScheduleInputSchema,
    defaultValues: { days: '*', time: '03:00', destination: '' },
    toInput: (values) => {
      const [hour, minute] = values.time.split(':').map(Number);
      const job = { kind: VM_BACKUP_KIND, payload: { vm: name, ...destination.toInput(values.destination) } };
      return {
        name: schedule,
        timing: { cron: `${minute} ${hour} * * ${values.days}`, zone },
        job,
        overlap: 'skip' as const,
      };
    },
    check: ({ time }) => ({ time: time === '' ? 'Enter a time.' : null }),
  });
  const put = useComputeMutation({
    run: (input: z.input<typeof PutScheduleInputSchema>, idempotency) => api.schedules.put.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Schedule backups of ${name}`}
      description={`This creates or replaces the schedule ${schedule}. You can edit, pause or delete the schedule on the Schedules tab of the Jobs page. To back up several VMs or to set a retention, create a policy on the VM backups page instead.`}
      verb="Save schedule"
      icon={CalendarClock}
      disabledReason={destination.blockedReason}
      mutation={put}
      errorTitle="Failed to save the schedule"
      onSubmit={(input) => put.mutate(input)}
      onClose={onClose}
    >
      <div className="grid grid-cols-2 gap-3">
        <FormSelect control={control} name="days" label="Days" options={DAYS} />
        <FormText control={control} name="time" label="Time" type="time" required hint={zone} />
      </div>
      <DestinationField {...destination} />
    </FormDialog>
  );
};

type Props = { readonly backup: VmBackup; readonly onClose: () => void };

/** A dialog that restores a backup, and then opens the page of that VM. */
export const RestoreBackupDialog = ({ backup, onClose }: Props) => {
  const { id, vm, project } = backup;
  const isOriginalName = (name: string): boolean => toFullName(name, project) === vm;
  const api = useApi();
  const { form, control, values } = useApiForm({
    schema: RestoreVmBackupInputSchema,
    defaultValues: {
      as: `${getLocalName(vm).slice(0, 31)}-restored`,
      node: '',
      pool: '',
      start: false,
      copyFirst: false,
      isolated: true,
      hasNoNetwork: false,
      hasOtherNics: false,
      nics: backup.networks.map((network) => ({ ...NEW_NIC, network })),
      newIdentity: false,
      hasNoHa: false,
    },
    check: (draft) => ({ nics: validateNics(getRestoredNics(draft) ?? []) }),
    toInput: ({ as, node, pool, start, copyFirst, isolated, newIdentity, hasNoHa, ...draft }) => ({
      id,
      as,
      start,
      copyFirst: copyFirst || undefined,
      node: toOptional(node),
      pool: toOptional(pool),
      // By default, only a copy is isolated.
      isolated: isolated ? undefined : false,
      nics: toRestoredNicRequests(draft),
      newIdentity: (isOriginalName(as) && newIdentity) || undefined,
      ha: hasNoHa ? false : undefined,
    }),
  });
  const restore = useComputeMutation({
    run: (input: z.input<typeof RestoreVmBackupInputSchema>, idempotency) =>
      api.vmBackups.restore.mutate(input, idempotency),
    onSuccess: ({ name }) => navigate(vmPagePath(name)),
  });
  return (
    <FormDialog
      form={form}
      title={`Restore a backup of ${vm}`}
      description={`The backup is restored as a copy with new MAC and IP addresses. If ${vm} was deleted, enter that name to restore the VM with its original ID, addresses, port forwarding rules and HA setting. To overwrite the existing VM, choose "Restore in place" in the backup's menu.`}
      verb="Restore"
      icon={ArchiveRestore}
      mutation={restore}
      errorTitle="Failed to restore the backup"
      onSubmit={(input) => restore.mutate({ ...input, as: toFullName(input.as, project) })}
      onClose={onClose}
    >
      <NameField control={control} name="as" label="Name of the new VM" />
      <PlacementFields defaultPoolLabel="Default (each disk's original pool)" />
      <RestoreNetworkFields />
      {isOriginalName(values.as) && <RestoreIdentityFields />}
      {(!isOriginalName(values.as) || values.newIdentity) && (
        <CopyFields
          name={toFullName(values.as, project)}
          project={project}
          originalName={vm}
          labels={backup.labels}
          networks={getRestoredNics(values)?.map(({ network }) => network) ?? backup.networks}
        />
      )}
      <FormCheckbox control={control} name="start">
        Start the new VM
      </FormCheckbox>
      <FormCheckbox control={control} name="copyFirst">
        Copy all data first, instead of in the background
      </FormCheckbox>
    </FormDialog>
  );
};

export const CopyBackupDialog = ({
  backup: { id, vm },
  onStarted,
  onClose,
}: Props & { readonly onStarted: (task: VmBackupTask) => void }) => {
  const api = useApi();
  // A copy does not depend on the VM's node, so no destination needs a warning.
  const destination = useBackupDestination('');
  const { form } = useApiForm({
    schema: CopyVmBackupInputSchema,
    defaultValues: { destination: '' },
    toInput: (values) => ({ id, ...destination.toInput(values.destination) }),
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
      disabledReason={destination.blockedReason}
      mutation={copy}
      errorTitle="Failed to copy the backup"
      onSubmit={(input) => copy.mutate(input, { onSuccess: onClose })}
      onClose={onClose}
    >
      <DestinationField {...destination} />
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
