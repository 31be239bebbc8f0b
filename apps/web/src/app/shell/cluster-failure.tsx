import { RotateCw } from 'lucide-react';
import { FailureDetails } from '../../components/failure-notice';
import type { ApiFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { TONE_STYLES } from '../../ui/tone';

type ClusterFailureProps = { readonly failure: ApiFailure; readonly onRetry: () => void };

/** Replaces the page content if the first request for the cluster status fails. */
export const ClusterFailure = ({ failure, onRetry }: ClusterFailureProps) => {
  const isTransient = failure.code === 'STARTING' || failure.code === 'NO_LEADER';
  const style = TONE_STYLES[isTransient ? 'info' : 'critical'];
  const Icon = style.icon;
  return (
    <div
      role="alert"
      className="mx-auto my-16 flex w-full max-w-lg flex-col items-start gap-4 rounded-xl border border-line bg-surface p-6 shadow-panel"
    >
      <Icon aria-hidden className={`size-7 ${style.text}`} />
      <div className="flex flex-col gap-1.5">
        <h1 className="text-xl font-semibold tracking-tight text-balance">{getTitle(failure)}</h1>
        <p>{failure.message}</p>
        <p className="text-soft">{failure.hint}</p>
      </div>
      <FailureDetails failure={failure} />
      <div className="flex items-center gap-3">
        <Button icon={RotateCw} onClick={onRetry}>
          Retry now
        </Button>
        <span className="text-xs text-faint">The dashboard retries every 5 seconds.</span>
      </div>
    </div>
  );
};

const getTitle = (failure: ApiFailure): string => {
  switch (failure.code) {
    case 'STARTING':
      return 'This host is starting';
    case 'STOPPING':
      return 'This host is stopping';
    case 'NO_QUORUM':
      return 'This host has no quorum';
    case 'NO_LEADER':
      return 'A leader election is in progress';
    case 'DAEMON_UNREACHABLE':
      return 'This host is not responding';
    default:
      return 'Failed to load the cluster status';
  }
};
