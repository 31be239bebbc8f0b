'use client';

/** What is asked before something is done to one machine. */
import type { Vm } from '@quorate/core/api/vms';
import { ArrowRightLeft, Camera, Copy, HardDrive, Power, PowerOff, RotateCcw, RotateCw, Save, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { FormDialog, machineAddress, NameField } from '../../components/compute-parts';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useFrame } from '../../components/frame';
import { useApi } from '../../lib/api-context';
import { useComputeChange, useImages, useNodes, usePools } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { Checkbox } from '../../ui/checkbox';
import { SelectField } from '../../ui/select-field';
import { TextField } from '../../ui/text-field';
import { isOff } from './describe-machine';
import { bytesOfGib, freeName, GIB, MIB, nicDrafts, nicsLack, nicWishes } from './machine-draft';
import { canRunMachines, HaField, NicFields, PlaceFields, SizeFields } from './machine-fields';

type Props = { readonly vm: Vm; readonly onClose: () => void };

const WAITS = [
  { value: '30s', label: '30 seconds' },
  { value: '2m', label: '2 minutes' },
  { value: '10m', label: '10 minutes' },
] as const;

type Timeout = (typeof WAITS)[number]['value'];

/** Asks the guest to shut down (ACPI), and optionally powers off the VM if the guest does not. */
export const ShutdownDialog = ({ vm: { name }, onClose }: Props) => {
  const api = useApi();
  const [wait, setWait] = useState<Timeout>('2m');
  const [force, setForce] = useState(false);
  const stop = useComputeChange({ run: (input: { wait: Timeout; force: boolean }, once) => api.vms.stop.mutate({ name, ...input }, once), onSuccess: onClose });
  return (
    <FormDialog
      title={`Shut down ${name}?`}
      description="The guest receives an ACPI shutdown request. By default, the VM keeps running if the guest does not shut down before the timeout."
      verb="Shut down"
      icon={Power}
      isDanger={force}
      change={stop}
      what="Failed to shut down the VM"
      onSubmit={() => stop.mutate({ wait, force })}
      onClose={onClose}
    >
      <SelectField label="Timeout" size="normal" options={WAITS} value={wait} onValue={setWait} />
      <Checkbox checked={force} onChange={setForce}>
        Power off the VM when the timeout expires
        <span className="block text-xs text-soft">Data that the guest has not written to disk is lost.</span>
      </Checkbox>
    </FormDialog>
  );
};

/** Shuts the guest down gracefully and starts the VM again, which applies pending changes. */
export const RebootDialog = ({ vm: { name }, onClose }: Props) => {
  const api = useApi();
  const [wait, setWait] = useState<Timeout>('2m');
  const reboot = useComputeChange({ run: (timeout: Timeout, once) => api.vms.reboot.mutate({ name, wait: timeout }, once), onSuccess: onClose });
  return (
    <FormDialog
      title={`Reboot ${name}?`}
      description="The VM shuts down gracefully and starts again with any pending changes applied. If the guest does not shut down before the timeout, the VM keeps running."
      verb="Reboot"
      icon={RotateCw}
      change={reboot}
      what="Failed to reboot the VM"
      onSubmit={() => reboot.mutate(wait)}
      onClose={onClose}
    >
      <SelectField label="Timeout" size="normal" options={WAITS} value={wait} onValue={setWait} />
    </FormDialog>
  );
};

/** Stops the VM immediately, without involving the guest. */
export const PowerOffDialog = ({ vm: { name }, onClose }: Props) => {
  const api = useApi();
  const stop = useComputeChange({ run: (_input: undefined, once) => api.vms.stop.mutate({ name, force: true }, once), onSuccess: onClose });
  return (
    <ConfirmDialog
      title={`Power off ${name}?`}
      name={null}
      verb="Power off"
      icon={PowerOff}
      refusal={useFrame().refusalFor('operator')}
      busy={stop.isPending}
      failure={stop.failure}
      what="Failed to power off the VM"
      onConfirm={() => stop.mutate(undefined)}
      onClose={onClose}
    >
      <p>The VM stops immediately, without shutting down the guest. Data that the guest has not written to disk is lost.</p>
    </ConfirmDialog>
  );
};

