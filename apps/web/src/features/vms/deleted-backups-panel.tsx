'use client';

import { useState } from 'react';
import { ColumnHeads, ComputeFailure, RowButton } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useDeletedVmBackups } from '../../lib/compute-queries';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { describeLocation } from './backup-destinations';

/** Lists the backups of one VM, or of all VMs, that are in their recovery period. Shows nothing if there are none. */
export const DeletedBackupsPanel = ({ vm: vmName }: { readonly vm: string | undefined }) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const backups = useDeletedVmBackups(vmName).data?.backups ?? [];
  const [isOpen, setIsOpen] = useState(false);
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
      <Panel title="Recently deleted" note={`${backups.length} can be undeleted`} actions={toggle} flush>
        {isOpen && (
          <Table
            label="Recently deleted"
            head={<ColumnHeads names={['Created', 'VM', 'Location', 'Recoverable until']} actions />}
          >
            {backups.map(({ id, vm, project, takenAt, place, recoverableUntil }) => (
              <tr key={id}>
                <RowHead>
                  <TimeText at={takenAt} />
                </RowHead>
                <Cell>{vm}</Cell>
                <Cell>{describeLocation(place)}</Cell>
                <Cell>{recoverableUntil && <TimeText at={recoverableUntil} />}</Cell>
                <ActionsCell>
                  <RowButton
                    verb="Undelete"
                    name={`backup of ${vm} from ${takenAt.slice(0, 16).replace('T', ' ')} UTC`}
                    disabledReason={disabledReasonFor('developer', project)}
                    onClick={() => undelete.mutate(id)}
                  />
                </ActionsCell>
              </tr>
            ))}
          </Table>
        )}
      </Panel>
    </>
  );
};
