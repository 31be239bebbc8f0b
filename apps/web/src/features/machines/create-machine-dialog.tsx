'use client';

import type { Image } from '@quorate/core/api/images';
import type { CloudInit } from '@quorate/core/api/vms';
import { Plus } from 'lucide-react';
import { useState } from 'react';
import { FormDialog, LINK, NameField } from '../../components/compute-parts';
import { PageLink } from '../../components/page-link';
import { useApi } from '../../lib/api-context';
import { useComputeChange, useNodes, usePools } from '../../lib/compute-queries';
import { Checkbox } from '../../ui/checkbox';
import { SelectField } from '../../ui/select-field';
import { TextArea } from '../../ui/text-area';
import { TextField } from '../../ui/text-field';
import { firstDraft, type MachineDraft, nicsLack, overcommitWords, sizesFor, takesUser, toCreateInput } from './machine-draft';
import { HaField, NicFields, PlaceFields, SizeFields } from './machine-fields';

/** What was just made, with what its user signs in with: nobody can tell that again. */
export type Made = { readonly name: string; readonly jobId: string; readonly hasIso: boolean; readonly signIn: CloudInit | undefined };

type CreateProps = {
  readonly images: readonly Image[];
  readonly taken: readonly string[];
  readonly onMade: (made: Made) => void;
  readonly onClose: () => void;
};

const labelOf = ({ name, format }: Image): string => {
  if (name === 'tiny') return 'tiny (minimal boot sector for testing)';
  if (name === 'tiny-linux') return 'tiny-linux (small Linux for testing)';
  return format === 'iso' ? `${name} (installer ISO)` : name;
};

/** Comes filled in. */
export const CreateMachineDialog = ({ images, taken, onMade, onClose }: CreateProps) => {
  const api = useApi();
  const ready = images.filter(({ phase }) => phase === 'ready');
  const [draft, setDraft] = useState(() => firstDraft(ready, taken));
  const set = (part: Partial<MachineDraft>): void => setDraft({ ...draft, ...part });
  const image = ready.find(({ name }) => name === draft.image);
  const nodes = useNodes().data?.nodes ?? [];
  const pools = usePools().data?.pools ?? [];
  const pool = pools.find(({ name, isShared }) => (draft.pool === '' ? isShared : name === draft.pool));
  const create = useComputeChange({
    run: (input: ReturnType<typeof toCreateInput>, once) => api.vms.create.mutate(input, once),
    onSuccess: ({ name, jobId }, { cloudInit, iso }) => onMade({ name, jobId, hasIso: iso !== undefined, signIn: cloudInit }),
    gcTime: 0,
  });
  return (
    <FormDialog
      title="Create VM"
      verb={draft.start ? 'Create and start' : 'Create'}
      icon={Plus}
      lack={nicsLack(draft.nics)}
      change={create}
      what="Failed to create the VM"
      onSubmit={() => create.mutate(toCreateInput(draft, image))}
      onClose={onClose}
    >
      <NameField value={draft.name} onValue={(name) => set({ name })} />
      <div className="flex flex-col gap-1">
        <SelectField
          label="Image"
          size="normal"
          options={[...ready.map((one) => ({ value: one.name, label: labelOf(one) })), { value: '', label: 'None (empty disk)' }]}
          value={draft.image}
          onValue={(chosen) => set(sizesFor(ready.find(({ name }) => name === chosen)))}
        />
        <p className="text-xs text-faint">
          To use Debian, Ubuntu or another operating system,{' '}
          <PageLink href="/images?new=1" className={LINK}>
            add its image
          </PageLink>{' '}
          first.
        </p>
      </div>
      <div className="grid grid-cols-3 items-end gap-3">
        <SizeFields draft={draft} set={set} />
        <TextField
          label="Disk (GiB)"
          type="number"
          min={0.001}
          step="any"
          placeholder="Image size"
          value={draft.diskGib}
          onValue={(diskGib) => set({ diskGib })}
        />
      </div>
      <p role="status" className="text-xs text-warning empty:hidden">
        {overcommitWords(draft, { nodes, pools }).join(' ')}
      </p>
      {takesUser(image) && <UserFields draft={draft} set={set} />}
      <details>
        <summary className="w-fit rounded-sm font-medium text-accent select-none">Node, storage, network, SSH keys and HA</summary>
        <div className="mt-3 flex flex-col gap-3">
          <PlaceFields draft={draft} set={set} anyPool={draft.ha ? 'Automatic (shared pool with the most free space)' : "Default (the node's local pool)"} />
          <NicFields draft={draft} set={set} />
          {takesUser(image) && (
            <TextArea label="SSH keys" rows={2} hint="Enter one public key per line." value={draft.sshKeys} onValue={(sshKeys) => set({ sshKeys })} />
          )}
          <HaField draft={draft} set={set} pool={pool} />
          <Checkbox checked={draft.start} onChange={(start) => set({ start })}>
            Start the VM after creating it
          </Checkbox>
        </div>
      </details>
    </FormDialog>
  );
};

const UserFields = ({ draft, set }: { readonly draft: MachineDraft; readonly set: (part: Partial<MachineDraft>) => void }) => (
  <div className="grid grid-cols-2 gap-3">
    <TextField
      label="User"
      mono
      pattern="[a-z_][a-z0-9_\-]{0,31}"
      autoComplete="off"
      autoCapitalize="none"
      hint="Created by cloud-init. Use up to 32 lowercase letters, digits, _ and -."
      value={draft.user}
      onValue={(user) => set({ user })}
    />
    <TextField
      label="Password"
      mono
      maxLength={128}
      autoComplete="off"
      autoCapitalize="none"
      spellCheck={false}
      hint="The password will be shown once more after the VM is created."
      value={draft.password}
      onValue={(password) => set({ password })}
    />
  </div>
);
