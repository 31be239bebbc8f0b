'use client';

import {
  describeHostOperation,
  describeHostProgress,
  type HostOperation,
  type HostProgress,
  isHostOperationOpen,
} from '@quorate/core/api/host-operations';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice, ReadFailure } from '../../components/failure-notice';
import { HostLink } from '../../components/host-link';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { capitalize, capitalizeSentence } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ProgressBar } from '../../ui/progress-bar';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { CancelOperationDialog, ResumeOperationDialog } from './operation-dialogs';

const POLL_MS = { open: 1_000, idle: 10_000 };
const SHOW_ENDED_MS = 3_600_000;
const LOG_LINES = 30;
const DIALOGS = { resume: ResumeOperationDialog, cancel: CancelOperationDialog } as const;
const TONES = { pending: 'neutral', current: 'neutral', done: 'ok', skipped: 'neutral', canceled: 'neutral' } as const;

/** Shows the host operation that is in progress or has recently ended. With `host`, only if it includes that host. */
export const OperationPanel = ({ host }: { readonly host?: string }) => {
  const { data, error } = useQuery(
    useTRPC().hostOperations.get.queryOptions(undefined, {
      enabled: usePageContext().currentUser.role === 'admin',
      refetchInterval: ({ state }) => (state.data?.operation?.state === 'running' ? POLL_MS.open : POLL_MS.idle),
    }),
  );
  const nowMs = useNow();
  const operation = data?.operation;
  if (!operation || (host !== undefined && !operation.hosts.some(({ name }) => name === host))) return null;
  if (operation.endedAt !== null && nowMs - Date.parse(operation.endedAt) > SHOW_ENDED_MS) return null;
  const { hosts, failure, startedBy, startedAt, reason } = operation;
  const finished = hosts.filter(({ state }) => state !== 'pending' && state !== 'current').length;
  const note = (
    <>
      Started by {startedBy}, <TimeText at={startedAt} />
      {reason && `: ${reason}`}
    </>
  );
  return (
    <Panel title={`Host ${operation.kind}`} note={note}>
      <div className="flex flex-col gap-3 wrap-anywhere">
        <ReadFailure error={error} subject="The operation" hasStaleData />
        <p role="status" className="font-medium">
          {describeHostOperation(operation)}
        </p>
        {operation.state === 'running' && (
          <ProgressBar label="Finished hosts" percent={hosts.length > 1 ? (100 * finished) / hosts.length : null} />
        )}
        <ol aria-label="Progress by host" className="flex flex-col gap-1.5">
          {hosts.map((progress) => (
            <HostRow key={progress.name} operation={operation} progress={progress} />
          ))}
        </ol>
        {failure && <Notice tone="critical" title={capitalizeSentence(failure.message)} />}
        {failure?.log && (
          <CopyBlock label="End of the log" text={failure.log.trimEnd().split('\n').slice(-LOG_LINES).join('\n')} />
        )}
        {isHostOperationOpen(operation) && <OperationButtons operation={operation} />}
      </div>
    </Panel>
  );
};

const HostRow = ({ operation, progress }: { readonly operation: HostOperation; readonly progress: HostProgress }) => {
  const tone: Tone = progress.state === 'current' && operation.failure ? 'critical' : TONES[progress.state];
  return (
    <li>
      <span className="flex flex-wrap items-center gap-x-3">
        <HostLink name={progress.name} />
        <StatusLabel tone={tone}>{capitalize(describeHostProgress(operation, progress))}</StatusLabel>
      </span>
      {progress.notes.map((note) => (
        <span key={note} className="block text-xs text-soft">
          {note}
        </span>
      ))}
    </li>
  );
};

const OperationButtons = ({ operation }: { readonly operation: HostOperation }) => {
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const [open, setOpen] = useState<keyof typeof DIALOGS | null>(null);
  const end = useApiMutation({
    run: (id: string, idempotency) => api.hostOperations.end.mutate({ id }, idempotency),
    onSettled: () => queryClient.invalidateQueries(trpc.hostOperations.get.pathFilter()),
  });
  const { id, state, isCanceling } = operation;
  const Dialog = open && DIALOGS[open];
  const common = { size: 'small', disabledReason } as const;
  return (
    <>
      {end.failure && <FailureNotice failure={end.failure} errorTitle="Failed to end the maintenance" />}
      <div className="flex flex-wrap gap-2">
        {state === 'holding' && (
          <Button {...common} variant="primary" busy={end.isPending} onClick={() => end.mutate(id)}>
            End maintenance
          </Button>
        )}
        {state === 'failed' && (
          <Button {...common} variant="primary" onClick={() => setOpen('resume')}>
            Resume…
          </Button>
        )}
        {(!isCanceling || state === 'failed') && (
          <Button {...common} onClick={() => setOpen('cancel')}>
            Cancel…
          </Button>
        )}
      </div>
      {Dialog && <Dialog operation={operation} onClose={() => setOpen(null)} />}
    </>
  );
};
