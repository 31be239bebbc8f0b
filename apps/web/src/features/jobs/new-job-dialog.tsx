import { useQueryClient } from '@tanstack/react-query';
import { Send } from 'lucide-react';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { JOB_FORM, newJobDraft } from '../../components/jobs/job-draft';
import { JobDraftFields } from '../../components/jobs/job-draft-fields';
import { memberLabel, sortMembers } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';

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
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const creation = useApiMutation({
    run: jobs.enqueue.mutate,
    onSuccess: ({ job }) => queryClient.setQueryData(trpc.jobs.show.queryKey({ id: job.id }), job),
    onSettled: () => void queryClient.invalidateQueries(trpc.jobs.queues.pathFilter()),
  });
  const { form } = useApiForm({
    ...JOB_FORM,
    defaultValues: { job: newJobDraft },
    onChange: () => creation.isError && creation.reset(),
  });
  return (
    <FormDialog
      form={form}
      title="Create job"
      description="The job is replicated to a majority of the voters and then runs on any available worker."
      verb="Create"
      icon={Send}
      rule={null}
      disabledReason={disabledReason}
      mutation={creation}
      errorTitle="Failed to create the job"
      onSubmit={(input) => creation.mutate(input, { onSuccess: ({ job }) => onCreated(job.id) })}
      onClose={onClose}
    >
      <JobDraftFields
        replicas={sortMembers(status.members)
          .filter(({ name }) => name !== '')
          .map(memberLabel)}
        withDelay
      />
    </FormDialog>
  );
};
