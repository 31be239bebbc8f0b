import { useQuery, useQueryClient } from '@tanstack/react-query';
import { RowButton } from '../../components/compute-components';
import { FailureNotice, ReadFailure } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatBytes, formatList } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { useQueryFlag } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { deletedSnapshotsQuery, invalidateBackups } from './backup-queries';

const REASONS = { request: 'Deleted by a user', retention: 'Expired', move: 'Backup directory changed' } as const;

/** Lists the cluster backups that are in their recovery period. Shows nothing if there are none. */
export const DeletedSnapshotsPanel = ({ onMessage }: { readonly onMessage: (message: string) => void }) => {
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const query = useQuery(deletedSnapshotsQuery(trpc));
  const [isOpen, setIsOpen] = useQueryFlag('deleted');
  const undelete = useApiMutation({
    run: (name: string, idempotency) => api.backups.undelete.mutate({ name }, idempotency),
    onSuccess: () => invalidateBackups(queryClient, trpc),
  });
  const onUndelete = (name: string): void =>
    undelete.mutate(name, {
      onSuccess: ({ waiting }) =>
        onMessage(
          waiting.length === 0 ? `${name} was undeleted.` : `${name} will be undeleted on ${formatList(waiting)}.`,
        ),
    });
  const snapshots = query.data?.snapshots ?? [];
  if (snapshots.length === 0) return null;
  const toggle = (
    <Button size="small" aria-expanded={isOpen} onClick={() => setIsOpen(!isOpen)}>
      {isOpen ? 'Hide' : 'Show'}
    </Button>
  );
  return (
    <>
      {undelete.failure && <FailureNotice failure={undelete.failure} errorTitle="Failed to undelete the backup" />}
      {isOpen && <ReadFailure error={query.error} subject="The deleted backups" hasStaleData />}
      <Panel
        title="Recently deleted cluster backups"
        note={`${snapshots.length} can be undeleted`}
        actions={toggle}
        flush
      >
        {isOpen && (
          <DataTable
            label="Recently deleted cluster backups"
            rows={snapshots}
            getRowId={({ name }) => name}
            columns={[
              {
                header: 'Name',
                truncate: 'wide',
                cell: ({ name }) => name,
                sortValue: ({ name }) => name,
              },
              { header: 'Reason', truncate: 'normal', cell: ({ reason }) => REASONS[reason] },
              {
                header: 'Size',
                cell: ({ sizeBytes }) => formatBytes(sizeBytes),
                sortValue: ({ sizeBytes }) => sizeBytes,
                isDescendingFirst: true,
              },
              { header: 'Locations', truncate: 'normal', cell: ({ locations }) => formatList(locations) },
              {
                header: 'Recoverable until',
                cell: ({ recoverableUntil }) => <TimeText at={recoverableUntil} />,
                sortValue: ({ recoverableUntil }) => recoverableUntil,
              },
            ]}
            actions={({ name }) => (
              <RowButton verb="Undelete" name={name} disabledReason={disabledReason} onClick={() => onUndelete(name)} />
            )}
          />
        )}
      </Panel>
    </>
  );
};
