'use client';

import { useSearchParams } from 'next/navigation';
import { Suspense } from 'react';
import { PageTabs } from '../../components/page-tabs';
import { ReplicaHostsPanel } from '../../features/diagnostics/hosts-panel';
import { LogPanel } from '../../features/diagnostics/log-panel';
import { createLazyComponent, usePreload } from '../../lib/lazy-component';
import { Skeleton } from '../../ui/skeleton';
import { AppFrame } from '../app-frame';

const trends = createLazyComponent(async () => (await import('../../features/metrics/trends-panel')).TrendsPanel);

/** The Diagnostics page, with the host stats, logs and metrics history of each replica. */
export const DiagnosticsRoute = () => (
  <AppFrame title="Diagnostics" description="View the resource usage, metrics history and logs of each replica.">
    {() => <DiagnosticsPage />}
  </AppFrame>
);

const DiagnosticsPage = () => {
  const isTrends = useSearchParams().get('tab') === 'trends';
  usePreload(trends);
  const tabs = [
    { href: '/diagnostics', label: 'Status and logs', isCurrent: !isTrends },
    { href: '/diagnostics?tab=trends', label: 'Metrics history', isCurrent: isTrends },
  ];
  return (
    <>
      <PageTabs label="Diagnostics" tabs={tabs} />
      {isTrends ? (
        <Suspense fallback={<Skeleton className="h-64" />}>
          <trends.Component />
        </Suspense>
      ) : (
        <>
          <ReplicaHostsPanel />
          <LogPanel />
        </>
      )}
    </>
  );
};
