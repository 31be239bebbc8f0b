'use client';

import type { VM_BACKUP_KIND, VmBackup, VmBackupTask } from '@quorate/core/api/vm-backups';
import { ArchiveRestore, CalendarClock, Trash2 } from 'lucide-react';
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

/** Written out, so that the page need not load the schemas beside it. */
export const BACKUP_KIND: typeof VM_BACKUP_KIND = 'vm.backup';
const DAYS = [
  { value: '*', label: 'Every day' },
  { value: '1-5', label: 'Monday to Friday' },
  { value: '0', label: 'Every Sunday' },
];

export const ScheduleBackupsDialog = ({ name, onClose }: { readonly name: string; readonly onClose: () => void }) => {
  const api = useApi();
  const [days, setDays] = useState('*');
  const [time, setTime] = useState('03:00');
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const schedule = `backup-${name}`;
  const put = useComputeChange({
    run: (cron: string, once) =>
      api.schedules.put.mutate({ name: schedule, timing: { cron, zone }, job: { kind: BACKUP_KIND, payload: { vm: name } }, overlap: 'skip' }, once),
    onSuccess: onClose,
  });
  const [hour, minute] = time.split(':').map(Number);
  return (
    <FormDialog
      title={`Back up ${name} regularly`}
      description={`This makes the schedule ${schedule}, or replaces it. Under Jobs, Schedules it can be changed, paused and deleted.`}
      verb="Save schedule"
      icon={CalendarClock}
      change={put}
      what="The schedule was not saved"
      onSubmit={() => put.mutate(`${minute} ${hour} * * ${days}`)}
      onClose={onClose}
    >
      <div className="grid grid-cols-2 gap-3">
        <SelectField label="Days" size="normal" options={DAYS} value={days} onValue={setDays} />
        <TextField label="Time" type="time" required hint={zone} value={time} onValue={setTime} />
      </div>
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
      description="It comes back as a new machine, with addresses of its own. Nothing that is there is touched."
      verb="Restore"
      icon={ArchiveRestore}
      change={restore}
      what="The backup was not restored"
      onSubmit={() => restore.mutate(draft)}
      onClose={onClose}
    >
      <NameField label="Name of the new machine" value={draft.as} onValue={(as) => set({ as })} />
      <PlaceFields draft={draft} set={set} anyPool="The disk of its host" />
      <Checkbox checked={draft.start} onChange={(start) => set({ start })}>
        Start it
      </Checkbox>
      {!isAuthenticated && (
        <Checkbox checked={draft.allowUnauthenticated} onChange={(allowUnauthenticated) => set({ allowUnauthenticated })}>
          Restore this backup although it has no valid signature. Anyone who can write to its storage could have created it.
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
      what="The backup was not deleted"
      onConfirm={() => remove.mutate(undefined, { onSuccess: onClose })}
      onClose={onClose}
    >
      <p>
        The one of <TimeText at={takenAt} /> goes for good.
      </p>
    </ConfirmDialog>
  );
};
