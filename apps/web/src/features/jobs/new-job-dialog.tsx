'use client';

import { useQueryClient } from '@tanstack/react-query';
import { Send } from 'lucide-react';
import { useId } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { useFrame } from '../../components/frame';
import { JOB_FORM, type JobWish, newJobDraft } from '../../components/jobs/job-draft';
import { JobDraftFields } from '../../components/jobs/job-draft-fields';
import { memberLabel, sortMembers } from '../../components/member-label';
import { useApi, useTRPC } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';

type NewJobDialogProps = {
  readonly refusal: string | null;
  readonly onClose: () => void;
  /** Told the id once the job is written to a majority. */
  readonly onMade: (id: string) => void;
};

/** Makes a job. The server judges the input of the kind, and what it refuses is shown here with its reason. */
export const NewJobDialog = ({ refusal, onClose, onMade }: NewJobDialogProps) => {
  const { jobs } = useApi();
  const { status } = useFrame();
  const formId = useId();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const creation = useChange({
    run: (input: JobWish, once) => jobs.enqueue.mutate(input, once),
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
            look="primary"
            icon={Send}
            disabledReason={refusal}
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
        isBlocked={refusal !== null || creation.isPending}
        onSubmit={(input) => creation.mutate(input, { onSuccess: ({ job }) => onMade(job.id) })}
      >
        <JobDraftFields
          replicas={sortMembers(status.members)
            .filter(({ name }) => name !== '')
            .map(memberLabel)}
          withDelay
        />
      </Form>
      {creation.failure && <FailureNotice failure={creation.failure} what="Failed to create the job" />}
    </Dialog>
  );
};
