'use client';

import type { UpgradeStatus } from '@quorate/core/api/upgrade';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { ArrowUpCircle, Pause, Play } from 'lucide-react';
import { Suspense, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { createLazyPart } from '../../lib/lazy-part';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { ToneMark } from '../../ui/tone-mark';
import { roundWords, upgradeMark } from './describe-upgrade';
import { upgradeQuery } from './upgrade-queries';

const dialog = createLazyPart(() => import('./upgrade-dialog').then((file) => file.UpgradeDialog));

/** etcd and Quorate on every replica: how far an upgrade is, and the way to begin one. */
export const UpgradePanel = ({
  refusal,
}: {
  /** Why this reader may not; null when they may. */ readonly refusal: string | null;
}) => {
  const { data, error } = useQuery(upgradeQuery(useTRPC()));
  const [isOpen, setOpen] = useState(false);
  const upgrade = data?.upgrade ?? null;
  const isBusy = upgrade?.state === 'running';
  const { tone, mark } = upgradeMark(upgrade);
  return (
    <Panel
      id="upgrade"
      title="Upgrade"
      note="rolling upgrade of etcd and Quorate"
      actions={
        <>
          {upgrade !== null && upgrade.state !== 'done' && <HoldButton upgrade={upgrade} refusal={refusal} />}
          <Button
            size="small"
            icon={ArrowUpCircle}
            disabledReason={refusal ?? (isBusy ? 'An upgrade is in progress.' : null)}
            onClick={() => setOpen(true)}
          >
            Plan upgrade
          </Button>
        </>
      }
    >
      <div className="flex flex-col gap-4">
        {error && (
          <FailureNotice tone="warning" failure={readFailure(error)} what="Failed to load the upgrade status" />
        )}
        <p className="flex flex-wrap items-baseline gap-x-3 gap-y-1">
          <span className="font-medium">Last upgrade</span>
          <ToneMark tone={tone} pill>
            {mark}
          </ToneMark>
          {upgrade && (
            <span className="text-xs text-faint wrap-anywhere">
              started <TimeText at={upgrade.startedAt} /> by {upgrade.startedBy}
            </span>
          )}
        </p>
        {upgrade && upgrade.state !== 'done' && <Progress upgrade={upgrade} />}
      </div>
      <Suspense>{isOpen && <dialog.Part refusal={refusal} onClose={() => setOpen(false)} />}</Suspense>
    </Panel>
  );
};

const Progress = ({ upgrade: { rounds, now, replicas } }: { readonly upgrade: UpgradeStatus }) => (
  <>
    <ol className="flex flex-col gap-1" aria-label="Upgrade progress">
      {rounds.map((round) => (
        <li
          key={`${round.program} ${round.version}`}
          className={round.state === 'next' ? 'text-faint' : round.state === 'done' ? 'text-soft' : 'font-medium'}
          aria-current={round.state === 'now' ? 'step' : undefined}
        >
          {roundWords(round)}
          {round.state === 'done' && ': completed'}
          {round.state === 'now' && now && (
            <span role="status" className="font-normal text-soft wrap-anywhere">
              : {now}
            </span>
          )}
        </li>
      ))}
    </ol>
    <Table
      label="Upgrade status by replica"
      head={
        <>
          <Head>Replica</Head>
          <Head>Quorate</Head>
          <Head>etcd</Head>
          <Head>Current step</Head>
        </>
      }
    >
      {replicas.map(({ memberId, name, isReachable, quorate, etcd, isThere }) => (
        <tr key={memberId}>
          <RowHead>{name || memberId}</RowHead>
          <Cell>{quorate ?? 'Unknown'}</Cell>
          <Cell>{etcd ?? 'Unknown'}</Cell>
          <Cell>
            <ToneMark tone={isThere ? 'ok' : isReachable ? 'neutral' : 'warning'}>
              {isThere ? 'Completed' : isReachable ? 'Pending' : 'Unreachable'}
            </ToneMark>
          </Cell>
        </tr>
      ))}
    </Table>
  </>
);

const HoldButton = ({ upgrade, refusal }: { readonly upgrade: UpgradeStatus; readonly refusal: string | null }) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const isRunning = upgrade.state === 'running';
  const change = useChange({
    run: (_: undefined, once) => (isRunning ? api.upgrade.pause : api.upgrade.resume).mutate(undefined, once),
    onSettled: () => queryClient.invalidateQueries(trpc.upgrade.pathFilter()),
  });
  return (
    <>
      {change.failure && (
        <FailureNotice
          failure={change.failure}
          what={isRunning ? 'Failed to pause the upgrade' : 'Failed to resume the upgrade'}
        />
      )}
      <Button
        size="small"
        icon={isRunning ? Pause : Play}
        busy={change.isPending}
        disabledReason={refusal}
        onClick={() => change.mutate(undefined)}
      >
        {isRunning ? 'Pause' : 'Resume'}
      </Button>
    </>
  );
};