export const ResetDialog = ({ vm: { name }, onClose }: Props) => {
  const api = useApi();
  const reset = useComputeChange({ run: (_input: undefined, once) => api.vms.reset.mutate({ name }, once), onSuccess: onClose });
  return (
    <ConfirmDialog
      title={`Reset ${name}?`}
      name={null}
      verb="Reset VM"
      icon={RotateCcw}
      refusal={useFrame().refusalFor('operator')}
      busy={reset.isPending}
      failure={reset.failure}
      what="Failed to reset the VM"
      onConfirm={() => reset.mutate(undefined)}
      onClose={onClose}
    >
      <p>A hard reset restarts the VM immediately, without shutting down the guest. Data that the guest has not written to disk is lost.</p>
    </ConfirmDialog>
  );
};

export const EditDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  const [before] = useState({
    cpus: String(vm.cpus),
    memoryMib: String(vm.memoryBytes / MIB),
    iso: vm.iso ?? '',
    nics: nicDrafts(vm),
    ha: vm.ha,
    order: String(vm.startOrder),
  });
  const [draft, setDraft] = useState(before);
  const set = (part: Partial<typeof draft>): void => setDraft({ ...draft, ...part });
  const isos = (useImages().data?.images ?? []).filter(({ format, phase }) => format === 'iso' && phase === 'ready');
  const pool = usePools().data?.pools.find(({ name }) => name === vm.disks[0]?.pool);
  // Only what was changed here: somebody else may have changed the rest.
  const changes = {
    ...(draft.cpus === before.cpus ? {} : { cpus: Number(draft.cpus) }),
    ...(draft.memoryMib === before.memoryMib ? {} : { memoryBytes: Number(draft.memoryMib) * MIB }),
    ...(draft.iso === before.iso ? {} : { iso: draft.iso || null }),
    ...(draft.nics === before.nics ? {} : { nics: nicWishes(draft.nics) }),
    ...(draft.ha === before.ha ? {} : { ha: draft.ha }),
    ...(draft.order === before.order ? {} : { startOrder: Number(draft.order) }),
  };
  const edit = useComputeChange({ run: (asked: typeof changes, once) => api.vms.edit.mutate({ name: vm.name, ...asked }, once), onSuccess: onClose });
  const lack = 'ha' in changes && !isOff(vm) ? 'Shut down the VM before changing its high availability setting.' : nicsLack(draft.nics);
  return (
    <FormDialog
      title={`Edit ${vm.name}`}
      description="If the VM is running, changes take effect at the next reboot."
      verb="Save"
      icon={Save}
      lack={Object.keys(changes).length === 0 ? 'There are no changes to save.' : lack}
      change={edit}
      what="Failed to update the VM"
      onSubmit={() => edit.mutate(changes)}
      onClose={onClose}
    >
      <div className="grid grid-cols-2 gap-3">
        <SizeFields draft={draft} set={set} />
        <SelectField
          label="CD-ROM"
          size="normal"
          options={[{ value: '', label: 'Empty' }, ...isos.map(({ name }) => ({ value: name, label: name }))]}
          value={draft.iso}
          onValue={(iso) => set({ iso })}
        />
        <TextField
          label="Start order"
          type="number"
          required
          min={0}
          max={1_000}
          hint="VMs with lower numbers start first and stop last."
          value={draft.order}
          onValue={(order) => set({ order })}
        />
      </div>
      <NicFields draft={draft} set={set} />
      <HaField draft={draft} set={set} pool={pool} />
    </FormDialog>
  );
};

export const CloneDialog = ({ vm: { name }, onClose }: Props) => {
  const api = useApi();
  const [draft, setDraft] = useState({ as: `${name.slice(0, 35)}-copy`, start: false });
  const clone = useComputeChange({
    run: (asked: typeof draft, once) => api.vms.clone.mutate({ name, ...asked }, once),
    onSuccess: (_task, { as }) => navigate(machineAddress(as)),
  });
  return (
    <FormDialog
      title={`Clone ${name}`}
      description="Creates a new VM with copies of this VM's disks and with new MAC and IP addresses."
      verb="Clone"
      icon={Copy}
      change={clone}
      what="Failed to clone the VM"
      onSubmit={() => clone.mutate(draft)}
      onClose={onClose}
    >
      <NameField label="Name of the new VM" value={draft.as} onValue={(as) => setDraft({ ...draft, as })} />
      <Checkbox checked={draft.start} onChange={(start) => setDraft({ ...draft, start })}>
        Start the new VM
      </Checkbox>
    </FormDialog>
  );
};

