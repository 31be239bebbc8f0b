'use client';

import { Plus } from 'lucide-react';
import { Suspense } from 'react';
import { QuorumStrip } from '../../components/quorum-strip';
import { AloneNotice } from '../../features/members/alone-notice';
import { MembersPanel } from '../../features/members/members-panel';
import { rejoinsPanel } from '../../features/members/rejoins-part';
import { LagSparkline } from '../../features/metrics/lag-sparkline';
import { upgradePanel } from '../../features/upgrade/upgrade-part';
import { navigate } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { AppFrame } from '../app-frame';

/** Voters and learners with all figures and what can be done with them. */
export const ReplicasRoute = () => (
  <AppFrame
    title="Replicas"
    description="The control plane replicas, with their etcd roles and health."
    actions={(frame) => (
      <Button
        look="primary"
        icon={Plus}
        disabledReason={frame.refusalFor('admission')}
        onClick={() => navigate('/join')}
      >
        Add replica
      </Button>
    )}
  >
    {({ status, refusalFor }) => (
      <>
        <QuorumStrip quorum={status.quorum} />
        {status.members.length === 1 && <AloneNotice />}
        <MembersPanel
          status={status}
          refusal={refusalFor('operator')}
          historyOf={(member) => <LagSparkline memberId={member.id} />}
        />
        <Suspense>
          <rejoinsPanel.Part refusal={refusalFor('operator')} />
          <upgradePanel.Part refusal={refusalFor('admin')} />
        </Suspense>
      </>
    )}
  </AppFrame>
);
