'use client';

import type { UpgradeStatus } from '@quorate/core/api/upgrade';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { ArrowUpCircle, Pause, Play } from 'lucide-react';
import { Suspense, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { createLazyComponent } from '../../lib/lazy-component';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { formatRound, getUpgradeBadge } from './describe-upgrade';
import { upgradeQuery } from './upgrade-queries';

const upgradeDialog = createLazyComponent(() => import('./upgrade-dialog').then((file) => file.UpgradeDialog));

/**
 * Shows the progress of the most recent rolling upgrade of etcd and Quorate, with buttons to plan, pause and resume an
 * upgrade.
 */
export const UpgradePanel = ({
  disabledReason,
}: {
  /** The reason why the user cannot control upgrades now, or null. */ readonly disabledReason: string | null;
}) => {
  const { data, error } = useQuery(upgradeQuery(useTRPC()));
  const [isOpen, setOpen] = useState(false);
  const upgrade = data?.upgrade ?? null;
  const isRunning = upgrade?.state === 'running';
  const { tone, label } = getUpgradeBadge(upgrade);
  return (
    <Panel
      id="upgrade"
      title="Upgrade"
      note="rolling upgrade of etcd and Quorate"
      actions={
        <>
          {upgrade !== null && upgrade.state !== 'done' && (
            <PauseResumeButton upgrade={upgrade} disabledReason={disabledReason} />
          )}
          <Button
            size="small"
            icon={ArrowUpCircle}
            disabledReason={disabledReason ?? (isRunning ? 'An upgrade is in progress.' : null)}
            onClick={() => setOpen(true)}
          >
            Plan upgrade
          </Button>
        </>
      }
    >
      <div className="flex flex-col gap-4">
        {error && (
          <FailureNotice tone="warning" failure={toApiFailure(error)} errorTitle="Failed to load the upgrade status" />
        )}
        <p className="flex flex-wrap items-center gap-x-3 gap-y-1">
          <span className="font-medium">Last upgrade</span>
          <StatusLabel tone={tone} pill>
            {label}
          </StatusLabel>
          {upgrade && (
            <span className="text-xs text-faint wrap-anywhere">
              started <TimeText at={upgrade.startedAt} /> by {upgrade.startedBy}
            </span>
          )}
        </p>
        {upgrade && upgrade.state !== 'done' && <UpgradeProgress upgrade={upgrade} />}
      </div>
      <Suspense>
        {isOpen && <upgradeDialog.Component disabledReason={disabledReason} onClose={() => setOpen(false)} />}
      </Suspense>
    </Panel>
  );
};

const UpgradeProgress = ({
  upgrade: { rounds, now: currentActivity, replicas },
}: {
  readonly upgrade: UpgradeStatus;
}) => (
  <>
    <ol className="flex flex-col gap-1" aria-label="Upgrade progress">
      {rounds.map((round) => (
        <li
          key={`${round.program} ${round.version}`}
          className={round.state === 'next' ? 'text-faint' : round.state === 'done' ? 'text-soft' : 'font-medium'}
          aria-current={round.state === 'now' ? 'step' : undefined}
        >
          {formatRound(round)}
          {round.state === 'done' && ': completed'}
          {round.state === 'now' && currentActivity && (
            <span role="status" className="font-normal text-soft wrap-anywhere">
              : {currentActivity}
            </span>
          )}
        </li>
      ))}
    </ol>
    <DataTable
      label="Upgrade status by replica"
      isWide
      rows={replicas}
      getRowId={({ memberId }) => memberId}
      columns={[
        {
          header: 'Replica',
          cell: ({ memberId, name }) => name || memberId,
          sortValue: ({ memberId, name }) => name || memberId,
        },
        { header: 'Quorate', cell: ({ quorate }) => quorate ?? 'Unknown', sortValue: ({ quorate }) => quorate },
        { header: 'etcd', cell: ({ etcd }) => etcd ?? 'Unknown', sortValue: ({ etcd }) => etcd },
        {
          header: 'Current step',
          cell: ({ isReachable, isStepComplete: isUpgraded }) => (
            <StatusLabel tone={isUpgraded ? 'ok' : isReachable ? 'neutral' : 'warning'}>
              {isUpgraded ? 'Completed' : isReachable ? 'Pending' : 'Unreachable'}
            </StatusLabel>
          ),
          sortValue: ({ isStepComplete: isUpgraded }) => isUpgraded,
        },
      ]}
    />
  </>
);

const PauseResumeButton = ({
  upgrade,
  disabledReason,
}: {
  readonly upgrade: UpgradeStatus;
  readonly disabledReason: string | null;
}) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const isRunning = upgrade.state === 'running';
  const mutation = useApiMutation({
    run: (_: undefined, idempotency) => api.upgrade[isRunning ? 'pause' : 'resume'].mutate(undefined, idempotency),
    onSettled: () => queryClient.invalidateQueries(trpc.upgrade.pathFilter()),
  });
  return (
    <>
      {mutation.failure && (
        <FailureNotice
          failure={mutation.failure}
          errorTitle={isRunning ? 'Failed to pause the upgrade' : 'Failed to resume the upgrade'}
        />
      )}
      <Button
        size="small"
        icon={isRunning ? Pause : Play}
        busy={mutation.isPending}
        disabledReason={disabledReason}
        onClick={() => mutation.mutate(undefined)}
      >
        {isRunning ? 'Pause' : 'Resume'}
      </Button>
    </>
  );
};
