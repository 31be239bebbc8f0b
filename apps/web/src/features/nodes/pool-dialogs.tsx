'use client';

// The dialogs of the Storage page, which create, edit and delete a storage pool.

import type { Pool } from '@quorate/core/api/pools';
import { CreatePoolInputSchema, EditPoolInputSchema } from '@quorate/core/api/pools';
import { HardDrive, Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormCheckbox, FormCheckboxList, FormText } from '../../components/form/fields';
import { FormDialog, NameField } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useNodes } from '../../lib/compute-queries';

/** Creates a storage pool if `pool` is null. Otherwise, changes which nodes have the pool. */
export const PoolDialog = ({ pool, onClose }: { readonly pool: Pool | null; readonly onClose: () => void }) => {
  const api = useApi();
  const allNodes = useNodes().data?.nodes ?? [];
  const aliveNodes = allNodes.filter(({ isAlive }) => isAlive).map(({ name }) => name);
  const { form, control, values } = useApiForm({
    schema: pool ? EditPoolInputSchema : CreatePoolInputSchema,
    // For a new pool, `nodes` is null until the user changes the selection, because the nodes may still be loading.
    defaultValues: {
      name: pool?.name ?? '',
      path: '',
      shared: false,
      nodes: pool?.nodes.map(({ node }) => node) ?? null,
    },
    toInput: (draft) => ({
      ...draft,
      path: draft.path.trim().replace(/(?<=.)\/+$/, ''),
      nodes: draft.nodes ?? aliveNodes,
    }),
  });
  const nodes = values.nodes ?? aliveNodes;
  const nodeOptions = [...new Set([...allNodes.map(({ name }) => name), ...nodes])].map((name) => ({
    value: name,
    label: name,
  }));
  const save = useComputeMutation({
    run: async (input: typeof values & { nodes: string[] }, idempotency): Promise<unknown> =>
      pool
        ? api.pools.edit.mutate({ name: pool.name, nodes: input.nodes }, idempotency)
        : api.pools.create.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={pool ? `Select nodes for storage pool ${pool.name}` : 'Create storage pool'}
      description="Quorate checks that each node can write to the directory. For a shared pool, Quorate also checks that all nodes see the same files and that file locking works between them."
      verb={pool ? 'Check and save' : 'Check and create'}
      icon={HardDrive}
      rule="admin"
      incompleteReason={nodes.length === 0 ? 'Select at least one node.' : null}
      mutation={save}
      errorTitle={pool ? 'Failed to update the storage pool' : 'Failed to create the storage pool'}
      onSubmit={(input) => save.mutate(input)}
      onClose={onClose}
    >
      {pool === null && (
        <>
          <NameField control={control} name="name" />
          <FormText
            control={control}
            name="path"
            label="Directory"
            mono
            required
            placeholder="/srv/vms"
            hint="The directory must exist on each selected node and be writable by Quorate."
          />
          <FormCheckbox control={control} name="shared">
            Shared storage, such as NFS or CephFS
            <span className="block text-xs text-soft">
              VMs on shared storage can migrate without copying their disks, and can use high availability (HA).
            </span>
          </FormCheckbox>
        </>
      )}
      <fieldset className="flex flex-col gap-2">
        <legend className="mb-1 text-sm font-medium">Nodes</legend>
        <FormCheckboxList control={control} name="nodes" options={nodeOptions} fallback={aliveNodes} />
      </fieldset>
    </FormDialog>
  );
};

/** Confirms deleting a storage pool. The pool's files stay on the nodes. */
export const DeletePoolDialog = ({ name, onClose }: { readonly name: string; readonly onClose: () => void }) => {
  const api = useApi();
  const remove = useComputeMutation({
    run: (_input: undefined, idempotency) => api.pools.delete.mutate({ name, confirm: name }, idempotency),
    onSuccess: onClose,
  });
  return (
    <ConfirmDialog
      title={`Delete storage pool ${name}?`}
      name={name}
      verb="Delete pool"
      icon={Trash2}
      disabledReason={usePageContext().disabledReasonFor('admin')}
      busy={remove.isPending}
      failure={remove.failure}
      errorTitle="Failed to delete the storage pool"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>The storage pool will be deleted from the cluster. Its directory and files stay on the nodes.</p>
    </ConfirmDialog>
  );
};
