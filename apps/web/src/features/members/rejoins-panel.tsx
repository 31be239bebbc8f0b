'use client';

import type { Rejoin } from '@quorate/core/api/rejoins';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Ban, LogIn } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { TimeText } from '../../components/time-text';
import { type Trpc, useApi, useTRPC } from '../../lib/api-context';
import { formatPlural } from '../../lib/format';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { describeRejoin } from './describe-rejoin';

/** Whoever waits asks every five seconds. */
const POLL_MS = 5_000;

const rejoinsQuery = (trpc: Trpc) => trpc.cluster.rejoins.queryOptions(undefined, { refetchInterval: POLL_MS });

/** Replicas that were removed or left behind and ask to come back; nothing when there are none. */
export const RejoinsPanel = ({ refusal }: { readonly refusal: string | null }) => {
  const { data } = useQuery(rejoinsQuery(useTRPC()));
  const rejoins = data?.rejoins ?? [];
  if (rejoins.length === 0) return null;
  return (
    <Panel title="Rejoin requests" note={formatPlural(rejoins.length, 'replica')} flush>
      <ul aria-label="Rejoin requests" className="flex flex-col divide-y divide-line">
        {rejoins.map((rejoin) => (
          <RejoinLine key={rejoin.name} rejoin={rejoin} refusal={refusal} />
        ))}
      </ul>
    </Panel>
  );
};

const RejoinLine = ({ rejoin, refusal }: { readonly rejoin: Rejoin; readonly refusal: string | null }) => {
  const api = useApi();
  const { refusalFor } = useFrame();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const onSettled = () => queryClient.invalidateQueries(trpc.cluster.rejoins.queryFilter());
  const approve = useChange({
    run: (input: { readonly name: string }, once) => api.cluster.approveRejoin.mutate(input, once),
    onSettled,
  });
  const refuse = useChange({
    run: (input: { readonly name: string }, once) => api.cluster.denyRejoin.mutate(input, once),
    onSettled,
  });
  const { name, state, askedAt } = rejoin;
  const words = describeRejoin(rejoin);
  const failure = approve.failure ?? refuse.failure;
  return (
    <li aria-label={name} className="flex flex-col gap-3 p-4">
      <div className="flex flex-wrap items-start gap-x-4 gap-y-3">
        <div className="flex min-w-0 grow basis-72 flex-col gap-1">
          <p className="flex flex-wrap items-baseline gap-x-3">
            <span className="font-medium wrap-anywhere">{name}</span>
            <ToneMark tone={words.tone} pill>
              {words.mark}
            </ToneMark>
            <span className="text-xs text-faint">
              requested <TimeText at={askedAt} />
            </span>
          </p>
          <p className="max-w-prose text-soft">{words.sentence}</p>
        </div>
        <div className="flex flex-wrap gap-2">
          {state !== 'refused' && (
            <Button
              size="small"
              look="quiet-danger"
              icon={Ban}
              busy={refuse.isPending}
              disabledReason={refusal}
              onClick={() => refuse.mutate({ name })}
            >
              Deny
            </Button>
          )}
          {state !== 'approved' && (
            <Button
              size="small"
              look="primary"
              icon={LogIn}
              busy={approve.isPending}
              disabledReason={refusalFor('admission')}
              onClick={() => approve.mutate({ name })}
            >
              Approve
            </Button>
          )}
        </div>
      </div>
      {failure && <FailureNotice failure={failure} what="Failed to approve or deny the rejoin request" />}
    </li>
  );
};
