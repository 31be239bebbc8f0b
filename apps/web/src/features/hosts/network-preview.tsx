'use client';

// The preview of a network change, and the progress of its job.

import { DEFAULT_TRIAL_SECONDS } from '@quorate/core/api/host-networks';
import type { NetworkPlan } from '@quorate/core/hosts/network/plan';
import { CHANGE_ACTIONS, describeSafety } from '@quorate/core/hosts/network/text';
import { isJobSettled } from '@quorate/core/jobs/phase';
import { useQuery } from '@tanstack/react-query';
import { Network } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { useTRPC } from '../../lib/api-context';
import { capitalizeSentence } from '../../lib/format';
import { Notice } from '../../ui/notice';
import { WarningText } from '../../ui/warning-text';

const POLL_MS = 1_000;

export const PlanChanges = ({ plan }: { readonly plan: NetworkPlan }) => (
  <>
    <ul aria-label={`Changes on ${plan.host}`} className="flex flex-col gap-2">
      {plan.changes.map(({ name, action, settings }) => (
        <li key={name}>
          <span className="font-medium">
            {CHANGE_ACTIONS[action]} {name}
          </span>
          {settings.map(({ setting, before, after }) => (
            <span key={setting} className="block pl-4 font-mono text-xs wrap-anywhere">
              {setting}: {before && `${before} → `}
              {after || 'none'}
            </span>
          ))}
        </li>
      ))}
    </ul>
    {plan.warnings.map((warning) => (
      <WarningText key={warning}>{warning}</WarningText>
    ))}
  </>
);

type ApplyProps = {
  readonly plan: NetworkPlan;
  readonly onStarted: (jobId: string) => void;
  readonly onClose: () => void;
};

export const ApplyNetworkDialog = ({ plan, onStarted, onClose }: ApplyProps) => (
  <ConfirmDialog
    title={`Change the network of ${plan.host}?`}
    verb="Apply"
    cancelLabel="Back"
    icon={Network}
    variant="primary"
    rule="admin"
    disabledReason={plan.changes.length === 0 ? 'The host already has this configuration.' : null}
    request={(api) => api.hostNetworks.change.mutate}
    input={{ name: plan.host, config: plan.config, baseRevision: plan.baseRevision }}
    refresh={(trpc) => [trpc.hosts.pathFilter()]}
    errorTitle="Failed to start the change"
    onDone={({ jobId }) => onStarted(jobId)}
    onClose={onClose}
  >
    {plan.changes.length === 0 ? (
      <p>The host already has this configuration.</p>
    ) : (
      <>
        <PlanChanges plan={plan} />
        <Consequences lines={describeSafety([plan], DEFAULT_TRIAL_SECONDS)} />
        <details>
          <summary className="w-fit rounded-sm font-medium text-accent select-none">Files of systemd-networkd</summary>
          {plan.files.map(({ name, text }) => (
            <pre
              key={name}
              className="mt-2 rounded-md bg-raised p-2 font-mono text-xs whitespace-pre-wrap wrap-anywhere"
            >
              {`/etc/systemd/network/${name}\n\n${text ?? 'This file is deleted.'}`}
            </pre>
          ))}
        </details>
      </>
    )}
  </ConfirmDialog>
);

/** Polls the job of a network change until it has ended. */
export const useNetworkJob = (id: string | null) =>
  useQuery(
    useTRPC().jobs.show.queryOptions(
      { id: id ?? '' },
      {
        enabled: id !== null,
        refetchInterval: ({ state }) => !(state.data && isJobSettled(state.data.phase)) && POLL_MS,
      },
    ),
  ).data;

type JobNoticeProps = { readonly job: ReturnType<typeof useNetworkJob>; readonly success: string };

export const NetworkJobNotice = ({ job, success }: JobNoticeProps) => {
  if (job?.phase === 'succeeded') return <Notice tone="ok" role="status" title={success} />;
  if (job !== undefined && isJobSettled(job.phase))
    return (
      <Notice tone="critical" role="alert" title="The network change did not succeed">
        <p>
          {capitalizeSentence(job.error?.message ?? 'the job was canceled')}{' '}
          <span className="text-soft">{job.error?.hint}</span>
        </p>
      </Notice>
    );
  return (
    <Notice tone="info" role="status" title="The network is being changed">
      {capitalizeSentence(job?.progress?.message || 'waiting for the job')}
    </Notice>
  );
};
