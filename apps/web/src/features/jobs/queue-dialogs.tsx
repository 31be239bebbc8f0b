'use client';

import type { Queue } from '@quorate/core/api/jobs';
import { useQueryClient } from '@tanstack/react-query';
import { Pause, Play, Save, Waves } from 'lucide-react';
import { useId, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatCount, formatPlural } from '../../lib/format';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { TextField } from '../../ui/text-field';
import type { QueueAction } from './queue-item';
import { readLimit } from './queue-limits';

type QueueDialogProps = {
  readonly action: QueueAction;
  /** As it was when the dialog opened. */
  readonly queue: Queue;
  readonly refusal: string | null;
  readonly onClose: () => void;
  readonly onDone: (news: string) => void;
};

/** Asks before a queue is held or opened, and edits its limits. */
export const QueueDialog = (props: QueueDialogProps) =>
  props.action === 'limits' ? <LimitsDialog {...props} /> : <HoldDialog {...props} action={props.action} />;

/** How long the dialog waits for what runs; then it says how much is left. */
const DRAIN_WAIT = '10s';

const plans = {
  pause: { icon: Pause, verb: 'Pause', done: 'was paused' },
  resume: { icon: Play, verb: 'Resume', done: 'was resumed' },
  drain: { icon: Waves, verb: 'Drain', done: 'was drained' },
} as const;

const HoldDialog = ({ action, queue, refusal, onClose, onDone }: QueueDialogProps & { readonly action: Exclude<QueueAction, 'limits'> }) => {
  const { queues } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const change = useChange({
    run: async (input: { readonly name: string }, once) => {
      if (action !== 'drain') return { ...(await queues[action].mutate(input, once)), running: 0 };
      const { queue: after, running } = await queues.drain.mutate({ ...input, wait: DRAIN_WAIT }, once);
      return { ...after, running };
    },
    onSettled: () => void queryClient.invalidateQueries(trpc.jobs.queues.pathFilter()),
  });
  const { icon, verb, done } = plans[action];
  return (
    <ConfirmDialog
      title={`${verb} queue ${queue.name}?`}
      name={null}
      verb={`${verb} queue`}
      icon={icon}
      look="primary"
      refusal={refusal}
      busy={change.isPending}
      failure={change.failure}
      what={`Failed to ${action} queue ${queue.name}`}
      onConfirm={() =>
        change.mutate(
          { name: queue.name },
          {
            onSuccess: ({ running }) =>
              onDone(
                running === 0
                  ? `Queue ${queue.name} ${done}.`
                  : `Queue ${queue.name} was paused. ${formatPlural(running, 'job')} ${running === 1 ? 'is' : 'are'} still running.`,
              ),
          },
        )
      }
      onClose={onClose}
    >
      <ul aria-label="Consequences" className="flex list-disc flex-col gap-1 pl-5 text-soft">
        {consequencesOf(action, queue).map((text) => (
          <li key={text}>{text}</li>
        ))}
      </ul>
    </ConfirmDialog>
  );
};

const consequencesOf = (action: Exclude<QueueAction, 'limits'>, { counts }: Queue): readonly string[] => {
  const running = counts.running ?? 0;
  const queued = counts.queued ?? 0;
  const runs =
    running === 0
      ? 'No jobs in this queue are running.'
      : `${formatCount(running)} ${running === 1 ? 'job in this queue is' : 'jobs in this queue are'} running.`;
  if (action === 'resume')
    return [
      queued === 0
        ? 'No jobs are waiting in this queue.'
        : `${formatCount(queued)} waiting ${queued === 1 ? 'job' : 'jobs'} will be available to workers immediately.`,
    ];
  const taken = 'New jobs are still accepted and wait in the queue.';
  if (action === 'pause') return ['Workers will not start jobs from this queue until it is resumed.', `${runs} Running jobs are allowed to finish.`, taken];
  return [
    'Workers will not start jobs from this queue. Quorate waits up to 10 seconds for running jobs to finish, then reports how many are still running.',
    runs,
    `${taken} The queue stays paused until you resume it.`,
  ];
};

const LimitsDialog = ({ queue, refusal, onClose, onDone }: QueueDialogProps) => {
  const { queues } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const formId = useId();
  const [cluster, setCluster] = useState(queue.concurrency.cluster?.toString() ?? '');
  const [replica, setReplica] = useState(queue.concurrency.replica?.toString() ?? '');
  const change = useChange({
    run: (input: { readonly name: string; readonly cluster: number | null; readonly replica: number | null }, once) => queues.change.mutate(input, once),
    onSettled: () => void queryClient.invalidateQueries(trpc.jobs.queues.pathFilter()),
  });
  const limits = { cluster: readLimit(cluster), replica: readLimit(replica) };
  const submit = (): void => {
    if (refusal !== null || change.isPending || !limits.cluster.ok || !limits.replica.ok) return;
    change.mutate(
      { name: queue.name, cluster: limits.cluster.value, replica: limits.replica.value },
      { onSuccess: () => onDone(`The concurrency limits of queue ${queue.name} were updated.`) },
    );
  };
  const field = { mono: true, inputMode: 'numeric', autoComplete: 'off', placeholder: 'Unlimited' } as const;
  return (
    <Dialog
      open
      onClose={onClose}
      title={`Concurrency limits for queue ${queue.name}`}
      description="Set how many jobs from this queue can run concurrently. Jobs that are already running are allowed to finish."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" form={formId} look="primary" icon={Save} disabledReason={refusal} busy={change.isPending}>
            Save
          </Button>
        </>
      }
    >
      <form
        id={formId}
        noValidate
        className="grid grid-cols-1 items-start gap-4 sm:grid-cols-2"
        onSubmit={(event) => {
          event.preventDefault();
          submit();
        }}
      >
        <TextField
          {...field}
          label="Cluster-wide limit"
          hint="Leave empty for no limit."
          error={limits.cluster.ok ? null : limits.cluster.problem}
          value={cluster}
          onValue={setCluster}
        />
        <TextField
          {...field}
          label="Per-replica limit"
          hint="Leave empty for no limit."
          error={limits.replica.ok ? null : limits.replica.problem}
          value={replica}
          onValue={setReplica}
        />
      </form>
      {change.failure && <FailureNotice failure={change.failure} what="Failed to update the concurrency limits" />}
    </Dialog>
  );
};
