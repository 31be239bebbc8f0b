// Small components shared by the pages for VMs, nodes, storage, images and networks: links, error and job notices,
// usage meters and table helpers.

import type { Job } from '@quorate/core/api/jobs';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { LoaderCircle } from 'lucide-react';
import { type ReactNode, useEffect, useEffectEvent } from 'react';
import { useApi } from '../lib/api-context';
import type { ApiFailure } from '../lib/api-failure';
import { useComputeMutation, useJob, useRefreshCompute } from '../lib/compute-queries';
import { capitalizeSentence } from '../lib/format';
import { pageLink, type VmTab } from '../lib/page-link';
import { useIsMember } from '../lib/project-context';
import { replaceSteps } from '../lib/replace-steps';
import { Button } from '../ui/button';
import { Notice } from '../ui/notice';
import { ProgressBar } from '../ui/progress-bar';
import { FailureDetails, FailureNotice } from './failure-notice';
import { getUncancelableReason } from './jobs/uncancelable-reason';
import { usePageContext } from './page-context';
import { PageLink } from './page-link';
import { TextWithTimes } from './text-with-times';

export const LINK_CLASSES = 'rounded-sm font-medium text-accent underline underline-offset-4';
export const ENABLE_NODE_COMMAND = 'sudo quorated node enable';

/**
 * Hints for the dashboard, by error code. They replace default hints that refer to CLI commands, and are also used for
 * job errors that have no hint.
 */
const DASHBOARD_HINTS: Readonly<Record<string, string>> = {
  NODE_UNREACHABLE: 'On the Hosts page, check that the host is running and can reach the other hosts.',
  NODE_UNSCHEDULABLE: 'Request fewer resources, choose another host or storage pool, or add capacity to a host.',
  QEMU_MISSING: `Run "${ENABLE_NODE_COMMAND}" on the host to install QEMU.`,
  QEMU_FAILED: 'QEMU reported this error. Fix the cause and try again.',
  VM_BUSY: 'Wait for the running job on this VM to finish, or cancel the job.',
  VM_SHUTDOWN_TIMEOUT: 'Shut down the guest from its console, retry with a longer timeout, or power off the VM.',
  POOL_FULL: 'Free up space in the storage pool, choose another pool, or migrate a VM to another pool.',
  POOL_UNUSABLE:
    'Check that the directory of the storage pool exists on the host, is mounted, and is writable by Quorate.',
  IMAGE_INVALID: 'Use a qcow2, raw or ISO file that does not refer to a backing file or any other external file.',
};

export const Code = ({ children }: { readonly children: ReactNode }) => (
  <code className="rounded-sm bg-raised px-1 font-mono text-xs">{children}</code>
);

/** Returns the path of a VM's page, optionally with a tab selected. */
export const vmPagePath = (name: string, tab?: VmTab): string => pageLink('/vms', { name, tab });

export const VmLink = ({ name }: { readonly name: string }) => (
  <PageLink href={vmPagePath(name)} className={LINK_CLASSES}>
    {name}
  </PageLink>
);

/** Links to a page of the cluster administration. A member, who cannot open that page, sees only the text. */
export const ClusterLink = ({ href, children }: { readonly href: string; readonly children: ReactNode }) =>
  useIsMember() ? (
    <span>{children}</span>
  ) : (
    <PageLink href={href} className={LINK_CLASSES}>
      {children}
    </PageLink>
  );

const MAX_VM_LINKS = 5;

/** Shows links to the first few VMs, followed by the number of remaining VMs. */
export const VmLinks = ({ names }: { readonly names: readonly string[] }) => (
  <span className="flex flex-wrap gap-x-2 gap-y-1">
    {names.length === 0 && <span className="text-faint">none</span>}
    {names.slice(0, MAX_VM_LINKS).map((name) => (
      <VmLink key={name} name={name} />
    ))}
    {names.length > MAX_VM_LINKS && <span className="text-soft">and {names.length - MAX_VM_LINKS} more</span>}
  </span>
);

/** Shows a failed API call with the hint for the compute pages. Renders nothing if `failure` is null. */
export const ComputeFailure = ({
  failure,
  errorTitle,
}: {
  readonly failure: ApiFailure | null;
  readonly errorTitle: string;
}) =>
  failure && <FailureNotice failure={failure} errorTitle={errorTitle} hint={DASHBOARD_HINTS[failure.code] ?? null} />;

type JobFailureProps = {
  readonly title: string;
  readonly jobId: string;
  readonly error: NonNullable<Job['error']>;
  readonly children?: ReactNode;
};

