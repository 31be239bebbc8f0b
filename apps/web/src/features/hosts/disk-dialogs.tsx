// The dialogs of a host's Disks tab.

import {
  type CreateDiskPoolInput,
  CreateDiskPoolInputSchema,
  type MountNfsInput,
  MountNfsInputSchema,
  type NfsOutput,
  type ReplaceDiskInput,
  ReplaceDiskInputSchema,
  type WipeDisksInput,
  WipeDisksInputSchema,
} from '@quorate/core/api/host-disks';
import {
  collectOldStorage,
  type Disk,
  describeOldStorage,
  type HostMount,
  type Mirror,
} from '@quorate/core/hosts/disks';
import { formatBytes } from '@quorate/core/text/format';
import { useQueryClient } from '@tanstack/react-query';
import { Eraser, HardDrive, Network, Replace, Trash2, Unplug } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useDeleteCheck, useRejection } from '../../components/delete-resource-dialog';
import { DocumentLink } from '../../components/document-link';
import { FormCheckbox, FormCheckboxList, FormSelect, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeMutation } from '../../lib/compute-queries';
import type { IdempotencyOptions } from '../../lib/use-api-mutation';
import { Checkbox } from '../../ui/checkbox';
import { Notice } from '../../ui/notice';

type HostDisks = { readonly name: string; readonly available: readonly Disk[] };
type MountRequest = HostDisks & { readonly mount: HostMount & { readonly isRegistered: boolean } };
/** `pool` is null for the system mirror. `available` then includes the disks that can rejoin it. */
type ReplaceRequest = HostDisks & { readonly pool: string | null; readonly mirror: Mirror | null };
/** `disks` has the disks that share their old storage, which can only be wiped together. */
type WipeRequest = { readonly name: string; readonly disks: readonly Disk[] };
export type DiskDialogRequest =
  | (WipeRequest & { readonly action: 'wipe' })
  | { readonly action: 'mount' }
  | (HostDisks & { readonly action: 'create' })
  | (ReplaceRequest & { readonly action: 'replace' })
  | (MountRequest & { readonly action: 'delete' | 'unmount' });
export type NfsResult = NfsOutput & { readonly action: 'mount' | 'unmount' };
type Closable = { readonly onClose: () => void };
type NfsProps = Closable & { readonly onNfsResult: (result: NfsResult) => void };

export const DiskDialog = ({ request, ...props }: NfsProps & { readonly request: DiskDialogRequest }) => {
  if (request.action === 'mount') return <MountNfsDialog {...props} />;
  if (request.action === 'create') return <CreatePoolDialog {...request} {...props} />;
  if (request.action === 'wipe') return <WipeDisksDialog {...request} {...props} />;
  if (request.action === 'replace') return <ReplaceDiskDialog {...request} {...props} />;
  const Dialog = { delete: DeletePoolDialog, unmount: UnmountNfsDialog }[request.action];
  return <Dialog {...request} {...props} />;
};

/** Sends a change, and lists the disks again even if it fails. */
const useDiskMutation = <Input, Output>(
  send: (input: Input, idempotency: IdempotencyOptions) => Promise<Output>,
  onSuccess: (output: Output) => void,
) => {
  const queryClient = useQueryClient();
  const filter = useTRPC().hostDisks.list.queryFilter();
  return useComputeMutation({
    run: (input: Input, idempotency) =>
      send(input, idempotency).finally(() => void queryClient.invalidateQueries(filter)),
    onSuccess,
  });
};

const toOption = ({ id, path, model, sizeBytes }: Disk) => ({
  value: id,
  label: `${id} (${[path, model, formatBytes(sizeBytes)].filter(Boolean).join(', ')})`,
});
const toSelection = (disk: Disk | undefined) => ({ id: disk?.id ?? '', fingerprint: disk?.fingerprint ?? '' });

/** Returns why the typed text does not confirm the erase, or null if it lists exactly the IDs of the disks. */
const findConfirmationProblem = (disks: readonly Disk[], typed: string): string | null => {
  const expected = disks.map(({ id }) => id).join(' ');
  const normalize = (text: string) =>
    text
      .split(/[\s,]+/)
      .filter(Boolean)
      .sort()
      .join(' ');
  return normalize(typed) === normalize(expected) ? null : `Type ${expected} to confirm.`;
};

const EraseWarning = ({ disks }: { readonly disks: readonly Disk[] }) =>
  disks.length > 0 && (
    <Notice tone="warning" title={`All data on ${disks.length === 1 ? 'this disk' : 'these disks'} will be erased`}>
      {disks.map(({ id, contents, smart }) => (
        <p key={id} className="wrap-anywhere">
          <span className="font-mono">{id}</span>: {contents.join(', ') || 'no known content'}
          {smart.reasons.length > 0 && `. SMART reports: ${smart.reasons.join(', ')}`}
        </p>
      ))}
    </Notice>
  );

