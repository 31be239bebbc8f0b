'use client';

import { useQuery } from '@tanstack/react-query';
import { useTRPC } from '../../lib/api-context';
import { SelectField } from '../../ui/select-field';
import { TextArea } from '../../ui/text-area';
import { TextField } from '../../ui/text-field';
import { type DraftProblems, type JobDraft, KIND_EXAMPLES, OTHER_KIND, withKind } from './job-draft';

const kindOptions = [...Object.keys(KIND_EXAMPLES).map((kind) => ({ value: kind, label: kind })), { value: OTHER_KIND, label: 'Custom kind…' }];
const priorityOptions = Array.from({ length: 10 }, (_, priority) => ({
  value: String(priority),
  label: `${priority}${{ 0: ' (highest)', 5: ' (default)', 9: ' (lowest)' }[priority] ?? ''}`,
}));

type JobDraftFieldsProps = {
  readonly draft: JobDraft;
  readonly onDraft: (draft: JobDraft) => void;
  /** Empty until they should be shown. */
  readonly problems: DraftProblems;
  /** Names of the replicas that there are. */
  readonly replicas: readonly string[];
  /** A job that comes again has no delay. */
  readonly withDelay: boolean;
};

/** The fields that say what a job does and where it waits. */
export const JobDraftFields = ({ draft, onDraft, problems, replicas, withDelay }: JobDraftFieldsProps) => {
  const commands = useAllowedCommands();
  const change = (part: Partial<JobDraft>): void => onDraft({ ...draft, ...part });
  return (
    <>
      <div className="flex flex-col gap-1">
        <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-2">
          <SelectField
            size="normal"
            label="Kind"
            options={kindOptions}
            value={draft.choice}
            onValue={(choice) => onDraft(withKind(draft, choice, commands?.[0]))}
          />
          {draft.choice === OTHER_KIND && (
            <TextField
              label="Custom kind"
              mono
              placeholder="mail.send"
              autoCapitalize="none"
              autoComplete="off"
              spellCheck={false}
              maxLength={63}
              error={problems.otherKind ?? null}
              value={draft.otherKind}
              onValue={(otherKind) => change({ otherKind })}
            />
          )}
        </div>
        <p className="text-xs text-soft">
          {KIND_EXAMPLES[draft.choice]?.meaning ?? 'An external worker that you provide claims and runs the job through the REST or tRPC API.'}
        </p>
        {draft.choice === 'command.run' && commands !== null && <AllowedCommands commands={commands} />}
      </div>
      <TextArea
        label="Payload (JSON)"
        hint="The input that is passed to the job. The maximum size is 256 KiB."
        rows={7}
        error={problems.payload ?? null}
        value={draft.payload}
        onValue={(payload) => change({ payload })}
      />
      <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-2">
        <TextField
          label="Queue"
          hint="The queue is created if it does not exist."
          mono
          autoCapitalize="none"
          autoComplete="off"
          spellCheck={false}
          maxLength={63}
          error={problems.queue ?? null}
          value={draft.queue}
          onValue={(queue) => change({ queue })}
        />
        {withDelay && (
          <TextField
            label="Delay"
            hint="For example 30s, 15m, 6h or 7d. Leave empty to run the job as soon as a worker is free."
            mono
            autoCapitalize="none"
            autoComplete="off"
            spellCheck={false}
            error={problems.delay ?? null}
            value={draft.delay}
            onValue={(delay) => change({ delay })}
          />
        )}
        <SelectField size="normal" label="Priority" options={priorityOptions} value={draft.priority} onValue={(priority) => change({ priority })} />
        <SelectField
          size="normal"
          label="Runs on"
          options={[{ value: '', label: 'Any replica' }, ...replicas.map((name) => ({ value: name, label: `Only ${name}` }))]}
          value={draft.replica}
          onValue={(replica) => change({ replica })}
        />
      </div>
    </>
  );
};

const AllowedCommands = ({ commands }: { readonly commands: readonly string[] }) => (
  <p className="text-xs text-soft">
    {commands.length === 0
      ? 'No commands are allowed on any replica yet. List the allowed commands in the configuration key '
      : 'Commands allowed on at least one replica: '}
    <code className="font-mono wrap-anywhere">{commands.length === 0 ? 'workers.commands' : commands.join(', ')}</code>.
  </p>
);

const PAGE = 200;

/** Commands that some replica allows; null: not known yet, or not told by all. */
const useAllowedCommands = (): readonly string[] | null => {
  const trpc = useTRPC();
  const { data } = useQuery(trpc.workers.list.queryOptions({ limit: PAGE }));
  const replicas = data?.workers.filter(({ type }) => type === 'replica') ?? [];
  if (replicas.length === 0 || replicas.some(({ commands }) => commands === null)) return null;
  return [...new Set(replicas.flatMap(({ commands }) => commands ?? []))].sort();
};
