'use client';

import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import type { Node } from '@quorate/core/api/nodes';
import { backupsOnlyOn } from '@quorate/core/api/vm-backups';
import { KeyRound, Trash2, Wrench } from 'lucide-react';
import { useState } from 'react';
import { useForm } from 'react-hook-form';
import { Code, ENABLE_NODE } from '../../components/compute-parts';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormDialog } from '../../components/form/form-dialog';
import { useFrame } from '../../components/frame';
import { RelativeTime } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { useComputeChange, useNodes, usePools, useVmBackups } from '../../lib/compute-queries';
import { formatList, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';

/** Makes a token, shows the command that takes it, and tells when the host has come. */
export const AddHostDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const api = useApi();
  const create = useComputeChange({
    run: (_input: undefined, once) => api.joinTokens.create.mutate({ kind: 'node' }, once),
    gcTime: 0,
  });
  // The dialog has no fields, so there is nothing to validate.
  const form = useForm();
  if (create.data) return <HostCommand issued={create.data} onClose={onClose} />;
  return (
    <FormDialog
      form={form}
      title="Add node"
      verb="Create join command"
      icon={KeyRound}
      rule="admission"
      change={create}
      what="Failed to create the join token"
      onSubmit={() => create.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        Run one command on a Linux host to add it as a node. A node runs VMs, but does not store cluster data or vote.
        The node must be able to reach port 8443 on the replicas.
      </p>
      <p className="text-soft">
        To run VMs on a replica, run <Code>{ENABLE_NODE}</Code> on its host instead.
      </p>
    </FormDialog>
  );
};

const HostCommand = ({ issued, onClose }: { readonly issued: CreateJoinTokenOutput; readonly onClose: () => void }) => {
  const names = useNodes().data?.nodes.map(({ name }) => name) ?? [];
  const [before] = useState(names);
  const come = names.filter((name) => !before.includes(name));
  return (
    <Dialog open sticky title="Add node" onClose={onClose} footer={<Button onClick={onClose}>Done</Button>}>
      <CopyBlock label="Join command" hint="if Quorate is already installed" text={issued.joinCommand} />
      {issued.installCommand !== null && (
        <CopyBlock
          label="Or install Quorate and join"
          hint="downloads Quorate from this replica"
          text={issued.installCommand}
        />
      )}
      <CopyBlock label="Then install QEMU" hint="on the new host, if QEMU is missing" text={ENABLE_NODE} />
      <p className="text-xs text-soft">
        The join token is shown only once and is valid for one node. It expires{' '}
        <RelativeTime at={issued.token.expiresAt} />.
      </p>
      <Notice
        tone={come.length > 0 ? 'ok' : 'neutral'}
        role="status"
        title={come.length > 0 ? `${formatList(come)} joined the cluster` : 'Waiting for the node to join'}
      />
    </Dialog>
  );
};

type Props = { readonly node: Node; readonly onClose: () => void };

export const DrainHostDialog = ({ node: { name, used }, onClose }: Props) => {
  const api = useApi();
  const drain = useComputeChange({
    run: (_input: undefined, once) => api.nodes.drain.mutate({ name }, once),
    onSuccess: onClose,
  });
  return (
    <ConfirmDialog
      title={`Drain ${name}?`}
      name={null}
      verb="Drain node"
      icon={Wrench}
      look="primary"
      refusal={useFrame().refusalFor('operator')}
      busy={drain.isPending}
      failure={drain.failure}
      what="Failed to drain the node"
      onConfirm={() => drain.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        No new VMs are placed on the node until you uncordon it.
        {used.vms > 0 &&
          ` The node has ${formatPlural(used.vms, 'VM')}. Each VM will be migrated to another node, or shut down if it cannot be migrated.`}
      </p>
    </ConfirmDialog>
  );
};

export const RemoveHostDialog = ({ node: { name, used, isReplica }, onClose }: Props) => {
  const api = useApi();
  const pools = usePools();
  const kept = useVmBackups();
  const shared = (pools.data?.pools ?? []).flatMap((pool) => (pool.isShared ? [pool.name] : []));
  const backups = kept.data ? backupsOnlyOn(name, kept.data, shared) : [];
  const force = used.vms > 0 || backups.length > 0;
  const remove = useComputeChange({
    run: (_input: undefined, once) => api.nodes.remove.mutate({ name, force, confirm: name }, once),
    onSuccess: onClose,
  });
  return (
    <ConfirmDialog
      title={`Delete node ${name}?`}
      name={name}
      verb={used.vms > 0 ? `Delete node and unregister ${formatPlural(used.vms, 'VM')}` : 'Delete node'}
      icon={Trash2}
      refusal={useFrame().refusalFor('admin')}
      busy={remove.isPending}
      failure={remove.failure}
      what="Failed to delete the node"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        {isReplica
          ? "Before you delete this node, set node.enabled to false in the replica's configuration and restart the replica. The replica remains part of the cluster."
          : "The node's certificate will be revoked. To rejoin, the node needs a new join token."}{' '}
        No data is deleted from the node's disks.
      </p>
      {used.vms > 0 && (
        <Notice tone="warning" title={`The node still has ${formatPlural(used.vms, 'VM')}`}>
          <p>
            The VMs on this node will be unregistered from the cluster, but will not be stopped. To keep them in the
            cluster, drain the node first.
          </p>
        </Notice>
      )}
      {backups.length > 0 && (
        <Notice tone="warning" title={`The node stores the only copy of ${formatPlural(backups.length, 'VM backup')}`}>
          <p>
            Affected VMs: {formatList([...new Set(backups.map(({ vm }) => vm))])}. Backups on this node cannot be
            restored unless the node rejoins the cluster.
          </p>
        </Notice>
      )}
    </ConfirmDialog>
  );
};
