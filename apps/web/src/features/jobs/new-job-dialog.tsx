'use client';

import { useQueryClient } from '@tanstack/react-query';
import { Send } from 'lucide-react';
import { useId } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { JOB_FORM, type JobRequest, newJobDraft } from '../../components/jobs/job-draft';
import { JobDraftFields } from '../../components/jobs/job-draft-fields';
import { memberLabel, sortMembers } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';

type NewJobDialogProps = {
  readonly disabledReason: string | null;
  readonly onClose: () => void;
  /** Called with the job's ID after the job has been replicated to a majority of the voters. */
  readonly onCreated: (id: string) => void;
};

/** A dialog that creates a job. The server validates the payload for the job's kind, and the dialog shows any error. */
export const NewJobDialog = ({ disabledReason, onClose, onCreated }: NewJobDialogProps) => {
  const { jobs } = useApi();
  const { status } = usePageContext();
  const formId = useId();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const creation = useApiMutation({
    run: (input: JobRequest, idempotency) => jobs.enqueue.mutate(input, idempotency),
    onSuccess: ({ job }) => queryClient.setQueryData(trpc.jobs.show.queryKey({ id: job.id }), job),
    onSettled: () => void queryClient.invalidateQueries(trpc.jobs.queues.pathFilter()),
  });
  const { form } = useApiForm({
    ...JOB_FORM,
    defaultValues: { job: newJobDraft },
    onChange: () => creation.isError && creation.reset(),
  });
  return (
    <Dialog
      open
      sticky
      onClose={onClose}
      title="Create job"
      description="The job is replicated to a majority of the voters and then runs on any available worker."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            type="submit"
            form={formId}
            variant="primary"
            icon={Send}
            disabledReason={disabledReason}
            busy={creation.isPending}
          >
            Create
          </Button>
        </>
      }
    >
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-4"
        isBlocked={disabledReason !== null || creation.isPending}
        onSubmit={(input) => creation.mutate(input, { onSuccess: ({ job }) => onCreated(job.id) })}
      >
        <JobDraftFields
          replicas={sortMembers(status.members)
            .filter(({ name }) => name !== '')
            .map(memberLabel)}
          withDelay
        />
      </Form>
      {creation.failure && <FailureNotice failure={creation.failure} errorTitle="Failed to create the job" />}
    </Dialog>
  );
};
