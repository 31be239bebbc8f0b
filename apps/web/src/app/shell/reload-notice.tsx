'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { RotateCw, X } from 'lucide-react';
import { useState } from 'react';
import { formatList } from '../../lib/format';
import { Button } from '../../ui/button';
import { IconButton } from '../../ui/icon-button';
import { Notice } from '../../ui/notice';
import { newReplicas } from './new-replicas';
import { useFault } from './use-fault';

/**
 * The policy that came with the page names the replicas it may call. One that has joined since is not among them: until the page is loaded again it
 * cannot go on there.
 */
export const ReloadNotice = ({ status }: { readonly status: ClusterStatus }) => {
  const [atLoad] = useState(status.members);
  const [dismissed, setDismissed] = useState('');
  const fault = useFault();
  const names = newReplicas(atLoad, status.members);
  const text = formatList(names);
  if (fault !== null || names.length === 0 || text === dismissed) return null;
  return (
    <Notice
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
        Reload the page so that the dashboard can fail over to new replicas if {status.servedBy.name} fails. You stay
        signed in.
      </p>
    </Notice>
  );
};
