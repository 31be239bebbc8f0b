import { useQuery } from '@tanstack/react-query';
import { ReadFailure } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { CopyButton } from '../../ui/copy-button';
import { Drawer } from '../../ui/drawer';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { snapshotQuery } from './backup-queries';
import { SnapshotDetails } from './snapshot-details';
import { stateStyles } from './snapshot-labels';

type SnapshotDrawerProps = {
  readonly name: string;
  readonly onJobStarted: (jobId: string) => void;
  readonly onMessage: (message: string) => void;
  readonly onClose: () => void;
};

/** A drawer that loads one backup and shows its verification results, contents, copies and actions. */
export const SnapshotDrawer = ({ name, onJobStarted, onMessage, onClose }: SnapshotDrawerProps) => {
  const query = useQuery(snapshotQuery(useTRPC(), name));
  const snapshot = query.data?.snapshot;
  const failure = query.isError ? toApiFailure(query.error) : null;
  const isNotFound = failure?.code === 'NOT_FOUND' || failure?.code === 'INVALID_INPUT';
  return (
    <Drawer
      open
      onClose={onClose}
      title="Backup"
      description={
        <span className="flex flex-wrap items-center gap-x-3">
          {snapshot && !isNotFound && (
            <StatusLabel tone={stateStyles[snapshot.state].tone}>{stateStyles[snapshot.state].label}</StatusLabel>
          )}
          <span className="inline-flex items-center gap-1 font-mono text-xs wrap-anywhere">
            {name}
            <CopyButton text={name} description="backup name" />
          </span>
        </span>
      }
    >
      {query.isPending && <Skeleton className="h-64" />}
      {isNotFound ? (
        <Notice tone="neutral" role="status" title="Backup not found">
          <p className="text-soft">The backup was deleted, or it was pruned by the retention policy.</p>
        </Notice>
      ) : (
        <ReadFailure error={query.error} subject="The backup" hasStaleData={snapshot !== undefined} />
      )}
      {snapshot && !isNotFound && (
        <SnapshotDetails
          snapshot={snapshot}
          onJobStarted={onJobStarted}
          onDeleted={(message) => {
            onMessage(message);
            onClose();
          }}
        />
      )}
    </Drawer>
  );
};
