import type { ClusterStatus } from '@quorate/core/api/cluster';
import { RotateCw, X } from 'lucide-react';
import { useState } from 'react';
import { StatusMessage } from '../../components/status-line';
import { formatList } from '../../lib/format';
import { Button } from '../../ui/button';
import { IconButton } from '../../ui/icon-button';
import { findNewReplicas } from './new-replicas';
import { useFault } from './use-fault';

/**
 * Suggests a reload after a replica has joined. The page's Content-Security-Policy lists the replicas that it may call,
 * so the page cannot fail over to a new replica until it is reloaded.
 */
export const ReloadNotice = ({ status }: { readonly status: ClusterStatus }) => {
  const members = status.replicas ?? status.members;
  const [initialMembers] = useState(members);
  const [dismissed, setDismissed] = useState('');
  const fault = useFault();
  const names = findNewReplicas(initialMembers, members);
  const text = formatList(names);
  if (fault !== null || names.length === 0 || text === dismissed) return null;
  return (
    <StatusMessage
      topic="cluster"
      tone="info"
      role="status"
      title={`${text} joined the cluster after you opened the dashboard`}
      actions={
        <>
          <Button size="small" icon={RotateCw} onClick={() => location.reload()}>
            Reload
          </Button>
          <IconButton icon={X} label="Dismiss" onClick={() => setDismissed(text)} />
        </>
      }
    >
      <p>
        Reload the page so that the dashboard can fail over to new hosts if {status.servedBy.name} fails. You stay
        signed in.
      </p>
    </StatusMessage>
  );
};
