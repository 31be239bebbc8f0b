'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { useQuery } from '@tanstack/react-query';
import { ArrowLeft } from 'lucide-react';
import { PageLink } from '../../components/page-link';
import { PageTabs } from '../../components/page-tabs';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatCount, formatList, formatTimestamp } from '../../lib/format';
import { usePreference } from '../../lib/preference';
import { timeZonePreference } from '../../lib/time-zone';
import { CopyButton } from '../../ui/copy-button';
import { Notice } from '../../ui/notice';
import { type BrowseAddress, browseHref } from './browse-address';
import { aboutQuery } from './browse-queries';

/** Which snapshot this is, whether it can be relied on, and what can be looked at. */
export const SnapshotHead = ({ at }: { readonly at: BrowseAddress }) => {
  const about = useQuery(aboutQuery(useTRPC(), at.snapshot)).data?.snapshot ?? null;
  const zone = usePreference(timeZonePreference);
  const { snapshot } = at;
  return (
    <header className="flex flex-col gap-2">
      <PageLink
        href={`/backups?name=${snapshot}`}
        className="inline-flex items-center gap-1.5 self-start rounded-sm text-soft underline decoration-field underline-offset-4 hover:text-ink"
      >
        <ArrowLeft aria-hidden className="size-4" />
        Back to backup details
      </PageLink>
      <div className="flex flex-wrap items-center gap-x-4 gap-y-1">
        <span className="inline-flex items-center gap-1 font-mono text-xs wrap-anywhere">
          {snapshot}
          <CopyButton text={snapshot} what="backup name" />
        </span>
        <span className="text-soft tabular-nums">{formatTimestamp(snapshotTimeOf(snapshot) ?? 0, zone)}</span>
        {about && <Facts about={about} />}
      </div>
      {about && about.state !== 'verified' && <Doubt about={about} />}
      <PageTabs
        label="Backup views"
        tabs={[
          {
            href: browseHref({ ...at, view: 'records', record: null }),
            label: 'Records',
            isCurrent: at.view === 'records',
          },
          {
            href: browseHref({ ...at, view: 'compare', record: null }),
            label: 'Compare',
            isCurrent: at.view === 'compare',
          },
        ]}
      />
    </header>
  );
};

const Facts = ({ about }: { readonly about: Snapshot }) => (
  <span className="text-soft tabular-nums">
    {formatBytes(about.sizeBytes)}
    {about.revision !== null && `, revision ${formatCount(about.revision)}`}, on{' '}
    {formatList(about.copies.map(({ replica }) => replica))}
    {!about.isOfThisCluster && ', from another cluster or created before a restore'}
  </span>
);

const Doubt = ({ about }: { readonly about: Snapshot }) => (
  <Notice
    tone={about.state === 'failed' ? 'critical' : 'neutral'}
    title={about.state === 'failed' ? 'This backup failed verification' : 'This backup is not verified yet'}
  >
    <p className="text-soft">
      {about.state === 'failed'
        ? 'The backup may fail to open, and its contents may be incomplete or corrupt.'
        : 'Quorate has not yet confirmed that the backup is complete.'}
    </p>
  </Notice>
);
