'use client';

// The dialogs of the Hosts page, which add and delete a node.

import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import type { Node } from '@quorate/core/api/nodes';
import { findBackupsOnlyOnNode } from '@quorate/core/api/vm-backups';
import { REUSED_NAME_NOTICE, REVOKE_EXPORT_NOTICE } from '@quorate/core/text/pool-access';
import { KeyRound, ShieldCheck, ShieldOff, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { useForm } from 'react-hook-form';
import { Code, ENABLE_NODE_COMMAND } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FormDialog } from '../../components/form/form-dialog';
import { RelativeTime } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useDeletedVmBackups, useNodes, usePools, useVmBackups } from '../../lib/compute-queries';
import { formatList, formatPlural } from '../../lib/format';
import { getFullName } from '../../lib/resources';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';

/** Creates a join token for a node, shows the join command, and reports when a new node has joined. */
export const AddNodeDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const api = useApi();
  const create = useComputeMutation({
    run: (_input: undefined, idempotency) => api.joinTokens.create.mutate({ kind: 'node' }, idempotency),
    gcTime: 0,
  });
  // The dialog has no fields, so there is nothing to validate.
  const form = useForm();
  if (create.data) return <JoinCommandDialog issued={create.data} onClose={onClose} />;
  return (
    <FormDialog
      form={form}
      title="Add node"
      verb="Create join command"
      icon={KeyRound}
      rule="admission"
      mutation={create}
      errorTitle="Failed to create the join token"
      onSubmit={() => create.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        Run one command on a Linux host to add it as a node. A node runs VMs, but does not store cluster data or vote.
        The node must be able to reach port 8443 on the replicas.
      </p>
      <p className="text-soft">
        To run VMs on a replica, run <Code>{ENABLE_NODE_COMMAND}</Code> on its host instead.
      </p>
      <p className="text-soft">{REUSED_NAME_NOTICE}</p>
    </FormDialog>
  );
};

const JoinCommandDialog = ({
  issued,
  onClose,
}: {
  readonly issued: CreateJoinTokenOutput;
  readonly onClose: () => void;
}) => {
  const names = useNodes().data?.items.map(getFullName) ?? [];
  const [initialNames] = useState(names);
  const joinedNames = names.filter((name) => !initialNames.includes(name));
  return (
    <Dialog open sticky title="Add node" onClose={onClose} footer={<Button onClick={onClose}>Done</Button>}>
      <CopyBlock label="Invitation" hint="for the installer or the setup page" text={issued.invitation} />
      <CopyBlock label="Join command" hint="if Quorate is already installed" text={issued.joinCommand} />
      {issued.installCommand !== null && (
        <CopyBlock
          label="Or install Quorate and join"
          hint="downloads Quorate from this replica"
          text={issued.installCommand}
        />
      )}
      <CopyBlock label="Then install QEMU" hint="on the new host, if QEMU is missing" text={ENABLE_NODE_COMMAND} />
      <p className="text-xs text-soft">
        The join token is shown only once and is valid for one node. It expires{' '}
        <RelativeTime at={issued.token.expiresAt} isDeadline />.
      </p>
      <Notice
        tone={joinedNames.length > 0 ? 'ok' : 'neutral'}
        role="status"
        title={
          joinedNames.length > 0 ? `${formatList(joinedNames)} joined the cluster` : 'Waiting for the node to join'
        }
      />
    </Dialog>
  );
};

type Props = { readonly node: Node; readonly onClose: () => void };

/**
 * Confirms deleting a node. If the node still has VMs or the only copy of a VM backup, the dialog shows a warning and
 * forces the deletion.
 */
export const DeleteNodeDialog = ({ node, onClose }: Props) => {
  const { name } = node.metadata;
  const { used, isReplica } = node.status;
  const pools = usePools();
  const backupsQuery = useVmBackups();
  const deletedQuery = useDeletedVmBackups();
  const sharedPools = (pools.data?.items ?? []).filter(({ spec }) => spec.shared).map(getFullName);
  const backups = [backupsQuery, deletedQuery].flatMap(({ data }) =>
    data ? findBackupsOnlyOnNode(name, data, sharedPools) : [],
  );
  const force = used.vms > 0 || backups.length > 0;
  return (
    <ConfirmDialog
      title={`Delete node ${name}?`}
      name={name}
      verb={used.vms > 0 ? `Delete node and unregister ${formatPlural(used.vms, 'VM')}` : 'Delete node'}
      icon={Trash2}
      rule="admin"
      request={(api) => api.nodes.delete.mutate}
      input={{ name, force, confirm: name }}
      refresh="compute"
      errorTitle="Failed to delete the node"
      onClose={onClose}
    >
      <p>
        {isReplica
          ? "Before you delete this node, set node.enabled to false in the replica's configuration and restart the replica. The replica remains part of the cluster."
          : "The node's certificate will be revoked. To rejoin, the node needs a new join token."}{' '}
        No data is deleted from the node's disks.
      </p>
      <p>{REVOKE_EXPORT_NOTICE}</p>
      {used.vms > 0 && (
        <Notice tone="warning" title={`The node still has ${formatPlural(used.vms, 'VM')}`}>
          <p>
            The VMs on this node will be unregistered from the cluster. HA VMs are powered off, and other VMs keep
            running. To keep the VMs in the cluster, drain the node first.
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

/** Confirms trusting a node with the backup repositories, or revoking that trust. */
export const TrustNodeDialog = ({ node, onClose }: Props) => {
  const { name } = node.metadata;
  const trusted = !node.status.isTrusted;
  return (
    <ConfirmDialog
      title={trusted ? `Trust node ${name} with backups?` : `Revoke trust in node ${name}?`}
      verb={trusted ? 'Trust node' : 'Revoke trust'}
      icon={trusted ? ShieldCheck : ShieldOff}
      variant={trusted ? 'danger' : 'primary'}
      rule="admin"
      request={(api) => api.nodes.setTrust.mutate}
      input={{ name, trusted }}
      refresh="compute"
      errorTitle="Failed to update the node"
      onClose={onClose}
    >
      <p>
        {trusted
          ? "The node can store VM backups, and will prune, check and serve backup repositories instead of the replicas. It gets the object store's key and the repository passwords, so root on the node can read or delete all backups."
          : "New VM backups to the node's storage pools will fail, including its shared pools. Root on the node can still delete the backups that are already there, until you copy them to another destination or revoke the node's access on the file server. The node gets no further keys, but may have kept the earlier ones. If it may be compromised, replace the object store's access key and change the repository passwords."}
      </p>
    </ConfirmDialog>
  );
};
