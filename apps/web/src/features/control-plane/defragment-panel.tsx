import type { Task } from '@quorate/core/api/tasks';
import { useQueryClient } from '@tanstack/react-query';
import { Shrink } from 'lucide-react';
import { useEffect, useEffectEvent, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { usePageContext } from '../../components/page-context';
import { OperationCards } from '../../components/tasks/task-details';
import { refreshTasks, useConflictReason, useOperations } from '../../components/tasks/task-queries';
import { useTRPC } from '../../lib/api-context';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';

const isDefragmentation = ({ kind }: Task): boolean => kind.startsWith('database.');

/** Starts a defragmentation of the etcd database, and shows the one in progress. */
export const DefragmentPanel = () => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const { disabledReasonFor } = usePageContext();
  const [isOpen, setIsOpen] = useState(false);
  const endedAt = useOperations().find(isDefragmentation)?.endedAt;
  const refreshUsage = useEffectEvent(() => void queryClient.invalidateQueries(trpc.database.usage.pathFilter()));
  useEffect(() => {
    if (endedAt) refreshUsage();
  }, [endedAt]);
  const conflict = useConflictReason('hosts');
  const button = (
    <Button
      size="small"
      icon={Shrink}
      disabledReason={disabledReasonFor('operator') ?? conflict}
      onClick={() => setIsOpen(true)}
    >
      Defragment…
    </Button>
  );
  return (
    <Panel title="Defragmentation" actions={button}>
      <div className="flex flex-col gap-3">
        <p className="text-soft">Returns the free pages of the database to the file system.</p>
        <OperationCards matches={isDefragmentation} />
      </div>
      {isOpen && (
        <ConfirmDialog
          title="Defragment the database?"
          verb="Defragment"
          icon={Shrink}
          variant="primary"
          rule="operator"
          request={(api) => api.database.defragment.mutate}
          input={undefined}
          refresh={refreshTasks}
          errorTitle="Failed to start the defragmentation"
          onClose={() => setIsOpen(false)}
        >
          <p>
            Quorate compacts the history, defragments one member at a time with the leader last, and clears the NOSPACE
            alarm. Each member is unavailable during its turn, typically for a few seconds per GiB.
          </p>
        </ConfirmDialog>
      )}
    </Panel>
  );
};
