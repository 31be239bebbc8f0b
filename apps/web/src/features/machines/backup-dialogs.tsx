'use client';

import type { VM_BACKUP_KIND, VmBackup, VmBackupTask } from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { Archive, ArchiveRestore, CalendarClock, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { FormDialog, machineAddress, NameField } from '../../components/compute-parts';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useFrame } from '../../components/frame';
import { TimeText } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { useComputeChange } from '../../lib/compute-queries';
import { navigate } from '../../lib/navigate';
import { Checkbox } from '../../ui/checkbox';
import { SelectField } from '../../ui/select-field';
import { TextField } from '../../ui/text-field';
import { PlaceFields } from './machine-fields';
import { useBackupDestination } from './use-backup-destination';

/** Written out, so that the page need not load the schemas beside it. */
export const BACKUP_KIND: typeof VM_BACKUP_KIND = 'vm.backup';
const DAYS = [
  { value: '*', label: 'Every day' },
  { value: '1-5', label: 'Monday to Friday' },
  { value: '0', label: 'Every Sunday' },
];

type VmProps = { readonly vm: Vm; readonly onClose: () => void };

/** Backs up a VM now, to a destination that the user chooses. */
export const CreateBackupDialog = ({ vm, onBegun, onClose }: VmProps & { readonly onBegun: (task: VmBackupTask) => void }) => {
  const api = useApi();
  const destination = useBackupDestination(vm);
  const create = useComputeChange({
    run: (input: typeof destination.input, once) => api.vmBackups.create.mutate({ vm: vm.name, ...input }, once),
    onSuccess: onBegun,
  });
  return (
    <FormDialog
      title={`Back up ${vm.name}`}
      description="A running VM keeps running during the backup. Afterward, Quorate verifies the backup by booting a temporary copy without network access."
      verb="Create backup"
      icon={Archive}
      lack={destination.lack}
      change={create}
      what="Failed to start the backup"
      onSubmit={() => create.mutate(destination.input, { onSuccess: onClose })}
      onClose={onClose}
    >
      {destination.field}
    </FormDialog>
  );
};

export const ScheduleBackupsDialog = ({ vm, onClose }: VmProps) => {
  const api = useApi();
  const { name } = vm;
  const destination = useBackupDestination(vm);
  const [days, setDays] = useState('*');
  const [time, setTime] = useState('03:00');
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const schedule = `backup-${name}`;
  const put = useComputeChange({
    run: ({ cron, ...target }: typeof destination.input & { cron: string }, once) =>
      api.schedules.put.mutate({ name: schedule, timing: { cron, zone }, job: { kind: BACKUP_KIND, payload: { vm: name, ...target } }, overlap: 'skip' }, once),
    onSuccess: onClose,
  });
  const [hour, minute] = time.split(':').map(Number);
  return (
    <FormDialog
      title={`Schedule backups of ${name}`}
      description={`This creates or replaces the schedule ${schedule}. You can edit, pause or delete the schedule on the Schedules tab of the Jobs page.`}
      verb="Save schedule"
      icon={CalendarClock}
      lack={destination.lack}
      change={put}
      what="Failed to save the schedule"
      onSubmit={() => put.mutate({ cron: `${minute} ${hour} * * ${days}`, ...destination.input })}
      onClose={onClose}
    >
      <div className="grid grid-cols-2 gap-3">
        <SelectField label="Days" size="normal" options={DAYS} value={days} onValue={setDays} />
        <TextField label="Time" type="time" required hint={zone} value={time} onValue={setTime} />
      </div>
      {destination.field}
    </FormDialog>
  );
};

type Props = { readonly backup: VmBackup; readonly onClose: () => void };

export const RestoreBackupDialog = ({ backup: { id, vm, isAuthenticated }, onClose }: Props) => {
  const api = useApi();
  const [draft, setDraft] = useState({ as: `${vm.slice(0, 31)}-restored`, node: '', pool: '', start: false, allowUnauthenticated: false });
  const set = (part: Partial<typeof draft>): void => setDraft({ ...draft, ...part });
  const restore = useComputeChange({
    run: ({ node, pool, allowUnauthenticated, ...rest }: typeof draft, once) =>
      api.vmBackups.restore.mutate(
        { id, ...rest, ...(node ? { node } : {}), ...(pool ? { pool } : {}), ...(allowUnauthenticated ? { allowUnauthenticated } : {}) },
        once,
      ),
    onSuccess: ({ name }) => navigate(machineAddress(name)),
  });
  return (
    <FormDialog
      title={`Restore a backup of ${vm}`}
      description="The backup is restored as a new VM with new MAC and IP addresses. Existing VMs are not changed."
      verb="Restore"
      icon={ArchiveRestore}
      change={restore}
      what="Failed to restore the backup"
      onSubmit={() => restore.mutate(draft)}
      onClose={onClose}
    >
      <NameField label="Name of the new VM" value={draft.as} onValue={(as) => set({ as })} />
      <PlaceFields draft={draft} set={set} anyPool="Default (the node's local pool)" />
      <Checkbox checked={draft.start} onChange={(start) => set({ start })}>
        Start the new VM
      </Checkbox>
      {!isAuthenticated && (
        <Checkbox checked={draft.allowUnauthenticated} onChange={(allowUnauthenticated) => set({ allowUnauthenticated })}>
          Restore this backup even though it has no valid signature. Anyone with write access to the backup storage could have created it.
        </Checkbox>
      )}
    </FormDialog>
  );
};

export const DeleteBackupDialog = ({ backup: { id, vm, takenAt }, onBegun, onClose }: Props & { readonly onBegun: (task: VmBackupTask) => void }) => {
  const api = useApi();
  const remove = useComputeChange({ run: (_input: undefined, once) => api.vmBackups.delete.mutate({ id, confirm: vm }, once), onSuccess: onBegun });
  return (
    <ConfirmDialog
      title={`Delete a backup of ${vm}?`}
      name={vm}
      verb="Delete backup"
      icon={Trash2}
      refusal={useFrame().refusalFor('operator')}
      busy={remove.isPending}
      failure={remove.failure}
      what="Failed to delete the backup"
      onConfirm={() => remove.mutate(undefined, { onSuccess: onClose })}
      onClose={onClose}
    >
      <p>
        The backup from <TimeText at={takenAt} /> will be permanently deleted.
      </p>
    </ConfirmDialog>
  );
};
