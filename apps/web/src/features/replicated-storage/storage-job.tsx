'use client';

// The last steps of the wizard: the progress of the storage job, and what to do when it has finished. They depend only
// on the cluster's state, so they also appear after a reload and in other browsers.

import type { Job } from '@quorate/core/api/jobs';
import { isJobSettled } from '@quorate/core/jobs/phase';
import type { StorageStatus } from '@quorate/core/storage/schemas';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { LifeBuoy } from 'lucide-react';
import { useEffect, useState } from 'react';
import { useNow } from '../../components/clock';
import { JobFailure, JobNotice } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { describeKit } from '../../components/recovery-kit/describe-kit';
import { RecoveryKitDialog } from '../../components/recovery-kit/recovery-kit-dialog';
import { recoveryKitQuery } from '../../components/recovery-kit/recovery-kit-query';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { POLL_MS } from '../../lib/compute-queries';
import { useSessionState } from '../../lib/session/session-context';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import type { OpenDialog } from './storage-dialogs';

type JobProps = { readonly job: Job; readonly status: StorageStatus; readonly open: OpenDialog };

const SHOW_ENDED_MS = 3_600_000;

/**
 * Follows the latest storage job, and refetches the status when the job has finished.
 *
 * @returns `job` is undefined while it loads, and after it was evicted from the history.
 */
export const useStorageJob = (id: string | null) => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const { data: job, isLoading } = useQuery(
    trpc.jobs.show.queryOptions(
      { id: id ?? '' },
      {
        enabled: id !== null,
        refetchInterval: ({ state: { data, error } }) => {
          const isFinal = error ? toApiFailure(error).code === 'NOT_FOUND' : data && isJobSettled(data.phase);
          return isFinal ? false : POLL_MS;
        },
      },
    ),
  );
  const isSettled = job !== undefined && isJobSettled(job.phase);
  useEffect(() => {
    if (isSettled) void queryClient.invalidateQueries(trpc.storage.status.queryFilter());
  }, [isSettled, queryClient, trpc]);
  return { job, isRunning: isLoading || (job !== undefined && !isSettled) };
};

export const StorageJob = ({ job, status: { state, pool, health }, open }: JobProps) => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const isOld = useNow() - Date.parse(job.endedAt ?? job.createdAt) > SHOW_ENDED_MS;
  const isSetup = state === 'incomplete';
  const title = isSetup ? 'Setting up replicated storage' : 'Adding disks';
  if (!isJobSettled(job.phase)) return <JobNotice key={job.id} jobId={job.id} title={title} />;
  if (job.phase === 'cancelled' || (isOld && !isSetup)) return null;
  if (job.phase !== 'succeeded')
    return (
      job.error && (
        <JobFailure title={`${title} failed`} jobId={job.id} error={job.error}>
          {state === 'enabled' && (
            <span>If a new disk is not up, add it again. If a replaced disk is not being removed, remove it.</span>
          )}
        </JobFailure>
      )
    );
  // A success message must not be the first thing that the user reads while the storage has a problem.
  if (state !== 'enabled' || (health !== 'healthy' && health !== 'rebalancing')) return null;
  return (
    <Notice tone="ok" role="status" title={`The disks were added to storage pool ${pool}`}>
      <p>Existing VMs stay in their current pools until you migrate them.</p>
      <div className="mt-1">
        <Button size="small" disabledReason={disabledReason} onClick={() => open({ action: 'migrate' })}>
          Migrate existing VMs…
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
        <Notice tone="warning" title={kit.problem === 'never' ? 'Save a recovery kit' : 'Save the recovery kit again'}>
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
