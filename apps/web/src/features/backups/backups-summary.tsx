'use client';

import { useQuery } from '@tanstack/react-query';
import { useNow } from '../../components/clock';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import {
  type BackupMetric,
  getNewestVerifiedMetric,
  getNextRunMetric,
  getOffHostMetric,
  getRestoreTimeMetric,
} from './backup-metrics';
import { backupStatusQuery } from './backup-queries';
import { MetricValue } from './backup-tiles';
import { BrowseLatestLink } from './browse-latest-link';

/** A compact summary of the four metrics of cluster backups for the overview page. */
export const BackupsSummary = ({ replicaCount }: { readonly replicaCount: number }) => {
  const nowMs = useNow();
  const status = useQuery(backupStatusQuery(useTRPC())).data?.status ?? null;
  return (
    <section
      aria-label="Cluster backup summary"
      className="flex flex-col rounded-xl border border-line bg-surface shadow-panel sm:flex-row sm:items-stretch"
    >
      <div className="flex items-center justify-between gap-4 px-4 py-2 sm:w-40 sm:shrink-0 sm:flex-col sm:items-start sm:justify-center sm:gap-0">
        <h2 className="text-sm font-semibold max-sm:grow">Cluster backups</h2>
        <PageLink
          href="/backups"
          className="py-1 text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink"
        >
          View all
        </PageLink>
        <BrowseLatestLink />
      </div>
      <dl className="grid grow grid-cols-2 gap-px overflow-hidden rounded-b-xl border-t border-line bg-line sm:grid-cols-4 sm:rounded-none sm:rounded-r-xl sm:border-t-0 sm:border-l">
        <MetricItem name="Latest verified" metric={status && getNewestVerifiedMetric(status)} />
        <MetricItem name="Latest off-host copy" metric={status && getOffHostMetric(status, { replicaCount })} />
        <MetricItem name="Restore time" metric={status && getRestoreTimeMetric(status)} />
        <MetricItem name="Next backup" metric={status && getNextRunMetric(status, nowMs)} />
      </dl>
    </section>
  );
};

const MetricItem = ({ name, metric }: { readonly name: string; readonly metric: BackupMetric | null }) => (
  <div className="flex min-w-0 flex-col justify-between gap-1 bg-surface px-4 py-3">
    <dt className="text-xs text-faint">{name}</dt>
    <dd title={metric?.note}>
      <MetricValue tone={metric?.tone}>{metric?.value ?? '–'}</MetricValue>
    </dd>
  </div>
);
