// The dialog that creates and edits a storage pool.

import { type Pool, poolKind } from '@quorate/core/api/pools';
import { POOL_TYPES, type PoolType } from '@quorate/core/storage/pool-types';
import { HardDrive } from 'lucide-react';
import type * as z from 'zod';
import { FormCheckbox, FormCheckboxList, FormSelect, FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useNodes, usePools } from '../../lib/compute-queries';
import { formatList } from '../../lib/format';
import { getFullName, toPatchInput, toUpdateInput } from '../../lib/resources';
import { Notice } from '../../ui/notice';

type PoolInput = z.input<typeof poolKind.createSchema | typeof poolKind.updateSchema>;

const TYPE_OPTIONS = Object.entries(POOL_TYPES).map(([value, { label }]) => ({ value, label }));
const DESCRIPTIONS: Record<PoolType, string> = {
  dir: 'Quorate checks that each host can write to the directory. For a shared pool, Quorate also checks that all hosts see the same files and that file locking works between them.',
  rbd: 'Quorate checks that each host can write to the Ceph pool and can blocklist a client, which high availability (HA) requires.',
};

const toCephInput = ({ monitors, user, secret }: Record<'monitors' | 'user' | 'secret', string>) => ({
  monitors: monitors.split(/[\s,]+/).filter(Boolean),
  user: user.trim().replace(/^client\./, ''),
  secret: secret.trim(),
});

const usePoolForm = (pool: Pool | null, aliveNodes: string[]) =>
  useApiForm({
    schema: pool ? poolKind.updateSchema : poolKind.createSchema,
    // For a new pool, `nodes` is null until the user changes the selection, because the nodes may still be loading.
    defaultValues: {
      name: pool?.metadata.fullName ?? '',
      type: pool?.spec.type ?? 'dir',
      ceph: { monitors: pool?.spec.ceph?.monitors.join(', ') ?? '', user: pool?.spec.ceph?.user ?? '', secret: '' },
      path: '',
      shared: false,
      nodes: pool?.spec.nodes ?? null,
    },
    toInput: ({ name, ...draft }): PoolInput => {
      const ceph = draft.type === 'rbd' ? toCephInput(draft.ceph) : undefined;
      const nodes = draft.nodes ?? aliveNodes;
      // An update without a key keeps the current key.
      if (pool)
        return toUpdateInput(pool, { spec: { nodes, ceph: ceph && { ...ceph, secret: ceph.secret || undefined } } });
      const path = draft.path.trim().replace(/(?<=.)\/+$/, '');
      return { metadata: { name }, spec: { ...draft, ceph, nodes, path } };
    },
  });

type FieldsProps = Pick<ReturnType<typeof usePoolForm>, 'control'>;

const DirectoryFields = ({ control }: FieldsProps) => (
  <>
    <FormText
      control={control}
      name="path"
      label="Directory"
      mono
      required
      placeholder="/srv/vms"
      hint="The directory must exist on each selected host and be writable by Quorate."
    />
    <FormCheckbox control={control} name="shared">
      Shared storage, such as NFS or CephFS
      <span className="block text-xs text-soft">
        VMs on shared storage can migrate without copying their disks, and can use high availability (HA).
      </span>
    </FormCheckbox>
  </>
);

const CephFields = ({ control, isNew }: FieldsProps & { readonly isNew: boolean }) => (
  <>
    {isNew && (
      <FormText
        control={control}
        name="path"
        label="Ceph pool"
        mono
        required
        placeholder="vms"
        hint="An existing pool, or POOL/NAMESPACE."
      />
    )}
    <FormText
      control={control}
      name="ceph.monitors"
      label="Monitors"
      mono
      required
      placeholder="10.0.0.5, 10.0.0.6, 10.0.0.7"
    />
    <FormText control={control} name="ceph.user" label="Ceph user" mono required placeholder="quorate" />
    <FormText
      control={control}
      name="ceph.secret"
      label="Key"
      type="password"
      autoComplete="new-password"
      required={isNew}
      hint={
        isNew
          ? 'The output of "ceph auth get-key". The key is stored encrypted.'
          : 'Leave this field empty to keep the current key.'
      }
    />
  </>
);

/** Creates a storage pool if `pool` is null. Otherwise, changes the pool's nodes and Ceph settings. */
export const PoolDialog = ({ pool, onClose }: { readonly pool: Pool | null; readonly onClose: () => void }) => {
  const api = useApi();
  const allNodes = useNodes().data?.items ?? [];
  const aliveNodes = allNodes.filter(({ status }) => status.isAlive).map(getFullName);
  const { form, control, values, toEdit } = usePoolForm(pool, aliveNodes);
  const nodes = values.nodes ?? aliveNodes;
  const nodeOptions = [...new Set([...allNodes.map(getFullName), ...nodes])].map((name) => ({
    value: name,
    label: name,
  }));
  const isSharedDirectory = values.type === 'dir' && (pool?.spec.shared ?? values.shared);
  const untrustedNodes = allNodes
    .filter(({ status }) => !status.isReplica && !status.isTrusted)
    .map(getFullName)
    .filter((name) => nodes.includes(name));
  const latest = usePools().data?.items;
  const save = useComputeMutation({
    run: (input: PoolInput, idempotency) =>
      'name' in input ? api.pools.update.mutate(input, idempotency) : api.pools.create.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={
        pool
          ? `${pool.spec.ceph ? 'Edit' : 'Select hosts for'} storage pool ${pool.metadata.fullName}`
          : 'Create storage pool'
      }
      description={DESCRIPTIONS[values.type]}
      verb={pool ? 'Check and save' : 'Check and create'}
      icon={HardDrive}
      rule="admin"
      disabledReason={nodes.length === 0 ? 'Select at least one host.' : null}
      mutation={save}
      errorTitle={pool ? 'Failed to update the storage pool' : 'Failed to create the storage pool'}
      onSubmit={(input) => save.mutate(pool ? toPatchInput({ opened: pool, latest }, toEdit(input)) : input)}
      onClose={onClose}
    >
      {pool === null && (
        <>
          <NameField control={control} name="name" />
          <FormSelect control={control} name="type" label="Type" options={TYPE_OPTIONS} />
          {values.type === 'dir' && <DirectoryFields control={control} />}
        </>
      )}
      {values.type === 'rbd' && <CephFields control={control} isNew={pool === null} />}
      <fieldset className="flex flex-col gap-2">
        <legend className="mb-1 text-sm font-medium">Hosts</legend>
        <FormCheckboxList control={control} name="nodes" options={nodeOptions} fallback={aliveNodes} />
      </fieldset>
      {isSharedDirectory && untrustedNodes.length > 0 && (
        <Notice tone="warning" title="This pool cannot store VM backups">
          <p>
            Root could delete backups on these hosts, which are not trusted: {formatList(untrustedNodes)}. If the pool
            already holds backups, you can add such a host only after you select “Allow backup access” for it on the
            Hosts page.
          </p>
        </Notice>
      )}
    </FormDialog>
  );
};