const CONFIRMATION_FIELD = { name: 'typed', mono: true, autoComplete: 'off', spellCheck: false } as const;

const WipeDisksDialog = ({ name, disks, onClose }: WipeRequest & Closable) => {
  const api = useApi();
  const destroy = collectOldStorage(disks);
  const { form, control, values } = useApiForm({
    schema: WipeDisksInputSchema,
    defaultValues: { isAcknowledged: false, typed: '' },
    toInput: (): WipeDisksInput => ({ name, disks: disks.map(toSelection), destroy }),
  });
  const wipe = useDiskMutation((input: WipeDisksInput, key) => api.hostDisks.wipe.mutate(input, key), onClose);
  return (
    <FormDialog
      form={form}
      title={`Wipe ${disks.length === 1 ? 'a disk' : `${disks.length} disks`} of ${name}`}
      description="Disks that share their storage are wiped together, and are then available for pools. Quorate cannot search for backups in storage that is encrypted or not running."
      verb="Wipe"
      icon={Eraser}
      rule="admin"
      isDanger
      disabledReason={
        values.isAcknowledged ? findConfirmationProblem(disks, values.typed) : 'Confirm that the data is not needed.'
      }
      mutation={wipe}
      errorTitle="Failed to wipe the disks"
      onSubmit={(input) => wipe.mutate(input)}
      onClose={onClose}
    >
      <EraseWarning disks={disks} />
      <FormCheckbox control={control} name="isAcknowledged">
        Destroy {describeOldStorage(destroy)}. I no longer need the data.
      </FormCheckbox>
      <FormText control={control} {...CONFIRMATION_FIELD} label="Type the ID of each disk to confirm" />
    </FormDialog>
  );
};

const CreatePoolDialog = ({ name, available, onClose }: HostDisks & Closable) => {
  const api = useApi();
  const select = (ids: readonly string[]) => available.filter(({ id }) => ids.includes(id));
  const { form, control, values } = useApiForm({
    schema: CreateDiskPoolInputSchema,
    defaultValues: { pool: '', disks: [] as string[], typed: '' },
    toInput: ({ pool, disks }): CreateDiskPoolInput => ({ name, pool, disks: select(disks).map(toSelection) }),
  });
  const selected = select(values.disks);
  const isCountValid = selected.length === 1 || selected.length === 2;
  const create = useDiskMutation(
    (input: CreateDiskPoolInput, key) => api.hostDisks.createPool.mutate(input, key),
    onClose,
  );
  return (
    <FormDialog
      form={form}
      title={`Create a storage pool on ${name}`}
      description="Two disks form a mirror, which survives the failure of one disk. Use the same name on each host, so that VMs can migrate within the pool."
      verb="Erase and create"
      icon={HardDrive}
      rule="admin"
      isDanger
      disabledReason={isCountValid ? findConfirmationProblem(selected, values.typed) : 'Select one or two disks.'}
      mutation={create}
      errorTitle="Failed to create the storage pool"
      onSubmit={(input) => create.mutate(input)}
      onClose={onClose}
    >
      <NameField control={control} name="pool" />
      <fieldset className="flex flex-col gap-2">
        <legend className="mb-1 text-sm font-medium">Disks</legend>
        <FormCheckboxList control={control} name="disks" options={available.map(toOption)} />
      </fieldset>
      <EraseWarning disks={selected} />
      <FormText control={control} {...CONFIRMATION_FIELD} label="Type the ID of each selected disk to confirm" />
    </FormDialog>
  );
};

