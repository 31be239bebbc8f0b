'use client';

import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import type { Node } from '@quorate/core/api/nodes';
import { backupsOnlyOn } from '@quorate/core/api/vm-backups';
import { KeyRound, Trash2, Wrench } from 'lucide-react';
import { useState } from 'react';
import { Code, ENABLE_NODE, FormDialog } from '../../components/compute-parts';
import { ConfirmDialog } from '../../components/confirm-dialog';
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
  const create = useComputeChange({ run: (_input: undefined, once) => api.joinTokens.create.mutate({ kind: 'node' }, once), gcTime: 0 });
  if (create.data) return <HostCommand issued={create.data} onClose={onClose} />;
  return (
    <FormDialog
      title="Add a host"
      verb="Make the command"
      icon={KeyRound}
      rule="admission"
      change={create}
      what="No token was made"
      onSubmit={() => create.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        One command makes a Linux computer a host. It runs machines, holds none of the data of the cluster, and has no vote. It must reach port 8443 of the
        replicas.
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
    <Dialog open sticky title="Add a host" onClose={onClose} footer={<Button onClick={onClose}>Done</Button>}>
      <CopyBlock label="Join" hint="where Quorate is installed" text={issued.joinCommand} />
      {issued.installCommand !== null && <CopyBlock label="Or install Quorate and join" hint="from this replica" text={issued.installCommand} />}
      <CopyBlock label="Then install QEMU" hint="on the new host, if QEMU is missing" text={ENABLE_NODE} />
      <p className="text-xs text-soft">
        Shown once. It lets one host in, and ends <RelativeTime at={issued.token.expiresAt} />.
      </p>
      <Notice tone={come.length > 0 ? 'ok' : 'neutral'} role="status" title={come.length > 0 ? `${formatList(come)} has joined` : 'Waiting for the host'} />
    </Dialog>
  );
};

type Props = { readonly node: Node; readonly onClose: () => void };

export const DrainHostDialog = ({ node: { name, used }, onClose }: Props) => {
  const api = useApi();
  const drain = useComputeChange({ run: (_input: undefined, once) => api.nodes.drain.mutate({ name }, once), onSuccess: onClose });
  return (
    <ConfirmDialog
      title={`Drain ${name}?`}
      name={null}
      verb="Drain host"
      icon={Wrench}
      look="primary"
      refusal={useFrame().refusalFor('operator')}
      busy={drain.isPending}
      failure={drain.failure}
      what="The host was not drained"
      onConfirm={() => drain.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        It is put under maintenance, and given no machine until you resume it.
        {used.vms > 0 && ` It has ${formatPlural(used.vms, 'machine')}: each moves to another host, or is shut down where it cannot.`}
      </p>
    </ConfirmDialog>
  );
};

export const RemoveHostDialog = ({ node: { name, used, isReplica }, onClose }: Props) => {
  const api = useApi();
  const [pools, kept] = [usePools(), useVmBackups()];
  const shared = (pools.data?.pools ?? []).flatMap((pool) => (pool.isShared ? [pool.name] : []));
  const backups = kept.data ? backupsOnlyOn(name, kept.data, shared) : [];
  const force = used.vms > 0 || backups.length > 0;
  const remove = useComputeChange({ run: (_input: undefined, once) => api.nodes.remove.mutate({ name, force, confirm: name }, once), onSuccess: onClose });
  return (
    <ConfirmDialog
      title={`Remove ${name}?`}
      name={name}
      verb={used.vms > 0 ? `Remove it, and forget ${formatPlural(used.vms, 'machine')}` : 'Remove host'}
      icon={Trash2}
      refusal={useFrame().refusalFor('admin')}
      busy={remove.isPending}
      failure={remove.failure}
      what="The host was not removed"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        {isReplica
          ? 'Turn node.enabled off in its configuration first, and restart it. It stays a replica of the cluster.'
          : 'Its certificate ends: to come back, it needs a new token.'}{' '}
        Nothing on its disks is deleted.
      </p>
      {used.vms > 0 && (
        <Notice tone="warning" title={`It still has ${formatPlural(used.vms, 'machine')}`}>
          <p>The cluster forgets them, and stops none. To keep them, drain the host first.</p>
        </Notice>
      )}
      {backups.length > 0 && (
        <Notice tone="warning" title={`It alone has ${formatPlural(backups.length, 'backup')}`}>
          <p>Of {formatList([...new Set(backups.map(({ vm }) => vm))])}. What lies there cannot be restored until it is a host again.</p>
        </Notice>
      )}
    </ConfirmDialog>
  );
};
