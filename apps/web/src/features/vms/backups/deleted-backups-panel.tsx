import { ComputeFailure, RowButton } from '../../../components/compute-components';
import { usePageContext } from '../../../components/page-context';
import { TimeText } from '../../../components/time-text';
import { useApi } from '../../../lib/api-context';
import { useComputeMutation, useDeletedVmBackups } from '../../../lib/compute-queries';
import { useQueryFlag } from '../../../lib/use-query-params';
import { Button } from '../../../ui/button';
import { DataTable } from '../../../ui/data-table';
import { Panel } from '../../../ui/panel';
import { describeLocation } from './backup-destinations';

/** Lists the backups of one VM, or of all VMs, that are in their recovery period. Shows nothing if there are none. */
export const DeletedBackupsPanel = ({ vm: vmName }: { readonly vm: string | undefined }) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const backups = useDeletedVmBackups(vmName).data?.backups ?? [];
  const [isOpen, setIsOpen] = useQueryFlag('deleted');
  const undelete = useComputeMutation({
    run: (id: string, idempotency) => api.vmBackups.undelete.mutate({ id }, idempotency),
  });
  if (backups.length === 0) return null;
  const toggle = (
    <Button size="small" aria-expanded={isOpen} onClick={() => setIsOpen(!isOpen)}>
      {isOpen ? 'Hide' : 'Show'}
    </Button>
  );
  return (
    <>
      <ComputeFailure failure={undelete.failure} errorTitle="Failed to undelete the backup" />
      <Panel title="Recently deleted VM backups" note={`${backups.length} can be undeleted`} actions={toggle} flush>
        {isOpen && (
          <DataTable
            label="Recently deleted VM backups"
            rows={backups}
            getRowId={({ id }) => id}
            columns={[
              {
                header: 'Created',
                cell: ({ takenAt }) => <TimeText at={takenAt} />,
                sortValue: ({ takenAt }) => takenAt,
                isDescendingFirst: true,
              },
              { header: 'VM', cell: ({ vm }) => vm, sortValue: ({ vm }) => vm },
              {
                header: 'Location',
                cell: ({ place }) => describeLocation(place),
                sortValue: ({ place }) => describeLocation(place),
              },
              {
                header: 'Recoverable until',
                cell: ({ recoverableUntil }) => recoverableUntil && <TimeText at={recoverableUntil} />,
                sortValue: ({ recoverableUntil }) => recoverableUntil,
              },
            ]}
            actions={(backup) => {
              const { id, vm, project, takenAt } = backup;
              return (
                <RowButton
                  verb="Undelete"
                  name={`backup of ${vm} from ${takenAt.slice(0, 16).replace('T', ' ')} UTC`}
                  disabledReason={disabledReasonFor('developer', project)}
                  onClick={() => undelete.mutate(id)}
                />
              );
            }}
          />
        )}
      </Panel>
    </>
  );
};
