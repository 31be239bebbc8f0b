'use client';

import type { Job } from '@quorate/core/api/jobs';
import { useQueryClient } from '@tanstack/react-query';
import { Ban, RotateCw, Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { type JobAction, planAction } from './job-actions';
import { patchJob } from './job-queries';

export const actionIcons = { retry: RotateCw, cancel: Ban, delete: Trash2 } as const satisfies Record<
  JobAction,
  unknown
>;

type JobActionDialogProps = {
  readonly job: Job;
  readonly action: JobAction;
  readonly disabledReason: string | null;
  readonly onClose: () => void;
  /** Called with a success message after the action has completed. */
  readonly onDone: (message: string, action: JobAction) => void;
};

/** Explains the consequences of retrying, canceling or deleting a job, and performs the action after confirmation. */
export const JobActionDialog = ({ job, action, disabledReason, onClose, onDone }: JobActionDialogProps) => {
  const { jobs } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const plan = planAction(job, action);
  const procedures = { retry: jobs.retry, cancel: jobs.cancel, delete: jobs.remove } as const satisfies Record<
    JobAction,
    unknown
  >;
  const mutation = useApiMutation({
    run: (input: { readonly id: string }, idempotency) => procedures[action].mutate(input, idempotency),
    // This callback is set on the mutation instead of on the `mutate` call. A poll may find the job deleted and unmount
    // the dialog before the response arrives.
    onSuccess: (updatedJob) => {
      patchJob(queryClient, trpc, { id: job.id, job: action === 'delete' ? null : updatedJob });
      onDone(plan.successMessage, action);
    },
    onSettled: () => void queryClient.invalidateQueries(trpc.jobs.queues.pathFilter()),
  });
  return (
    <ConfirmDialog
      title={plan.title}
      name={plan.confirmationText}
      verb={plan.verb}
      cancelLabel={action === 'cancel' ? 'Keep job' : 'Cancel'}
      icon={actionIcons[action]}
      variant={plan.isDanger ? 'danger' : 'primary'}
      disabledReason={disabledReason}
      busy={mutation.isPending}
      failure={mutation.failure}
      errorTitle={plan.failureTitle}
      onConfirm={() => mutation.mutate({ id: job.id })}
      onClose={onClose}
    >
      <p>
        <span className="font-medium">{job.kind}</span>{' '}
        <span className="font-mono text-xs wrap-anywhere text-soft">{job.id}</span>
      </p>
      <ul aria-label="Consequences" className="flex list-disc flex-col gap-1 pl-5 text-soft">
        {plan.consequences.map((text) => (
          <li key={text}>{text}</li>
        ))}
      </ul>
    </ConfirmDialog>
  );
};
