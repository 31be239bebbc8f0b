import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { useQuery } from '@tanstack/react-query';
import { ArrowLeft } from 'lucide-react';
import { PageLink } from '../../components/page-link';
import { PageTabs } from '../../components/page-tabs';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatCount, formatList, formatTimestamp } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { CopyButton } from '../../ui/copy-button';
import { Notice } from '../../ui/notice';
import { type BrowseParams, browseHref } from './browse-params';
import { snapshotInfoQuery } from './browse-queries';

/**
 * The header of the backup browser: the backup's name and metadata, a warning if it is not verified, and the view tabs.
 */
export const SnapshotHeader = ({ params }: { readonly params: BrowseParams }) => {
  const info = useQuery(snapshotInfoQuery(useTRPC(), params.snapshot)).data?.snapshot ?? null;
  const zone = usePreference(timeZonePreference);
  const { snapshot } = params;
  return (
    <header className="flex flex-col gap-2">
      <PageLink
        href={pageLink('/backups', { name: snapshot })}
        className="inline-flex items-center gap-1.5 self-start rounded-sm text-soft underline decoration-field underline-offset-4 hover:text-ink"
      >
        <ArrowLeft aria-hidden className="size-4" />
        Back to backup details
      </PageLink>
      <div className="flex flex-wrap items-center gap-x-4 gap-y-1">
        <span className="inline-flex items-center gap-1 font-mono text-xs wrap-anywhere">
          {snapshot}
          <CopyButton text={snapshot} description="backup name" />
        </span>
        <span className="text-soft tabular-nums">{formatTimestamp(parseSnapshotTime(snapshot) ?? 0, zone)}</span>
        {info && <SnapshotSummary info={info} />}
      </div>
      {info && info.state !== 'verified' && <UnverifiedNotice info={info} />}
      <PageTabs
        label="Backup views"
        tabs={[
          {
            href: browseHref({ ...params, view: 'records', record: null }),
            label: 'Records',
            isCurrent: params.view === 'records',
          },
          {
            href: browseHref({ ...params, view: 'compare', record: null }),
            label: 'Compare',
            isCurrent: params.view === 'compare',
          },
        ]}
      />
    </header>
  );
};

const SnapshotSummary = ({ info }: { readonly info: Snapshot }) => (
  <span className="text-soft tabular-nums">
    {formatBytes(info.sizeBytes)}
    {info.revision !== null && `, revision ${formatCount(info.revision)}`}, on{' '}
    {formatList(info.copies.map(({ replica }) => replica))}
    {!info.isOfThisCluster && ', from another cluster, or older than the last restore or recovery'}
  </span>
);

const UnverifiedNotice = ({ info }: { readonly info: Snapshot }) => (
  <Notice
    tone={info.state === 'failed' ? 'critical' : 'neutral'}
    title={info.state === 'failed' ? 'This backup failed verification' : 'This backup is not verified yet'}
  >
    <p className="text-soft">
      {info.state === 'failed'
        ? 'The backup may fail to open, and its contents may be incomplete or corrupt.'
        : 'Quorate has not yet confirmed that the backup is complete.'}
    </p>
  </Notice>
);
