'use client';

import type { DefragmentStatus, DefragmentStep } from '@quorate/core/cluster/defragmentation';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Shrink } from 'lucide-react';
import { useEffect, useEffectEvent, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ReadFailure } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { capitalizeSentence, formatBytes } from '../../lib/format';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';

const POLL_MS = { running: 1_000, idle: 5_000 } as const;
const TONES = {
  waiting: 'neutral',
  running: 'info',
  done: 'ok',
  skipped: 'warning',
  failed: 'critical',
} as const satisfies Record<DefragmentStep['phase'], Tone>;
const ACTIONS = { compact: 'Compact the history', defragment: 'Defragment', disarm: 'Clear the NOSPACE alarm' };

/** Starts a defragmentation of the etcd database, and shows the steps of the latest one. */
export const DefragmentPanel = () => {
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const { disabledReasonFor } = usePageContext();
  const [isOpen, setIsOpen] = useState(false);
  const { data, error, isPending } = useQuery(
    trpc.database.defragmentStatus.queryOptions(undefined, {
      refetchInterval: ({ state }) => (state.data?.phase === 'running' ? POLL_MS.running : POLL_MS.idle),
    }),
  );
  const endedAt = data?.endedAt;
  const refreshUsage = useEffectEvent(() => void queryClient.invalidateQueries(trpc.database.usage.pathFilter()));
  useEffect(() => {
    if (endedAt) refreshUsage();
  }, [endedAt]);
  const runningReason = data?.phase === 'running' ? 'A defragmentation is in progress.' : null;
  const button = (
    <Button
      size="small"
      icon={Shrink}
      disabledReason={disabledReasonFor('operator') ?? runningReason}
      onClick={() => setIsOpen(true)}
    >
      Defragment…
    </Button>
  );
  return (
    <Panel title="Defragmentation" actions={button}>
      <div className="flex flex-col gap-3">
        <ReadFailure error={error} subject="The defragmentation status" hasStaleData={data !== undefined} />
        {isPending && <Skeleton className="h-6" />}
        {data && <DefragmentProgress status={data} />}
      </div>
      {isOpen && (
        <ConfirmDialog
          title="Defragment the database?"
          verb="Defragment"
          icon={Shrink}
          variant="primary"
          rule="operator"
          request={(api) => api.database.defragment.mutate}
          input={undefined}
          refresh={({ database }) => [database.defragmentStatus.pathFilter()]}
          errorTitle="Failed to start the defragmentation"
          onClose={() => setIsOpen(false)}
        >
          <p>
            Quorate compacts the history, defragments one member at a time with the leader last, and clears the NOSPACE
            alarm. Each member is unavailable during its turn, typically for a few seconds per GiB.
          </p>
        </ConfirmDialog>
      )}
    </Panel>
  );
};

const DefragmentProgress = ({ status: { startedAt, replica, steps, error } }: { readonly status: DefragmentStatus }) =>
  startedAt === null ? (
    <p className="text-soft">No reachable replica has run a manual defragmentation since it started.</p>
  ) : (
    <>
      <p className="text-soft">
        Started <RelativeTime at={startedAt} /> on {replica}.
      </p>
      <ol aria-label="Steps" className="flex flex-col gap-1">
        {steps.map(({ action, member, phase, message, bytesBefore, bytesAfter }) => (
          <li key={`${action} ${member}`} className="flex flex-wrap items-center gap-x-3 wrap-anywhere">
            <StatusLabel tone={TONES[phase]}>{phase}</StatusLabel>
            <span>
              {ACTIONS[action]} {member}
            </span>
            <span className="text-soft">
              {bytesBefore === null || bytesAfter === null
                ? message
                : `from ${formatBytes(bytesBefore)} to ${formatBytes(bytesAfter)}`}
            </span>
          </li>
        ))}
      </ol>
      {error && (
        <Notice tone="critical" title={capitalizeSentence(error.message)}>
          <p>{error.hint}</p>
        </Notice>
      )}
    </>
  );
