'use client';

import type { Job } from '@quorate/core/api/jobs';
import type { Forward } from '@quorate/core/compute/vm';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { LoaderCircle } from 'lucide-react';
import { type ReactNode, useEffect, useEffectEvent } from 'react';
import { useApi } from '../lib/api-context';
import type { ApiFailure } from '../lib/api-failure';
import { useComputeChange, useJob, useRefresh } from '../lib/compute-queries';
import { beginSentence } from '../lib/format';
import { Button } from '../ui/button';
import { Notice } from '../ui/notice';
import { ProgressBar } from '../ui/progress-bar';
import { ActionsHead, Head } from '../ui/table';
import { FailureFacts, FailureNotice } from './failure-notice';
import { useFrame } from './frame';
import { PageLink } from './page-link';

export const LINK = 'rounded-sm font-medium text-accent underline underline-offset-4';
export const ENABLE_NODE = 'sudo quorated node enable';

/** What to do on the page, where the remedy of a code names a command; a job keeps none at all. */
const REMEDIES: Readonly<Record<string, string>> = {
  NODE_UNREACHABLE: 'On the Nodes page, check that the node is running and can reach the replicas.',
  NODE_UNSCHEDULABLE: 'Request fewer resources, choose another node or storage pool, or add capacity to a node.',
  QEMU_MISSING: `Run "${ENABLE_NODE}" on the node to install QEMU.`,
  QEMU_FAILED: 'QEMU reported this error. Fix the cause and try again.',
  VM_BUSY: 'Wait for the running job on this VM to finish, or cancel the job.',
  VM_SHUTDOWN_TIMEOUT: 'Shut down the guest from its console, retry with a longer timeout, or power off the VM.',
  POOL_FULL: 'Free up space in the storage pool, choose another pool, or migrate a VM to another pool.',
  BACKUP_UNAUTHENTICATED:
    'Choose another backup. If you trust this backup, an administrator can override the signature check in the restore dialog.',
  POOL_UNUSABLE:
    'Check that the directory of the storage pool exists on the node, is mounted, and is writable by Quorate.',
  IMAGE_INVALID: 'Use a qcow2, raw or ISO file that does not refer to a backing file or any other external file.',
};

export const Code = ({ children }: { readonly children: ReactNode }) => (
  <code className="rounded-sm bg-raised px-1 font-mono text-xs">{children}</code>
);

export const machineAddress = (name: string, tab?: string): string =>
  `/vms?name=${encodeURIComponent(name)}${tab ? `&tab=${tab}` : ''}`;

export const MachineLink = ({ name }: { readonly name: string }) => (
  <PageLink href={machineAddress(name)} className={LINK}>
    {name}
  </PageLink>
);

const MOST_NAMED = 5;

/** The first few, and how many more. */
export const MachineLinks = ({ names }: { readonly names: readonly string[] }) => (
  <span className="flex flex-wrap gap-x-2 gap-y-1">
    {names.length === 0 && <span className="text-faint">none</span>}
    {names.slice(0, MOST_NAMED).map((name) => (
      <MachineLink key={name} name={name} />
    ))}
    {names.length > MOST_NAMED && <span className="text-soft">and {names.length - MOST_NAMED} more</span>}
  </span>
);

/** "2222:22", "53:53/udp": as it is typed. */
export const formatForward = ({ protocol, hostPort, guestPort }: Forward): string =>
  `${hostPort}:${guestPort}${protocol === 'udp' ? '/udp' : ''}`;

export const ComputeFailure = ({ failure, what }: { readonly failure: ApiFailure | null; readonly what: string }) =>
  failure && <FailureNotice failure={failure} what={what} hint={REMEDIES[failure.code] ?? null} />;

type JobFailureProps = {
  readonly title: string;
  readonly jobId: string;
  readonly error: NonNullable<Job['error']>;
  readonly children?: ReactNode;
};

/** Why a job did not do its work, and what to do. */
export const JobFailure = ({ title, jobId, error: { code, message, hint }, children }: JobFailureProps) => (
  <Notice tone="critical" role="status" title={title}>
    <p className="wrap-anywhere">
      {withFinalPeriod(beginSentence(message))} <span className="text-soft">{hint ?? REMEDIES[code]}</span>
    </p>
    <div className="flex flex-wrap items-center gap-x-3 gap-y-2 text-xs">
      {children}
      <FailureFacts failure={{ code: code as ApiFailure['code'], message, hint: '', requestId: '' }} />
      <PageLink href={`/jobs?id=${jobId}`} className="text-soft underline underline-offset-4">
        View job
      </PageLink>
    </div>
  </Notice>
);