export const MoveDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  const [draft, setDraft] = useState({ node: '', pool: '' });
  const own = vm.disks[0]?.pool ?? '';
  const staysPut = usePools().data?.pools.some(({ name, isShared }) => name === own && isShared) === true && [own, ''].includes(draft.pool);
  const isAlone = useNodes().data?.nodes.every((node) => node.name === vm.node || !canRunMachines(node)) === true;
  const move = useComputeChange({
    run: ({ node, pool }: typeof draft, once) => api.vms.migrate.mutate({ name: vm.name, ...(node ? { node } : {}), ...(pool ? { pool } : {}) }, once),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      title={`Migrate ${vm.name} from ${vm.node}`}
      verb="Migrate"
      icon={ArrowRightLeft}
      lack={isAlone ? 'No other node is ready.' : null}
      change={move}
      what="Failed to migrate the VM"
      onSubmit={() => move.mutate(draft)}
      onClose={onClose}
    >
      <PlaceFields draft={draft} set={(part) => setDraft({ ...draft, ...part })} from={vm.node} anyPool={`Current pool (${own})`} />
      <p className="text-soft">
        {isAlone && 'No other node is ready to run VMs. '}
        {staysPut ? "The VM's disks are on shared storage and do not need to be copied." : "The VM's disks will be copied to the target node."}
      </p>
      {!isOff(vm) && (
        <p className="text-soft">
          {vm.isRestartNeeded || (!staysPut && vm.snapshots.length > 0)
            ? `The VM will be shut down and restarted on the target node. Live migration is not possible because ${vm.isRestartNeeded ? 'the VM has pending changes' : 'its disks have snapshots'}.`
            : 'The VM keeps running during live migration, with a brief pause at the end. If the nodes differ in CPU, KVM support or QEMU version, the VM is shut down and started on the target node instead.'}
        </p>
      )}
    </FormDialog>
  );
};

export const DeleteDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  const { name, disks, snapshots } = vm;
  const remove = useComputeChange({
    run: (_input: undefined, once) => api.vms.delete.mutate({ name, confirm: name }, once),
    onSuccess: () => {
      onClose();
      if (new URLSearchParams(location.search).has('name')) navigate('/vms');
    },
  });
  return (
    <ConfirmDialog
      title={`Delete VM ${name}?`}
      name={name}
      verb="Delete VM"
      icon={Trash2}
      refusal={useFrame().refusalFor('operator')}
      busy={remove.isPending}
      failure={remove.failure}
      what="Failed to delete the VM"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        {!isOff(vm) && 'If the VM is running, it will be powered off before it is deleted. '}
        This permanently deletes the VM, including {formatPlural(disks.length, 'disk')}
        {snapshots.length > 0 && ` and ${formatPlural(snapshots.length, 'snapshot')}`}. Backups of the VM are kept.
      </p>
    </ConfirmDialog>
  );
};

export const GrowDialog = ({ vm, disk = 0, onClose }: Props & { readonly disk?: number }) => {
  const api = useApi();
  const nowBytes = vm.disks[disk]?.sizeBytes ?? 0;
  const [gib, setGib] = useState(String(Math.floor(nowBytes / GIB) + 1));
  const grow = useComputeChange({ run: (sizeBytes: number, once) => api.vms.resize.mutate({ name: vm.name, disk, sizeBytes }, once), onSuccess: onClose });
  return (
    <FormDialog
      title={`Resize disk ${disk} of ${vm.name}`}
      description="Disks can be enlarged but not shrunk. The guest must extend its partition and file system. Cloud images do this automatically at boot."
      verb="Resize"
      icon={HardDrive}
      lack={bytesOfGib(gib) > nowBytes ? null : `The new size must be larger than ${formatBytes(nowBytes)}.`}
      change={grow}
      what="Failed to resize the disk"
      onSubmit={() => grow.mutate(bytesOfGib(gib))}
      onClose={onClose}
    >
      <TextField label="New size (GiB)" type="number" required step="any" hint={`The current size is ${formatBytes(nowBytes)}.`} value={gib} onValue={setGib} />
    </FormDialog>
  );
};

export const SnapshotDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  const [name, setName] = useState(() =>
    freeName(
      'snapshot',
      vm.snapshots.map((one) => one.name),
    ),
  );
  const take = useComputeChange({ run: (snapshot: string, once) => api.vms.snapshot.mutate({ name: vm.name, snapshot }, once), onSuccess: onClose });
  return (
    <FormDialog
      title={`Create a snapshot of ${vm.name}`}
      description={
        isOff(vm) ? "The snapshot contains the VM's disks." : "The snapshot contains the VM's disks and memory. The VM is paused while the snapshot is written."
      }
      verb="Create"
      icon={Camera}
      change={take}
      what="Failed to create the snapshot"
      onSubmit={() => take.mutate(name)}
      onClose={onClose}
    >
      <NameField value={name} onValue={setName} />
    </FormDialog>
  );
};