const ReplaceDiskDialog = ({ name, available, pool, mirror, onClose }: ReplaceRequest & Closable) => {
  const api = useApi();
  const active = mirror?.members.filter(({ state }) => state === 'active') ?? [];
  const needsOld = active.length > 1;
  const isDiverged = (id: string) => available.some((disk) => disk.id === id && disk.systemCopy === 'diverged');
  // The dialog proposes a disk with unrelated data only if the host has no other disk.
  const proposed = available.find(({ contents, systemCopy }) => contents.length === 0 || systemCopy) ?? available[0];
  const { form, control, values } = useApiForm({
    schema: ReplaceDiskInputSchema,
    defaultValues: { disk: proposed?.id ?? '', old: active[0]?.id ?? '', discardChanges: false, typed: '' },
    toInput: ({ disk, old, discardChanges }): ReplaceDiskInput => ({
      ...{ name, pool, disk: toSelection(available.find(({ id }) => id === disk)) },
      ...(needsOld && { old }),
      ...(isDiverged(disk) && { discardChanges }),
    }),
  });
  const selected = available.filter(({ id }) => id === values.disk);
  const replace = useDiskMutation((input: ReplaceDiskInput, key) => api.hostDisks.replace.mutate(input, key), onClose);
  const oldOptions = active.map(({ id }) => ({ value: id, label: id }));
  return (
    <FormDialog
      form={form}
      title={pool === null ? `Replace a system disk of ${name}` : `Replace a disk of storage pool ${pool}`}
      description="The mirror is copied to the new disk while VMs keep running. A disk that still works stays in the mirror until the copy is complete."
      verb="Erase and replace"
      icon={Replace}
      rule="admin"
      isDanger
      disabledReason={
        isDiverged(values.disk) && !values.discardChanges
          ? 'Confirm that the newer data is not needed.'
          : findConfirmationProblem(selected, values.typed)
      }
      mutation={replace}
      errorTitle="Failed to replace the disk"
      onSubmit={(input) => replace.mutate(input)}
      onClose={onClose}
    >
      {needsOld && <FormSelect control={control} name="old" label="Disk to replace" options={oldOptions} />}
      <FormSelect control={control} name="disk" label="New disk" options={available.map(toOption)} />
      <EraseWarning disks={selected} />
      {isDiverged(values.disk) && (
        <FormCheckbox control={control} name="discardChanges">
          This disk has run without the other system disk, and may have newer data. Discard that data.
        </FormCheckbox>
      )}
      <FormText control={control} {...CONFIRMATION_FIELD} label="Type the ID of the new disk to confirm" />
    </FormDialog>
  );
};

const DeletePoolDialog = ({ name, mount: { pool, source, disks }, onClose }: MountRequest & Closable) => {
  const [eraseFiles, setEraseFiles] = useState(false);
  const { checkDeletePool } = useApi().hostDisks;
  const input = { name, pool, uuid: source, eraseFiles };
  const { disabledReason, rejection } = useRejection({ name: pool, input }, () => checkDeletePool.query(input));
  return (
    <ConfirmDialog
      title={`Delete storage pool ${pool} from ${name}?`}
      name={pool}
      verb="Delete and erase"
      disabledReason={disabledReason}
      icon={Trash2}
      rule="admin"
      request={(api) => api.hostDisks.deletePool.mutate}
      input={input}
      refresh={(trpc) => [trpc.hostDisks.list.queryFilter(), trpc.pools.list.queryFilter()]}
      errorTitle="Failed to delete the storage pool"
      onClose={onClose}
    >
      {rejection ?? (
        <p>The host leaves the pool, and these disks are erased: {disks.join(', ') || 'none are present'}.</p>
      )}
      <Checkbox checked={eraseFiles} onChange={setEraseFiles}>
        Also erase files that belong to no VM
      </Checkbox>
    </ConfirmDialog>
  );
};

const MountNfsDialog = ({ onNfsResult, onClose }: NfsProps) => {
  const api = useApi();
  const { form, control } = useApiForm({
    schema: MountNfsInputSchema,
    defaultValues: { pool: '', source: '' },
    toInput: ({ pool, source }) => ({ pool, source: source.trim() }),
  });
  const mount = useDiskMutation(
    (input: MountNfsInput, key) => api.hostDisks.mountNfs.mutate(input, key),
    (output) => {
      onNfsResult({ ...output, action: 'mount' });
      onClose();
    },
  );
  return (
    <FormDialog
      form={form}
      title="Mount an NFS export on all hosts"
      description="Quorate mounts the export, tests it, and creates a shared storage pool. Hosts that join later get the pool too."
      verb="Mount and create"
      icon={Network}
      rule="admin"
      mutation={mount}
      errorTitle="Failed to mount the export"
      onSubmit={(input) => mount.mutate(input)}
      onClose={onClose}
    >
      <NameField control={control} name="pool" />
      <FormText control={control} name="source" label="Export" mono required placeholder="nas:/srv/vms" />
      <DocumentLink to="guides/nfs-and-ceph#nfs-storage">How to export a directory</DocumentLink>
    </FormDialog>
  );
};

const UnmountNfsDialog = ({ mount: { pool, source, isRegistered }, onNfsResult, onClose }: MountRequest & NfsProps) => {
  const { disabledReason, rejection } = useDeleteCheck(isRegistered ? 'pools' : null, pool);
  return (
    <ConfirmDialog
      title={`Unmount storage pool ${pool} on all hosts?`}
      name={pool}
      verb="Delete and unmount"
      disabledReason={disabledReason}
      icon={Unplug}
      rule="admin"
      request={(api) => api.hostDisks.unmountNfs.mutate}
      input={{ pool }}
      refresh={(trpc) => [trpc.hostDisks.list.queryFilter(), trpc.pools.list.queryFilter()]}
      errorTitle="Failed to unmount the export"
      onDone={(output) => {
        onNfsResult({ ...output, action: 'unmount' });
        onClose();
      }}
      onClose={onClose}
    >
      {rejection ?? <p>The storage pool will be deleted from the cluster. The files in {source} are kept.</p>}
    </ConfirmDialog>
  );
};
