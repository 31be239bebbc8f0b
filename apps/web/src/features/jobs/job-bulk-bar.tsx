import type { Job } from '@quorate/core/api/jobs';
import { useQueryClient } from '@tanstack/react-query';
import { Ban, RotateCw, Trash2 } from 'lucide-react';
import type { BulkAction } from '../../components/bulk/bulk-action';
import { BulkBar } from '../../components/bulk/bulk-bar';
import type { Selection } from '../../components/bulk/selection';
import { describePayload } from '../../components/jobs/describe-payload';
import { usePageContext } from '../../components/page-context';
import { type ApiClient, useApi, useTRPC } from '../../lib/api-context';
import { getJobActions } from './job-actions';
import { hasJobFilter } from './job-filter';
import type { JobList } from './use-job-list';

/** Cancels, retries or deletes the selected jobs. Each action applies only to the jobs whose phase allows it. */
export const JobBulkBar = ({ list, selection }: { readonly list: JobList; readonly selection: Selection<Job> }) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return (
    <BulkBar
      selection={selection}
      noun="job"
      getName={({ kind, payload, id }) => `${kind} ${describePayload(kind, payload)} (${id})`}
      actions={bulkActions(useApi())}
      isFiltered={hasJobFilter(list.filter)}
      disabledReason={usePageContext().disabledReasonFor('operator')}
      onSettled={() => {
        list.refresh();
        void queryClient.invalidateQueries(trpc.jobs.queues.pathFilter());
      }}
    />
  );
};

const bulkActions = ({ jobs }: ApiClient): readonly BulkAction<Job>[] => [
  {
    verb: 'Cancel',
    done: 'canceled',
    icon: Ban,
    word: null,
    consequence:
      'Waiting jobs will not run, and running jobs will be stopped. Built-in operations are undone, unless they pass their commit point first. Jobs that depend on them will also be canceled.',
    appliesTo: (job) => getJobActions(job).includes('cancel'),
    run: ({ id }, idempotency) => jobs.cancel.mutate({ id }, idempotency),
  },
  {
    verb: 'Retry',
    done: 'requeued',
    icon: RotateCw,
    word: null,
    isHarmless: true,
    consequence:
      'The jobs will be queued again with the same payload. Changes made by earlier attempts are not rolled back.',
    // A quarantined job may have crashed its worker process, so it must be retried individually.
    appliesTo: (job) => job.phase !== 'quarantined' && getJobActions(job).includes('retry'),
    run: ({ id }, idempotency) => jobs.retry.mutate({ id }, idempotency),
  },
  {
    verb: 'Delete',
    done: 'deleted',
    icon: Trash2,
    word: 'delete',
    consequence:
      'The jobs, their logs and their results will be permanently deleted. Changes that the jobs made are not rolled back.',
    appliesTo: (job) => getJobActions(job).includes('delete'),
    run: ({ id }, idempotency) => jobs.remove.mutate({ id }, idempotency),
  },
];
