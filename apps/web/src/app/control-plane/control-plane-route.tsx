import { ChevronDown, ChevronRight } from 'lucide-react';
import { useEffect, useRef } from 'react';
import { LoadingBoundary } from '../../components/lazy-dialog';
import type { PageContext } from '../../components/page-context';
import { QuorumStrip } from '../../components/quorum-strip';
import { AddHostButton } from '../../features/add-host/add-host-button';
import { JoinsPanel } from '../../features/add-host/joins-panel';
import { TokensPanel } from '../../features/add-host/tokens-panel';
import { ClusterIdentityPanel } from '../../features/control-plane/cluster-identity-panel';
import { DatabasePanel } from '../../features/control-plane/database-panel';
import { RejoinsPanel } from '../../features/control-plane/rejoins-panel';
import { ReplicaHostsPanel } from '../../features/control-plane/replica-hosts-panel';
import { ReplicasPanel } from '../../features/control-plane/replicas-panel';
import { TopologyPanel } from '../../features/control-plane/topology-panel';
import { createLazyComponent, usePreload } from '../../lib/lazy-component';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { AppFrame } from '../app-frame';

const trends = createLazyComponent(async () => (await import('../../features/metrics/trends-panel')).TrendsPanel);

const SECTIONS = { diagnostics: 'Diagnostics', database: 'Database', history: 'Metrics history' } as const;

/** The only page that uses the terms of etcd: members, joins, join tokens, Raft links and the database. */
export const ControlPlaneRoute = () => (
  <AppFrame title="Control plane" actions={() => <AddHostButton />}>
    {(page) => <ControlPlane {...page} />}
  </AppFrame>
);

/** `?show=` opens one of the sections at the end, which send no requests until then. */
const ControlPlane = ({ status, disabledReasonFor }: PageContext) => {
  const [query, updateQuery] = useQueryParams();
  const shown = query.get('show');
  const disabledReason = disabledReasonFor('operator');
  const buttons = useRef<HTMLDivElement>(null);
  usePreload(trends);
  useEffect(() => {
    if (shown !== null) buttons.current?.scrollIntoView({ block: 'start' });
  }, [shown]);
  return (
    <>
      <QuorumStrip quorum={status.quorum} />
      <ReplicasPanel status={status} disabledReason={disabledReason} />
      <RejoinsPanel disabledReason={disabledReason} />
      <JoinsPanel joins={status.joins} />
      <TokensPanel disabledReason={disabledReason} />
      <div ref={buttons} className="flex scroll-mt-14 flex-wrap gap-2">
        {Object.entries(SECTIONS).map(([name, label]) => (
          <Button
            key={name}
            icon={name === shown ? ChevronDown : ChevronRight}
            aria-expanded={name === shown}
            onClick={() => updateQuery({ show: name === shown ? null : name })}
          >
            {label}
          </Button>
        ))}
      </div>
      {shown === 'diagnostics' && (
        <>
          <ReplicaHostsPanel />
          <TopologyPanel status={status} />
          <ClusterIdentityPanel status={status} />
        </>
      )}
      {shown === 'database' && <DatabasePanel />}
      {shown === 'history' && (
        <LoadingBoundary>
          <trends.Component />
        </LoadingBoundary>
      )}
    </>
  );
};
