'use client';

import { Plus } from 'lucide-react';
import { Suspense } from 'react';
import { QuorumStrip } from '../../components/quorum-strip';
import { lazyRejoinsPanel } from '../../features/replicas/lazy-rejoins-panel';
import { ReplicasPanel } from '../../features/replicas/replicas-panel';
import { SingleReplicaNotice } from '../../features/replicas/single-replica-notice';
import { navigate } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { AppFrame } from '../app-frame';

/** The Replicas page, with the etcd members, their actions and rejoin requests. */
export const ReplicasRoute = () => (
  <AppFrame
    title="Replicas"
    actions={(page) => (
      <Button
        variant="primary"
        icon={Plus}
        disabledReason={page.disabledReasonFor('admission')}
        onClick={() => navigate('/join')}
      >
        Add replica
      </Button>
    )}
  >
    {({ status, disabledReasonFor }) => (
      <>
        <QuorumStrip quorum={status.quorum} />
        {status.members.length === 1 && <SingleReplicaNotice />}
        <ReplicasPanel status={status} disabledReason={disabledReasonFor('operator')} />
        <Suspense>
          <lazyRejoinsPanel.Component disabledReason={disabledReasonFor('operator')} />
        </Suspense>
      </>
    )}
  </AppFrame>
);
