// The last steps of the wizard: the progress of the operation, and what to do when it has finished. They depend only
// on the cluster's state, so they also appear after a reload and in other browsers.

import { isTaskOpen, type Task } from '@quorate/core/api/tasks';
import type { StorageStatus } from '@quorate/core/storage/schemas';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { LifeBuoy } from 'lucide-react';
import { useEffect, useState } from 'react';
import { useNow } from '../../components/clock';
import { usePageContext } from '../../components/page-context';
import { describeKit } from '../../components/recovery-kit/describe-kit';
import { RecoveryKitDialog } from '../../components/recovery-kit/recovery-kit-dialog';
import { recoveryKitQuery } from '../../components/recovery-kit/recovery-kit-query';
import { TaskCard } from '../../components/tasks/task-details';
import { useTaskList } from '../../components/tasks/task-queries';
import { useTRPC } from '../../lib/api-context';
import { useSessionState } from '../../lib/session/session-context';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import type { OpenDialog } from './storage-dialogs';

type TaskProps = { readonly task: Task; readonly status: StorageStatus; readonly open: OpenDialog };

const SHOW_ENDED_MS = 3_600_000;

/**
 * Finds the latest change of the storage in the task log, and refetches the status when it has ended.
 *
 * @returns `task` is undefined while the log loads, and once the change is too old for it.
 */
export const useStorageTask = (id: string | null) => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const { data, isLoading } = useTaskList();
  const task = data?.items.find((other) => other.id === id);
  const hasEnded = task !== undefined && !isTaskOpen(task);
  useEffect(() => {
    if (hasEnded) void queryClient.invalidateQueries(trpc.storage.status.queryFilter());
  }, [hasEnded, queryClient, trpc]);
  useEffect(() => {
    if (id !== null) void queryClient.invalidateQueries(trpc.tasks.pathFilter());
  }, [id, queryClient, trpc]);
  return { task, isRunning: (id !== null && isLoading) || (task !== undefined && !hasEnded) };
};

export const StorageTask = ({ task, status: { state, pool, health }, open }: TaskProps) => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const nowMs = useNow();
  const isOld = task.endedAt !== null && nowMs - Date.parse(task.endedAt) > SHOW_ENDED_MS;
  if (task.state === 'canceled' || (isOld && state !== 'incomplete')) return null;
  if (task.state !== 'succeeded') return <TaskCard task={task} />;
  // A success message must not be the first thing that the user reads while the storage has a problem.
  if (state !== 'enabled' || (health !== 'healthy' && health !== 'rebalancing')) return null;
  return (
    <Notice tone="ok" role="status" title={`The disks were added to storage pool ${pool}`}>
      <p>Existing VMs stay in their current pools until you protect them.</p>
      <div className="mt-1">
        <Button size="small" disabledReason={disabledReason} onClick={() => open({ action: 'protect' })}>
          Protect existing VMs…
        </Button>
      </div>
    </Notice>
  );
};

/** Prompts for a new recovery kit until a kit contains the key of the replicated storage. */
export const RecoveryKitNotice = () => {
  const kit = useQuery(recoveryKitQuery(useTRPC())).data;
  const session = useSessionState();
  const user = session.phase === 'signed-in' ? session.user : null;
  const disabledReason =
    usePageContext().disabledReasonFor('admin') ??
    (user === null ? 'Sign in with a user account. API tokens cannot create recovery kits.' : null);
  const [isOpen, setIsOpen] = useState(false);
  return (
    <>
      {kit?.problem && (
        <Notice tone="neutral" title={kit.problem === 'never' ? 'Save a recovery kit' : 'Save the recovery kit again'}>
          <p>{describeKit(kit).message}</p>
          <div className="mt-1">
            <Button size="small" icon={LifeBuoy} disabledReason={disabledReason} onClick={() => setIsOpen(true)}>
              Create recovery kit
            </Button>
          </div>
        </Notice>
      )}
      {isOpen && user && <RecoveryKitDialog hasPassword={user.hasPassword} onClose={() => setIsOpen(false)} />}
    </>
  );
};
