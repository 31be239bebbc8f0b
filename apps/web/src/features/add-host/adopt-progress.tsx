import type { AdoptState } from '@quorate/core/api/adopt';
import type { JoinProgress } from '@quorate/core/cluster/join-saga';
import { useQuery } from '@tanstack/react-query';
import { CircleCheck, LoaderCircle, RotateCcw } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { CheckDetails, FinishedJoin, JoinInProgress } from '../../components/join-outcome';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalizeSentence } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { adoptStateQuery } from './adopt-queries';

type AdoptProgressProps = {
  readonly tokenId: string;
  readonly joins: readonly JoinProgress[];
  /** Returns to the form and keeps its values. */
  readonly onRetry: () => void;
  /** Returns to an empty form. */
  readonly onNext: () => void;
};

/** Shows the progress of an adopted host until it becomes a voter or fails to join. */
export const AdoptProgress = ({ tokenId, joins, onRetry, onNext }: AdoptProgressProps) => {
  const query = useQuery(adoptStateQuery(useTRPC(), tokenId));
  const state = query.data;
  if (!state) {
    if (!query.isError) return <Skeleton className="h-28 w-full" />;
    return (
      <>
        <FailureNotice
          failure={toApiFailure(query.error)}
          errorTitle="Failed to load the join status of this host"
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
  const join = joins.find((candidate) => candidate.tokenId === tokenId) ?? state.join;
  return (
    <>
      <p role="status" className="sr-only">
        {getAnnouncement(state)}
      </p>
      <StateView state={state} join={join} />
      {state.checks.length > 0 && <CheckDetails name={getHostLabel(state)} checks={state.checks} isOpen={false} />}
      {query.isError && (
        <FailureNotice
          failure={toApiFailure(query.error)}
          errorTitle="Failed to refresh the join status"
          tone="warning"
        />
      )}
      {(state.phase === 'failed' || state.phase === 'checked') && (
        <div>
          <Button variant="primary" icon={RotateCcw} onClick={onRetry}>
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

const StateView = ({ state, join }: { readonly state: AdoptState; readonly join: JoinProgress | null }) => {
  switch (state.phase) {
    case 'accepted':
      return (
        <>
          <FinishedJoin name={getHostLabel(state)} saga={{ phase: 'reserved' }} />
          <p className="flex items-center gap-2 text-soft">
            <LoaderCircle aria-hidden className="size-4 shrink-0 text-accent motion-safe:animate-spin" />
            The host accepted the request. It is moving its data to the set-aside directory and restarting to join the
            cluster.
          </p>
        </>
      );
    case 'joining':
      return join ? (
        <JoinInProgress join={join} hideChecks />
      ) : (
        <FinishedJoin name={getHostLabel(state)} saga={{ phase: 'checked' }} />
      );
    case 'promoted':
      return (
        <>
          <FinishedJoin name={getHostLabel(state)} saga={{ phase: 'promoted' }} />
          <p className="flex items-center gap-2">
            <CircleCheck aria-hidden className="size-4 shrink-0 text-ok" />
            <span>
              <span className="font-semibold wrap-anywhere">{getHostLabel(state)}</span> is now a voter in this cluster.{' '}
              <PageLink
                href={pageLink('/control-plane')}
                className="font-medium text-accent underline-offset-4 hover:underline"
              >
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
          <FinishedJoin name={getHostLabel(state)} saga={{ phase: join?.phase ?? 'reserved', isFinished: true }} />
          <Notice tone="critical" role="alert" title={`${getHostLabel(state)} failed to join`}>
            <p>
              <TextWithTimes
                text={capitalizeSentence(state.error?.message ?? 'only the preflight checks were run.')}
                steps={state.error?.steps}
              />
            </p>
            {state.error && (
              <p className="text-soft">
                <TextWithTimes text={state.error.hint} steps={state.error.steps} />
              </p>
            )}
            {state.error && <p className="font-mono text-xs text-soft">{state.error.code}</p>}
            <p className="text-soft">
              The host keeps running with its original data. The temporary join token is no longer valid.
            </p>
          </Notice>
        </>
      );
  }
};

const getHostLabel = ({ name, url }: AdoptState): string => name ?? url ?? 'The host';

/** Returns the status text for screen readers. */
const getAnnouncement = (state: AdoptState): string => {
  switch (state.phase) {
    case 'accepted':
      return `${getHostLabel(state)} is restarting to join the cluster.`;
    case 'joining':
      return `${getHostLabel(state)} is joining the cluster.`;
    case 'promoted':
      return `${getHostLabel(state)} is now a voter.`;
    default:
      return '';
  }
};