/** Shows the error of a failed job, with a hint and a link to the job. */
export const JobFailure = ({ title, jobId, error: { code, message, hint, steps }, children }: JobFailureProps) => (
  <Notice tone="critical" role="status" title={title}>
    <p className="wrap-anywhere">
      <TextWithTimes text={withFinalPeriod(capitalizeSentence(message))} steps={steps} />{' '}
      <span className="text-soft">
        {hint === undefined ? DASHBOARD_HINTS[code] : <TextWithTimes text={hint} steps={steps} />}
      </span>
    </p>
    <div className="flex flex-wrap items-center gap-x-3 gap-y-2 text-xs">
      {children}
      <FailureDetails failure={{ code: code as ApiFailure['code'], message, hint: '', requestId: '' }} />
      <PageLink href={pageLink('/jobs', { id: jobId })} className="text-soft underline underline-offset-4">
        View job
      </PageLink>
    </div>
  </Notice>
);

type JobNoticeProps = {
  readonly jobId: string;
  /** The title that describes the running job, such as "Migrating web". */
  readonly title: string;
  /** Renders the content to show after the job has succeeded. By default nothing is shown. */
  readonly renderSuccess?: (job: Job) => ReactNode;
  /** Hides the job's error, because another component shows it. */
  readonly hideFailure?: boolean;
};

/** Shows the progress of a job with a cancel button, and then its result. */
export const JobNotice = ({ jobId, title, renderSuccess, hideFailure = false }: JobNoticeProps) => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('developer');
  const job = useJob(jobId).data;
  const cancel = useComputeMutation({
    run: (_input: undefined, idempotency) => api.jobs.cancel.mutate({ id: jobId }, idempotency),
  });
  const isFinished = job !== undefined && isJobSettled(job.phase);
  const refresh = useEffectEvent(useRefreshCompute());
  useEffect(() => {
    if (isFinished) refresh();
  }, [isFinished]);
  if (job?.phase === 'succeeded') return renderSuccess?.(job);
  if (isFinished)
    return (
      !hideFailure &&
      job.phase !== 'cancelled' &&
      job.error && <JobFailure title={`${title} failed`} jobId={jobId} error={job.error} />
    );
  const cancelButton = (
    <Button
      size="small"
      aria-label={`Cancel: ${title}`}
      disabledReason={disabledReason ?? (job === undefined ? null : getUncancelableReason(job))}
      busy={cancel.isPending}
      onClick={() => cancel.mutate(undefined)}
    >
      Cancel
    </Button>
  );
  return (
    <Notice tone="info" icon={LoaderCircle} role="status" title={title} actions={cancelButton}>
      <p className="wrap-anywhere">
        {cancel.isSuccess && !job?.isUndoing ? 'Cancellation requested.' : capitalizeSentence(describeProgress(job))}
      </p>
      <ProgressBar label={title} percent={job?.progress?.percent ?? null} />
      <ComputeFailure failure={cancel.failure} errorTitle="Failed to cancel the job" />
    </Notice>
  );
};

const describeProgress = (job: Job | undefined): string => {
  if (job?.phase === 'retrying' && job.error) return `${job.error.message}; retrying`;
  if (job?.isUndoing) return 'undoing the changes';
  if (job?.phase === 'running') return job.progress?.message ?? 'in progress';
  return job?.waitsFor ? `waiting for ${replaceSteps(job.waitsFor, job.waitSteps)}` : 'queued';
};

/** Shows resource usage as text and as a bar. The bar changes color above 90%. */
export const Meter = ({
  label,
  used,
  total,
  children,
}: {
  readonly label: string;
  readonly used: number;
  readonly total: number;
  readonly children: ReactNode;
}) => (
  <div className="flex w-fit min-w-28 flex-col gap-1">
    <span className="whitespace-nowrap tabular-nums">{children}</span>
    <ProgressBar
      label={label}
      percent={total === 0 ? 0 : Math.min(100, (100 * used) / total)}
      tone={used > 0.9 * total ? 'warning' : 'accent'}
    />
  </div>
);

type RowButtonProps = {
  readonly verb: string;
  /** The name of the row's resource, which is added to the accessible name. */
  readonly name: string;
  readonly disabledReason: string | null;
  readonly isDanger?: boolean;
  readonly onClick: () => void;
};

/** A small action button for a table row. Screen readers announce "Delete…" as, for example, "Delete web…". */
export const RowButton = ({ verb, name, disabledReason, isDanger, onClick }: RowButtonProps) => (
  <Button
    size="small"
    variant={isDanger ? 'quiet-danger' : 'quiet'}
    aria-label={labelWithName(verb, name)}
    disabledReason={disabledReason}
    onClick={onClick}
  >
    {verb}
  </Button>
);

/** Appends a period unless the text already ends with a period, an exclamation mark or a question mark. */
const withFinalPeriod = (text: string): string => (/[.!?]$/.test(text) ? text : `${text}.`);

/** Adds a name to a button's label and keeps the ellipsis at the end: "Delete…" becomes "Delete web…". */
const labelWithName = (label: string, name: string): string =>
  label.endsWith('…') ? `${label.slice(0, -1)} ${name}…` : `${label} ${name}`;
