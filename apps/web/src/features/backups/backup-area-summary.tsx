'use client';

import { useQuery } from '@tanstack/react-query';
import type { ReactNode } from 'react';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { useSafety } from '../../lib/compute-queries';
import { formatCount, formatPlural } from '../../lib/format';
import { getNewestVerifiedMetric } from './backup-metrics';
import { backupStatusQuery } from './backup-queries';
import { MetricValue } from './backup-tiles';

/** Shows side by side how well the VMs and the cluster state are backed up. Each half links to its details. */
export const BackupAreaSummary = () => {
  const vms = useSafety().report?.vms;
  const query = useQuery(backupStatusQuery(useTRPC()));
  const status = query.isError ? undefined : query.data?.status;
  const newest = status ? getNewestVerifiedMetric(status) : null;
  return (
    <section aria-label="Backup summary" className="grid gap-3 sm:grid-cols-2">
      <Tile href="/vm-backups?tab=coverage" name="VMs with a recent verified backup">
        {vms === undefined || vms.total === 0 ? (
          <MetricValue tone={undefined}>{vms === undefined ? 'unknown' : 'No VMs'}</MetricValue>
        ) : (
          <MetricValue tone={vms.withoutBackup === 0 ? 'ok' : 'warning'}>
            {formatCount(vms.total - vms.withoutBackup)} of {formatPlural(vms.total, 'VM')}
          </MetricValue>
        )}
      </Tile>
      <Tile href="/backups" name="Latest verified backup of the cluster state">
        <MetricValue tone={newest?.tone}>{newest?.value ?? 'unknown'}</MetricValue>
      </Tile>
    </section>
  );
};

type TileProps = { readonly href: string; readonly name: string; readonly children: ReactNode };

const Tile = ({ href, name, children }: TileProps) => (
  <PageLink
    href={href}
    className="flex flex-col gap-1 rounded-xl border border-line bg-surface px-4 py-3 shadow-panel hover:bg-raised"
  >
    <span className="text-xs text-soft">{name}</span>
    {children}
  </PageLink>
);
