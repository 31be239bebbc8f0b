'use client';

import type { PullInState } from '@quorate/core/api/push-join';
import type { JoinProgress } from '@quorate/core/join/saga';
import { useQuery } from '@tanstack/react-query';
import { CircleCheck, LoaderCircle, RotateCcw } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { CheckDetails, JoinOver, JoinUnderWay } from '../../components/join-outcome';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { beginSentence } from '../../lib/format';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { pullInStateQuery } from './pull-in-queries';

type PullInProgressProps = {
  readonly tokenId: string;
  readonly joins: readonly JoinProgress[];
  /** Edit host details, with what was typed. */
  readonly onRetry: () => void;
  /** To an empty form. */
  readonly onNext: () => void;
};

/** A host that was pulled in, until it is a voter or has failed. */
export const PullInProgress = ({ tokenId, joins, onRetry, onNext }: PullInProgressProps) => {
  const query = useQuery(pullInStateQuery(useTRPC(), tokenId));
  const state = query.data;
  if (!state) {
    if (!query.isError) return <Skeleton className="h-28 w-full" />;
    return (
      <>
        <FailureNotice
          failure={readFailure(query.error)}
          what="Failed to load the join status of this host"
          tone="warning"
        />
        <div>
          <Button icon={RotateCcw} onClick={onRetry}>
            Edit host details
          </Button>
        </div>
      </>
    );
  }
  const join = joins.find((one) => one.tokenId === tokenId) ?? state.join;
  return (
    <>
      <p role="status" className="sr-only">
        {announce(state)}
      </p>
      <StateView state={state} join={join} />
      {state.checks.length > 0 && <CheckDetails name={nameOf(state)} checks={state.checks} isOpen={false} />}
      {query.isError && (
        <FailureNotice failure={readFailure(query.error)} what="Failed to refresh the join status" tone="warning" />
      )}
      {(state.phase === 'failed' || state.phase === 'checked') && (
        <div>
          <Button look="primary" icon={RotateCcw} onClick={onRetry}>
            Edit and retry
          </Button>
        </div>
      )}
      {state.phase === 'promoted' && (
        <div>
          <Button onClick={onNext}>Adopt another host</Button>
        </div>
      )}
    </>
  );
};

const StateView = ({ state, join }: { readonly state: PullInState; readonly join: JoinProgress | null }) => {
  switch (state.phase) {
    case 'accepted':
      return (
        <>
          <JoinOver name={nameOf(state)} saga={{ phase: 'reserved' }} />
          <p className="flex items-center gap-2 text-soft">
            <LoaderCircle aria-hidden className="size-4 shrink-0 text-accent motion-safe:animate-spin" />
            The host accepted the request. It is moving its data to the set-aside directory and restarting to join the
            cluster.
          </p>
        </>
      );
    case 'joining':
      return join ? (
        <JoinUnderWay join={join} hideChecks />
      ) : (
        <JoinOver name={nameOf(state)} saga={{ phase: 'checked' }} />
      );
    case 'promoted':
      return (
        <>
          <JoinOver name={nameOf(state)} saga={{ phase: 'promoted' }} />
          <p className="flex items-center gap-2">
            <CircleCheck aria-hidden className="size-4 shrink-0 text-ok" />
            <span>
              <span className="font-semibold wrap-anywhere">{nameOf(state)}</span> is now a voter in this cluster.{' '}
              <PageLink href="/replicas" className="font-medium text-accent underline-offset-4 hover:underline">
                View replicas
              </PageLink>
              .
            </span>
          </p>
        </>
      );
    case 'checked':
    case 'failed':
      return (
        <>
          <JoinOver name={nameOf(state)} saga={{ phase: join?.phase ?? 'reserved', isOver: true }} />
          <Notice tone="critical" role="alert" title={`${nameOf(state)} failed to join`}>
            <p>
              <TextWithTimes text={beginSentence(state.error?.message ?? 'only the preflight checks were run.')} />
            </p>
            {state.error && <p className="text-soft">{state.error.hint}</p>}
            {state.error && <p className="font-mono text-xs text-soft">{state.error.code}</p>}
            <p className="text-soft">
              The host keeps running with its original data. The temporary join token is no longer valid.
            </p>
          </Notice>
        </>
      );
  }
};

const nameOf = ({ name, url }: PullInState): string => name ?? url ?? 'The host';

const announce = (state: PullInState): string => {
  switch (state.phase) {
    case 'accepted':
      return `${nameOf(state)} is restarting to join the cluster.`;
    case 'joining':
      return `${nameOf(state)} is joining the cluster.`;
    case 'promoted':
      return `${nameOf(state)} is now a voter.`;
    default:
      return '';
  }
};
