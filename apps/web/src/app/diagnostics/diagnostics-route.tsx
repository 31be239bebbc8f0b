'use client';

import { useSearchParams } from 'next/navigation';
import { Suspense } from 'react';
import { ReplicaHostsPanel } from '../../features/diagnostics/hosts-panel';
import { LogPanel } from '../../features/diagnostics/log-panel';
import { createLazyComponent, usePreload } from '../../lib/lazy-component';
import { Skeleton } from '../../ui/skeleton';
import { AppFrame } from '../app-frame';

const trends = createLazyComponent(async () => (await import('../../features/metrics/trends-panel')).TrendsPanel);
const database = createLazyComponent(
  async () => (await import('../../features/diagnostics/database-panel')).DatabasePanel,
);

/** The Diagnostics page, with the host stats, logs and metrics history of each replica. */
export const DiagnosticsRoute = () => <AppFrame title="Diagnostics">{() => <DiagnosticsPage />}</AppFrame>;

const DiagnosticsPage = () => {
  const tab = useSearchParams().get('tab');
  const isTrends = tab === 'trends';
  const isDatabase = tab === 'database';
  usePreload(trends);
  usePreload(database);
  if (isTrends || isDatabase)
    return (
      <Suspense fallback={<Skeleton className="h-64" />}>
        {isTrends ? <trends.Component /> : <database.Component />}
      </Suspense>
    );
  return (
    <>
      <ReplicaHostsPanel />
      <LogPanel />
    </>
  );
};
