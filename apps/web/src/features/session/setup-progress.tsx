// Starts and follows a join or a site recovery of a new host. Both replace the host's certificate, after which a browser
// usually blocks the page's requests. The page therefore cannot rely on seeing the result.

import type { SetupJoinOutput, SetupStatus } from '@quorate/core/api/setup';
import { AppError } from '@quorate/core/errors/app-error';
import { isErrorCode } from '@quorate/core/errors/codes';
import { LoaderCircle } from 'lucide-react';
import { useEffect, useState, useTransition } from 'react';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { capitalizeSentence } from '../../lib/format';
import { toHref } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { useSession } from '../../lib/session/session-context';
import { Notice } from '../../ui/notice';

export type SetupOperation = ({ readonly kind: 'join' } & SetupJoinOutput) | { readonly kind: 'recover' };
export type SetupOperationProps = {
  readonly onStarted: (operation: SetupOperation) => void;
  /** Called with null when a new attempt starts. */
  readonly onFailure: (failure: ApiFailure | null) => void;
};

type Progress = {
  readonly phase: 'running' | 'restarting' | 'done';
  readonly lines: readonly string[];
  readonly isReachable: boolean;
};
type ProgressProps = Pick<SetupOperationProps, 'onFailure'> & {
  readonly operation: SetupOperation;
  readonly secret: string;
};

const POLL_INTERVAL_MS = 1_000;
const POLL_TIMEOUT_MS = 5_000;
/** These errors come from the new cluster. A cluster that has no administrator yet has its own setup secret. */
const REPLACED_CODES: readonly ApiFailure['code'][] = ['SETUP_DONE', 'SETUP_SECRET_INVALID'];
const INTERRUPTED: NonNullable<SetupStatus['error']> = {
  code: 'CANCELLED',
  message: 'the host restarted before the operation had finished, and is unchanged',
  hint: 'Submit the form again.',
};
const TITLES = {
  join: { running: 'Joining the cluster', restarting: 'Joining the cluster', done: 'This host has joined the cluster' },
  recover: {
    running: 'Restoring the cluster',
    restarting: 'The cluster was restored',
    done: 'The cluster was restored',
  },
} as const;

/** Sends the request that starts an operation, and reports the result to the setup page. */
export const useStartOperation = ({ onStarted, onFailure }: SetupOperationProps) => {
  const [isBusy, startTransition] = useTransition();
  const start = (request: () => Promise<SetupOperation>): void => {
    if (isBusy) return;
    onFailure(null);
    startTransition(() => request().then(onStarted, (error: unknown) => onFailure(toApiFailure(error))));
  };
  return { isBusy, start };
};

/** Shows the progress of an operation, and then where to continue. */
export const SetupProgress = (props: ProgressProps) => {
  const { operation } = props;
  const { phase, lines, isReachable } = useProgress(props);
  const title = TITLES[operation.kind][phase];
  const isFinished = title === TITLES[operation.kind].done;
  return (
    <div className="flex flex-col gap-4 rounded-xl border border-line bg-surface p-5 shadow-panel">
      <Notice
        tone={isFinished ? 'ok' : 'info'}
        role="status"
        title={title}
        {...(!isFinished && { icon: LoaderCircle })}
      >
        {operation.kind === 'join' && (
          <p>
            {operation.name} {isFinished ? 'is' : 'has passed all checks, and restarts as'} a {operation.role} of the
            cluster.
          </p>
        )}
        {lines.length > 0 && (
          <ol aria-label="Steps" className="flex flex-col gap-1 text-xs wrap-anywhere">
            {[...new Set(lines)].map((line) => (
              <li key={line}>{capitalizeSentence(line)}</li>
            ))}
          </ol>
        )}
      </Notice>
      {operation.kind === 'join' && <JoinNextSteps {...operation} isFinished={isFinished} />}
      {operation.kind === 'recover' && (isFinished || !isReachable) && <RecoveryNextSteps isFinished={isFinished} />}
    </div>
  );
};

const LINK_CLASSES = 'w-fit font-medium text-accent underline underline-offset-4';

const JoinNextSteps = ({ role, clusterUrl, isFinished }: SetupJoinOutput & { readonly isFinished: boolean }) => (
  <>
    <p className="text-soft">
      {role === 'node'
        ? 'A host that only runs VMs has no dashboard, so this address stops responding.'
        : "This host gets a new certificate from the cluster. Your browser can show a warning again, and the host's console shows the new fingerprint."}
      {!isFinished &&
        " If the join fails, this page shows the error. If it succeeds, this page may not change, so check the cluster's dashboard."}
    </p>
    <a href={`${clusterUrl}${pageLink('/hosts')}`} className={LINK_CLASSES}>
      Open the cluster's dashboard
    </a>
  </>
);

const RecoveryNextSteps = ({ isFinished }: { readonly isFinished: boolean }) => (
  <>
    <p className="text-soft">
      {isFinished ? 'This host' : 'This host is not responding. After a successful restore, it'} restarts with a new
      certificate, which can take a minute. Your browser can show a warning again, and the host's console shows the new
      fingerprint. Then sign in as a user of the restored cluster, and restore the VMs.
    </p>
    {/* Only a page load lets the user accept the new certificate. */}
    <a href={toHref(pageLink('/recovery'))} className={LINK_CLASSES}>
      Continue to site recovery
    </a>
  </>
);

const useProgress = ({ operation, secret, onFailure }: ProgressProps): Progress => {
  const { api } = useSession();
  const isNode = operation.kind === 'join' && operation.role === 'node';
  const [progress, setProgress] = useState<Progress>({
    phase: isNode ? 'done' : 'running',
    lines: [],
    isReachable: true,
  });
  useEffect(() => {
    if (isNode) return;
    let isActive = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const poll = async (): Promise<void> => {
      const options = { signal: AbortSignal.timeout(POLL_TIMEOUT_MS) };
      const result = await api.setup.status.mutate({ secret }, options).catch(toApiFailure);
      if (!isActive) return;
      if ('phase' in result) {
        const { phase, lines, error } = result;
        if (phase === 'failed' || phase === 'idle') return onFailure(toFailure(error ?? INTERRUPTED));
        setProgress({ phase, lines, isReachable: true });
      } else if (REPLACED_CODES.includes(result.code)) return setProgress((last) => ({ ...last, phase: 'done' }));
      else setProgress((last) => ({ ...last, isReachable: false }));
      timer = setTimeout(() => void poll(), POLL_INTERVAL_MS);
    };
    void poll();
    return () => {
      isActive = false;
      clearTimeout(timer);
    };
  }, [api, isNode, secret, onFailure]);
  return progress;
};

const toFailure = ({ code, message, hint }: NonNullable<SetupStatus['error']>): ApiFailure =>
  toApiFailure(new AppError(isErrorCode(code) ? code : 'INTERNAL', { message, hint, data: { requestId: '' } }));
