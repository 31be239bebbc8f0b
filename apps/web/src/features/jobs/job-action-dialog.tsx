'use client';

import type { Job } from '@quorate/core/api/jobs';
import { useQueryClient } from '@tanstack/react-query';
import { Ban, RotateCw, Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useApi, useTRPC } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { type JobAction, planAction } from './job-actions';
import { patchJob } from './job-queries';

export const actionIcons = { retry: RotateCw, cancel: Ban, delete: Trash2 } as const satisfies Record<
  JobAction,
  unknown
>;

type JobActionDialogProps = {
  /** As it was when the dialog opened. */
  readonly job: Job;
  readonly action: JobAction;
  readonly refusal: string | null;
  readonly onClose: () => void;
  /** Told what has been done, once it is. */
  readonly onDone: (news: string, action: JobAction) => void;
};

/** Asks before something is done to a job, and says what will happen. */
export const JobActionDialog = ({ job, action, refusal, onClose, onDone }: JobActionDialogProps) => {
  const { jobs } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const plan = planAction(job, action);
  const calls = { retry: jobs.retry, cancel: jobs.cancel, delete: jobs.remove } as const satisfies Record<
    JobAction,
    unknown
  >;
  const change = useChange({
    run: (input: { readonly id: string }, once) => calls[action].mutate(input, once),
    // Here and not where it is called: a look at the job may find it gone before this answer is there, and take the dialog away.
    onSuccess: (after) => {
      patchJob(queryClient, trpc, { id: job.id, job: action === 'delete' ? null : after });
      onDone(plan.done, action);
    },
    onSettled: () => void queryClient.invalidateQueries(trpc.jobs.queues.pathFilter()),
  });
  return (
    <ConfirmDialog
      title={plan.title}
      name={plan.word}
      verb={plan.verb}
      wayOut={action === 'cancel' ? 'Keep job' : 'Cancel'}
      icon={actionIcons[action]}
      look={plan.isDanger ? 'danger' : 'primary'}
      refusal={refusal}
      busy={change.isPending}
      failure={change.failure}
      what={plan.failed}
      onConfirm={() => change.mutate({ id: job.id })}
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