type JobNoticeProps = {
  readonly jobId: string;
  /** "Moving web". */
  readonly doing: string;
  /** Once it has succeeded; absent: nothing. */
  readonly done?: (job: Job) => ReactNode;
  /** Its failure is told elsewhere. */
  readonly isQuiet?: boolean;
};

/** A job that somebody waits for: how far it is, a way to cancel it, how it ended. */
export const JobNotice = ({ jobId, doing, done, isQuiet = false }: JobNoticeProps) => {
  const api = useApi();
  const refusal = useFrame().refusalFor('operator');
  const job = useJob(jobId).data;
  const cancel = useComputeChange({ run: (_input: undefined, once) => api.jobs.cancel.mutate({ id: jobId }, once) });
  const isOver = job !== undefined && isJobSettled(job.phase);
  const refresh = useEffectEvent(useRefresh());
  useEffect(() => {
    if (isOver) refresh();
  }, [isOver]);
  if (job?.phase === 'succeeded') return done?.(job);
  if (isOver)
    return (
      !isQuiet &&
      job.phase !== 'cancelled' &&
      job.error && <JobFailure title={`${doing} failed`} jobId={jobId} error={job.error} />
    );
  const stop = (
    <Button
      size="small"
      aria-label={`Cancel: ${doing}`}
      disabledReason={refusal}
      busy={cancel.isPending}
      onClick={() => cancel.mutate(undefined)}
    >
      Cancel
    </Button>
  );
  return (
    <Notice tone="info" icon={LoaderCircle} role="status" title={doing} actions={stop}>
      <p className="wrap-anywhere">
        {cancel.isSuccess ? 'Cancellation requested.' : beginSentence(progressWords(job))}
      </p>
      <ProgressBar label={doing} percent={job?.progress?.percent ?? null} />
      <ComputeFailure failure={cancel.failure} what="Failed to cancel the job" />
    </Notice>
  );
};

const progressWords = (job: Job | undefined): string => {
  if (job?.phase === 'retrying' && job.error) return `${job.error.message}; retrying`;
  if (job?.phase === 'running') return job.progress?.message ?? 'in progress';
  return job?.waitsFor ? `waiting for ${job.waitsFor}` : 'queued';
};

/** How much of something is taken: in words, and as a bar. */
export const Meter = ({
  label,
  used,
  all,
  children,
}: {
  readonly label: string;
  readonly used: number;
  readonly all: number;
  readonly children: ReactNode;
}) => (
  <div className="flex w-fit min-w-28 flex-col gap-1">
    <span className="whitespace-nowrap tabular-nums">{children}</span>
    <ProgressBar
      label={label}
      percent={all === 0 ? 0 : Math.min(100, (100 * used) / all)}
      tone={used > 0.9 * all ? 'warning' : 'accent'}
    />
  </div>
);

type RowButtonProps = {
  readonly verb: string;
  /** What it is done to, for who does not see the row. */
  readonly name: string;
  readonly refusal: string | null;
  readonly isDanger?: boolean;
  readonly onClick: () => void;
};

/** "Delete…" is read as "Delete web…". */
export const RowButton = ({ verb, name, refusal, isDanger, onClick }: RowButtonProps) => (
  <Button
    size="small"
    look={isDanger ? 'quiet-danger' : 'quiet'}
    aria-label={labelWithName(verb, name)}
    disabledReason={refusal}
    onClick={onClick}
  >
    {verb}
  </Button>
);

/** The heads of a table that needs nothing but their names; `actions`: and the column of what can be done with a row. */
export const Heads = ({
  names,
  actions = false,
}: {
  readonly names: readonly string[];
  readonly actions?: boolean;
}) => (
  <>
    {names.map((name) => (
      <Head key={name}>{name}</Head>
    ))}
    {actions && <ActionsHead />}
  </>
);

/** Appends a period unless the text already ends with a period, an exclamation mark or a question mark. */
const withFinalPeriod = (text: string): string => (/[.!?]$/.test(text) ? text : `${text}.`);

/** Adds a name to a button's label and keeps the ellipsis at the end: "Delete…" becomes "Delete web…". */
const labelWithName = (label: string, name: string): string =>
  label.endsWith('…') ? `${label.slice(0, -1)} ${name}…` : `${label} ${name}`;
