'use client';

/** What is asked before something is done to one machine. */
import type { Vm } from '@quorate/core/api/vms';
import { ArrowRightLeft, Camera, Copy, HardDrive, Power, RotateCcw, Save, Trash2 } from 'lucide-react';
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

const WAYS = [
  { value: 'button', label: 'Press its power button' },
  { value: 'both', label: 'Press it, and pull the plug if that does not help' },
  { value: 'plug', label: 'Pull the plug now' },
] as const;
const WAITS = [
  { value: '30s', label: '30 seconds' },
  { value: '2m', label: '2 minutes' },
  { value: '10m', label: '10 minutes' },
] as const;

export const StopDialog = ({ vm, onClose }: Props) => {
  const api = useApi();
  // Nobody would hear the button.
  const isDeaf = vm.task !== null || vm.state !== 'running';
  const [way, setWay] = useState<(typeof WAYS)[number]['value']>(isDeaf || vm.failure?.code === 'VM_IGNORES_STOP' ? 'plug' : 'button');
  const [wait, setWait] = useState<(typeof WAITS)[number]['value']>('2m');
  const input = { name: vm.name, force: way !== 'button', ...(way === 'plug' ? {} : { wait }) };
  const stop = useComputeChange({ run: (asked: typeof input, once) => api.vms.stop.mutate(asked, once), onSuccess: onClose });
  return (
    <FormDialog
      title={`Stop ${vm.name}?`}
      verb={way === 'plug' ? 'Pull the plug' : 'Shut down'}
      icon={Power}
      isDanger={way !== 'button'}
      lack={vm.task !== null && way !== 'plug' ? 'A job works on it: only its plug can be pulled.' : null}
      change={stop}
      what="The machine was not stopped"
      onSubmit={() => stop.mutate(input)}
      onClose={onClose}
    >
      <SelectField label="How" size="normal" options={WAYS} value={way} onValue={setWay} />
      {way !== 'plug' && <SelectField label="Time that it has" size="normal" options={WAITS} value={wait} onValue={setWait} />}
      <p className="text-soft">
        {way === 'button'
          ? 'The guest shuts itself down. If it does not, it goes on running, and you are told.'
          : 'Without power the guest loses what it has not written to its disks.'}
      </p>
    </FormDialog>
  );
};

export const ResetDialog = ({ vm: { name }, onClose }: Props) => {
  const api = useApi();
  const reset = useComputeChange({ run: (_input: undefined, once) => api.vms.reset.mutate({ name }, once), onSuccess: onClose });
  return (
    <ConfirmDialog
      title={`Reset ${name}?`}
      name={null}
      verb="Reset machine"
      icon={RotateCcw}
      refusal={useFrame().refusalFor('operator')}
      busy={reset.isPending}
      failure={reset.failure}
      what="The machine was not reset"
      onConfirm={() => reset.mutate(undefined)}
      onClose={onClose}
    >
      <p>It starts anew at once, as by the reset button of a computer. The guest loses what it has not written to its disks.</p>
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
  const lack = 'ha' in changes && !isOff(vm) ? 'Stop it first: what happens when its host is lost is chosen while it does not run.' : nicsLack(draft.nics);
  return (
    <FormDialog
      title={`Edit ${vm.name}`}
      description="A machine that runs takes up changes when it is next stopped and started."
      verb="Save"
      icon={Save}
      lack={Object.keys(changes).length === 0 ? 'Nothing was changed.' : lack}
      change={edit}
      what="The machine was not changed"
      onSubmit={() => edit.mutate(changes)}
      onClose={onClose}
    >
      <div className="grid grid-cols-2 gap-3">
        <SizeFields draft={draft} set={set} />
        <SelectField
          label="CD drive"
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
          hint="Lower ones start first and stop last."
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
      description="A new machine with copies of its disks, and with addresses of its own."
      verb="Clone"
      icon={Copy}
      change={clone}
      what="The machine was not cloned"
      onSubmit={() => clone.mutate(draft)}
      onClose={onClose}
    >
      <NameField label="Name of the new machine" value={draft.as} onValue={(as) => setDraft({ ...draft, as })} />
      <Checkbox checked={draft.start} onChange={(start) => setDraft({ ...draft, start })}>
        Start it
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
    run: ({ node, pool }: typeof draft, once) => api.vms.move.mutate({ name: vm.name, ...(node ? { node } : {}), ...(pool ? { pool } : {}) }, once),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      title={`Move ${vm.name} away from ${vm.node}`}
      verb="Move"
      icon={ArrowRightLeft}
      lack={isAlone ? 'No other host is ready.' : null}
      change={move}
      what="The machine was not moved"
      onSubmit={() => move.mutate(draft)}
      onClose={onClose}
    >
      <PlaceFields draft={draft} set={(part) => setDraft({ ...draft, ...part })} from={vm.node} anyPool={`The one it is in: ${own}`} />
      <p className="text-soft">
        {isAlone && 'No other host is ready to run machines. '}
        {staysPut ? 'Its disks stay where they are: their pool is shared.' : 'Its disks are copied.'}
      </p>
      {!isOff(vm) && (
        <p className="text-soft">
          {vm.isRestartNeeded || (!staysPut && vm.snapshots.length > 0)
            ? `It is shut down and started again, since ${vm.isRestartNeeded ? 'it was changed after it started' : 'its disks have snapshots'}.`
            : 'It goes on running, and stands still for a moment at the end. Only where the hosts differ in processors, KVM or QEMU is it shut down and started again.'}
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
    onSuccess: () => navigate('/machines'),
  });
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      name={name}
      verb="Delete machine"
      icon={Trash2}
      refusal={useFrame().refusalFor('operator')}
      busy={remove.isPending}
      failure={remove.failure}
      what="The machine was not deleted"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        {!isOff(vm) && 'If it still runs, its plug is pulled. '}
        It goes for good, with {formatPlural(disks.length, 'disk')}
        {snapshots.length > 0 && ` and ${formatPlural(snapshots.length, 'snapshot')}`}. Its backups stay.
      </p>
    </ConfirmDialog>
  );
};

export const GrowDialog = ({ vm, disk, onClose }: Props & { readonly disk: number }) => {
  const api = useApi();
  const nowBytes = vm.disks[disk]?.sizeBytes ?? 0;
  const [gib, setGib] = useState(String(Math.floor(nowBytes / GIB) + 1));
  const grow = useComputeChange({ run: (sizeBytes: number, once) => api.vms.grow.mutate({ name: vm.name, disk, sizeBytes }, once), onSuccess: onClose });
  return (
    <FormDialog
      title={`Grow a disk of ${vm.name}`}
      description="It cannot shrink again. Partition and file system are for the guest to grow; cloud images do so when they start."
      verb="Grow"
      icon={HardDrive}
      lack={bytesOfGib(gib) > nowBytes ? null : `It has ${formatBytes(nowBytes)} already.`}
      change={grow}
      what="The disk was not grown"
      onSubmit={() => grow.mutate(bytesOfGib(gib))}
      onClose={onClose}
    >
      <TextField label="New size, GiB" type="number" required step="any" hint={`Now ${formatBytes(nowBytes)}.`} value={gib} onValue={setGib} />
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
      title={`Take a snapshot of ${vm.name}`}
      description={isOff(vm) ? 'Of its disks.' : 'Of its disks and its memory; it stands still while that is written.'}
      verb="Take snapshot"
      icon={Camera}
      change={take}
      what="The snapshot was not taken"
      onSubmit={() => take.mutate(name)}
      onClose={onClose}
    >
      <NameField value={name} onValue={setName} />
    </FormDialog>
  );
};
