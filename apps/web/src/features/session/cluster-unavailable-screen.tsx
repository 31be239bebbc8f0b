import type { ServingView } from '@quorate/client/quorate-client';
import { RotateCw } from 'lucide-react';
import { useSyncExternalStore } from 'react';
import { EndpointList } from '../../components/endpoint-list';
import { FailureDetails } from '../../components/failure-notice';
import type { ApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { GateScreen } from './gate-screen';

type ClusterUnavailableScreenProps = { readonly failure: ApiFailure; readonly serving: ServingView };

/**
 * Shown when the dashboard has loaded but no replica is responding or ready. Lists the endpoints that were tried while
 * the client keeps retrying.
 */
export const ClusterUnavailableScreen = ({ failure, serving }: ClusterUnavailableScreenProps) => {
  const { endpoints } = useSyncExternalStore(serving.subscribe, serving.state, serving.state);
  const isUnreachable = failure.code === 'DAEMON_UNREACHABLE';
  return (
    <GateScreen
      title={isUnreachable ? 'No host is responding' : 'The cluster is not ready'}
      description="The dashboard was loaded from your browser's cache. It reconnects automatically as soon as a host responds."
    >
      <div role="status" className="flex flex-col gap-4 rounded-xl border border-line bg-surface p-5 shadow-panel">
        {!isUnreachable && <p>{failure.message}</p>}
        <EndpointList endpoints={endpoints} />
        <p className="text-soft">{failure.hint}</p>
        {failure.requestId !== '' && <FailureDetails failure={failure} />}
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
