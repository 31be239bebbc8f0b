import type { Job } from '@quorate/core/api/jobs';
import { useQueryClient } from '@tanstack/react-query';
import { Ban, RotateCw, Trash2 } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { useTRPC } from '../../lib/api-context';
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
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const plan = planAction(job, action);
  return (
    <ConfirmDialog
      title={plan.title}
      name={plan.confirmationText}
      verb={plan.verb}
      cancelLabel={action === 'cancel' ? 'Keep job' : 'Cancel'}
      icon={actionIcons[action]}
      variant={plan.isDanger ? 'danger' : 'primary'}
      disabledReason={disabledReason}
      request={(api) => api.jobs[action === 'delete' ? 'remove' : action].mutate}
      input={{ id: job.id }}
      refresh={(trpc) => [trpc.jobs.queues.pathFilter()]}
      errorTitle={plan.failureTitle}
      onDone={(updatedJob) => {
        patchJob(queryClient, trpc, { id: job.id, job: action === 'delete' ? null : updatedJob });
        onDone(plan.successMessage, action);
      }}
      onClose={onClose}
    >
      <p>
        <span className="font-medium">{job.kind}</span>{' '}
        <span className="font-mono text-xs wrap-anywhere text-soft">{job.id}</span>
      </p>
      <Consequences lines={plan.consequences} />
    </ConfirmDialog>
  );
};
