'use client';

import type { ServingView } from '@quorate/client/quorate-client';
import { RotateCw } from 'lucide-react';
import { useSyncExternalStore } from 'react';
import { EndpointList } from '../../components/endpoint-list';
import { FailureFacts } from '../../components/failure-notice';
import type { ApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { GateScreen } from './gate-screen';

type NoReplicaProps = { readonly failure: ApiFailure; readonly serving: ServingView };

/** The page is here, the cluster is not: what was tried, and that it goes on trying. */
export const NoReplica = ({ failure, serving }: NoReplicaProps) => {
  const { endpoints } = useSyncExternalStore(serving.subscribe, serving.state, serving.state);
  const isSilent = failure.code === 'DAEMON_UNREACHABLE';
  return (
    <GateScreen
      title={isSilent ? 'No replica is responding' : 'The cluster is not ready'}
      description="The dashboard was loaded from your browser's cache. It reconnects automatically as soon as a replica responds."
    >
      <div role="status" className="flex flex-col gap-4 rounded-xl border border-line bg-surface p-5 shadow-panel">
        {!isSilent && <p>{failure.message}</p>}
        <EndpointList endpoints={endpoints} />
        <p className="text-soft">{failure.hint}</p>
        {failure.requestId !== '' && <FailureFacts failure={failure} />}
        <div className="flex items-center gap-3">
          <Button icon={RotateCw} onClick={() => void serving.search()}>
            Retry now
          </Button>
          <span className="text-xs text-faint">Retrying every second.</span>
        </div>
      </div>
    </GateScreen>
  );
};
