'use client';

import type { Job } from '@quorate/core/api/jobs';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useEffect } from 'react';
import { JobPhaseMark } from '../../components/jobs/job-phase';
import { PageLink } from '../../components/page-link';
import { useApi, useTRPC } from '../../lib/api-context';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { ToneMark } from '../../ui/tone-mark';
import { operationQuery, operationsQuery, readBackupsAgain } from './backup-queries';
import { describeOperation, findingOf, nameOperation, snapshotOf } from './describe-operation';

type OperationsPanelProps = {
  /** The job that was started from here; null: none. */
  readonly followed: string | null;
  readonly onDismiss: () => void;
  readonly onOpen: (name: string) => void;
};

/** What is being taken and verified now, live, and how what was started from here went. Absent while there is nothing. */
export const OperationsPanel = ({ followed, onDismiss, onOpen }: OperationsPanelProps) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const running = useQuery(operationsQuery(trpc, api)).data ?? [];
  const own = useQuery({ ...operationQuery(trpc, followed ?? ''), enabled: followed !== null }).data;
  const shown = followed === null ? undefined : own;
  const jobs = [...(shown ? [shown] : []), ...running.filter(({ id }) => id !== shown?.id)];
  const moved = jobs.map(({ id, phase }) => `${id} ${phase}`).join();
  // biome-ignore lint/correctness/useExhaustiveDependencies: whatever began or ended changed what is listed
  useEffect(() => readBackupsAgain(queryClient, trpc), [queryClient, trpc, moved]);
  if (jobs.length === 0) return null;
  return (
    <Panel title="Operations" flush>
      <ul aria-label="Operations" className="divide-y divide-line">
        {jobs.map((job) => (
          <OperationItem key={job.id} job={job} onDismiss={job.id === followed ? onDismiss : null} onOpen={onOpen} />
        ))}
      </ul>
    </Panel>
  );
};

type OperationItemProps = {
  readonly job: Job /** Null: it goes by itself. */;
  readonly onDismiss: (() => void) | null;
  readonly onOpen: (name: string) => void;
};

const OperationItem = ({ job, onDismiss, onOpen }: OperationItemProps) => {
  const over = isJobSettled(job.phase);
  const made = over ? snapshotOf(job) : null;
  return (
    <li className="flex flex-wrap items-center gap-x-4 gap-y-2 px-4 py-3">
      {findingOf(job) === null ? (
        <JobPhaseMark phase={job.phase} />
      ) : (
        <ToneMark tone="critical">Verification failed</ToneMark>
      )}
      <div className="flex min-w-48 grow basis-0 flex-col gap-1">
        <p role="status" className="wrap-anywhere">
          <span className="font-medium">{nameOperation(job)}.</span>{' '}
          <span className="text-soft">{describeOperation(job)}</span>
        </p>
        {(job.phase === 'running' || job.phase === 'queued') && (
          <ProgressBar label={`Progress of ${nameOperation(job)}`} percent={job.progress?.percent ?? null} />
        )}
      </div>
      <div className="flex items-center gap-2">
        {made !== null && job.phase === 'succeeded' && (
          <Button size="small" onClick={() => onOpen(made)}>
            View backup
          </Button>
        )}
        <PageLink
          href={`/jobs?id=${job.id}`}
          className="text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink"
        >
          View job
        </PageLink>
        {over && onDismiss && (
          <Button size="small" look="quiet" onClick={onDismiss}>
            Dismiss
          </Button>
        )}
      </div>
    </li>
  );
};
