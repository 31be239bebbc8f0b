'use client';

import type { Snapshot } from '@quorate/core/api/backups';
import { useQuery } from '@tanstack/react-query';
import { ReadFailure } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { CopyButton } from '../../ui/copy-button';
import { Drawer } from '../../ui/drawer';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { ToneMark } from '../../ui/tone-mark';
import { snapshotQuery } from './backup-queries';
import { SnapshotDetails } from './snapshot-details';
import { stateLooks } from './snapshot-looks';

type SnapshotDrawerProps = {
  readonly name: string;
  /** Every snapshot that is known. */
  readonly others: readonly Snapshot[];
  readonly onFollow: (jobId: string) => void;
  readonly onNews: (news: string) => void;
  readonly onClose: () => void;
};

/** Everything about one snapshot: what proves it, what is in it, where it lies, and what can be done with it. */
export const SnapshotDrawer = ({ name, others, onFollow, onNews, onClose }: SnapshotDrawerProps) => {
  const query = useQuery(snapshotQuery(useTRPC(), name));
  const snapshot = query.data?.snapshot;
  const failure = query.isError ? readFailure(query.error) : null;
  const isGone = failure?.code === 'NOT_FOUND' || failure?.code === 'INVALID_INPUT';
  return (
    <Drawer
      open
      onClose={onClose}
      title="Backup"
      description={
        <span className="flex flex-wrap items-center gap-x-3">
          {snapshot && !isGone && (
            <ToneMark tone={stateLooks[snapshot.state].tone}>{stateLooks[snapshot.state].words}</ToneMark>
          )}
          <span className="inline-flex items-center gap-1 font-mono text-xs wrap-anywhere">
            {name}
            <CopyButton text={name} what="backup name" />
          </span>
        </span>
      }
    >
      {query.isPending && <Skeleton className="h-64" />}
      {isGone ? (
        <Notice tone="neutral" role="status" title="Backup not found">
          <p className="text-soft">The backup was deleted, or it was pruned by the retention policy.</p>
        </Notice>
      ) : (
        <ReadFailure error={query.error} what="The backup" isShown={snapshot !== undefined} />
      )}
      {snapshot && !isGone && (
        <SnapshotDetails
          snapshot={snapshot}
          others={others}
          onFollow={onFollow}
          onGone={(news) => {
            onNews(news);
            onClose();
          }}
        />
      )}
    </Drawer>
  );
};
