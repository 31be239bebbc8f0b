import { useQuery } from '@tanstack/react-query';
import { useFormContext } from 'react-hook-form';
import { useTRPC } from '../../lib/api-context';
import { FormSelect, FormText, FormTextArea } from '../form/fields';
import { type JobValues, KIND_EXAMPLES, OTHER_KIND, withKind } from './job-draft';

const kindOptions = [
  ...Object.keys(KIND_EXAMPLES).map((kind) => ({ value: kind, label: kind })),
  { value: OTHER_KIND, label: 'Custom kind…' },
];
const priorityOptions = Array.from({ length: 10 }, (_, priority) => ({
  value: String(priority),
  label: `${priority}${{ 0: ' (highest)', 5: ' (default)', 9: ' (lowest)' }[priority] ?? ''}`,
}));

type JobDraftFieldsProps = {
  /** The names of the cluster's replicas. */
  readonly replicas: readonly string[];
  /** Whether to show the delay field. Scheduled jobs have no delay. */
  readonly withDelay: boolean;
};

/**
 * The form fields that define a job: kind, payload, queue, delay, priority and replica. The job form and the schedule
 * form both use them.
 */
export const JobDraftFields = ({ replicas, withDelay }: JobDraftFieldsProps) => {
  const commands = useAllowedCommands();
  const { control, getValues, setValue, watch } = useFormContext<JobValues>();
  const draft = watch('job');
  const showExample = (choice: string, previous: string): void =>
    setValue('job.payload', withKind({ ...getValues('job'), choice: previous }, choice, commands?.[0]).payload);
  return (
    <>
      <div className="flex flex-col gap-1">
        <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-2">
          <FormSelect control={control} name="job.choice" label="Kind" options={kindOptions} onValue={showExample} />
          {draft.choice === OTHER_KIND && (
            <FormText
              control={control}
              name="job.otherKind"
              label="Custom kind"
              mono
              placeholder="mail.send"
              autoCapitalize="none"
              autoComplete="off"
              spellCheck={false}
              maxLength={63}
            />
          )}
        </div>
        <p className="text-xs text-soft">
          {KIND_EXAMPLES[draft.choice]?.meaning ??
            'An external worker that you provide claims and runs the job through the REST or tRPC API.'}
        </p>
        {draft.choice === 'command.run' && commands !== null && <AllowedCommands commands={commands} />}
      </div>
      <FormTextArea
        control={control}
        name="job.payload"
        label="Payload (JSON)"
        hint="The input that is passed to the job. The maximum size is 256 KiB."
        rows={7}
      />
      <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-2">
        <FormText
          control={control}
          name="job.queue"
          label="Queue"
          hint="The queue is created if it does not exist."
          mono
          autoCapitalize="none"
          autoComplete="off"
          spellCheck={false}
          maxLength={63}
        />
        {withDelay && (
          <FormText
            control={control}
            name="job.delay"
            label="Delay"
            hint="For example 30s, 15m, 6h or 7d. Leave empty to run the job as soon as a worker is free."
            mono
            autoCapitalize="none"
            autoComplete="off"
            spellCheck={false}
          />
        )}
        <FormSelect control={control} name="job.priority" label="Priority" options={priorityOptions} />
        <FormSelect
          control={control}
          name="job.replica"
          label="Runs on"
          options={[
            { value: '', label: 'Any host' },
            ...replicas.map((name) => ({ value: name, label: `Only ${name}` })),
          ]}
        />
      </div>
    </>
  );
};

const AllowedCommands = ({ commands }: { readonly commands: readonly string[] }) => (
  <p className="text-xs text-soft">
    {commands.length === 0
      ? 'No commands are allowed on any host yet. List the allowed commands in the configuration key '
      : 'Commands allowed on at least one host: '}
    <code className="font-mono wrap-anywhere">{commands.length === 0 ? 'workers.commands' : commands.join(', ')}</code>.
  </p>
);

const WORKER_LIMIT = 200;

/**
 * Returns the commands that at least one replica allows, or null if the list is still loading or a replica does not
 * report its commands.
 */
const useAllowedCommands = (): readonly string[] | null => {
  const trpc = useTRPC();
  const { data } = useQuery(trpc.workers.list.queryOptions({ limit: WORKER_LIMIT }));
  const replicas = data?.workers.filter(({ type }) => type === 'replica') ?? [];
  if (replicas.length === 0 || replicas.some(({ commands }) => commands === null)) return null;
  return [...new Set(replicas.flatMap(({ commands }) => commands ?? []))].sort();
};
