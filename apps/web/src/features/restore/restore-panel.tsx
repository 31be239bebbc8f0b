import type { RestoreStatus } from '@quorate/core/api/restore';
import { isRestoreInProgress, type RestorePhase } from '@quorate/core/cluster-restore/restore/operation';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Ban, Undo2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { RestoreBlockers } from '../../components/tasks/task-details';
import { RelativeTime, TimeText } from '../../components/time-text';
import { WizardStep } from '../../components/wizard-step';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalize } from '../../lib/format';
import { restoreMarkerStorage } from '../../lib/restore-marker';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { AcceptInAdvance, ChangeList } from './change-list';
import { describeReplica, formatRestoreDuration, getRestoreTitle, isPreparing } from './describe-restore';
import { undoPlanQuery } from './restore-queries';
import { RestoreReport } from './restore-report';

type RestorePanelProps = {
  readonly restore: RestoreStatus;
  /** True if no replica is responding, so that `restore` is the last known status. */
  readonly isUnreachable: boolean;
};

const phaseStyles = {
  preparing: { tone: 'info', label: 'Preparing' },
  prepared: { tone: 'info', label: 'Preparing' },
  committed: { tone: 'info', label: 'Switching data' },
  switched: { tone: 'info', label: 'Switching data' },
  failed: { tone: 'warning', label: 'Switching data' },
  returning: { tone: 'warning', label: 'Rolling back' },
  done: { tone: 'ok', label: 'Completed' },
  aborted: { tone: 'warning', label: 'Aborted' },
} as const satisfies Record<RestorePhase, unknown>;

/** Shows the progress of a cluster restore on every replica, and its result when it has finished. */
export const RestorePanel = ({ restore, isUnreachable }: RestorePanelProps) => {
  const isFinished = !isRestoreInProgress(restore);
  const { tone, label } = phaseStyles[restore.phase];
  return (
    <Panel
      title="Cluster restore"
      note={<RelativeTime at={restore.startedAt} />}
      actions={<Actions restore={restore} />}
    >
      <div className="flex flex-col gap-4">
        <div role="status" className="flex flex-col gap-1">
          <p className="flex flex-wrap items-center gap-x-3 gap-y-1">
            <StatusLabel tone={tone} pill>
              {label}
            </StatusLabel>
            <span className="font-medium wrap-anywhere">{getRestoreTitle(restore)}</span>
          </p>
          <p className="text-xs text-soft wrap-anywhere">
            Requested by {restore.by} on {restore.coordinator} at <TimeText at={restore.startedAt} />
            {isFinished && `. Duration: ${formatRestoreDuration(restore)}`}. Restore ID: {restore.id}.
          </p>
        </div>
        {isUnreachable && !isFinished && (
          <Notice tone="info" role="status" title="No host is responding">
            <p>
              All hosts are restarting. The dashboard will reconnect automatically. You may have to sign in again,
              because a restore revokes all sessions.
            </p>
          </Notice>
        )}
        {isFinished ? <RestoreReport restore={restore} /> : <Steps restore={restore} />}
        <History restore={restore} />
      </div>
    </Panel>
  );
};

type RestoreProps = { readonly restore: RestoreStatus };

const Actions = ({ restore }: RestoreProps) => {
  const { disabledReasonFor } = usePageContext();
  const [openDialog, setOpenDialog] = useState<'undo' | 'abort' | null>(null);
  const close = (): void => setOpenDialog(null);
  return (
    <>
      {isPreparing(restore.phase) && (
        <Button
          size="small"
          icon={Ban}
          disabledReason={disabledReasonFor('admin')}
          onClick={() => setOpenDialog('abort')}
        >
          Abort…
        </Button>
      )}
      {restore.phase === 'done' && (
        <Button
          size="small"
          icon={Undo2}
          disabledReason={
            disabledReasonFor('admin') ??
            (restore.canUndo ? null : `${restore.reportedBy} no longer has the data from before the restore.`)
          }
          onClick={() => setOpenDialog('undo')}
        >
          Undo…
        </Button>
      )}
      {openDialog === 'undo' && <UndoDialog restore={restore} onClose={close} />}
      {openDialog === 'abort' && <AbortDialog restore={restore} onClose={close} />}
    </>
  );
};

const Steps = ({ restore }: RestoreProps) => (
  <ol aria-label="Restore steps" className="flex flex-col gap-4">
    <WizardStep number={1} title="Prepare the data" state={isPreparing(restore.phase) ? 'active' : 'done'}>
      {isPreparing(restore.phase) && (
        <>
          <p className="text-soft">
            The live data is not changed in this step. You can abort the restore until all hosts are prepared.
          </p>
          <Replicas restore={restore} />
        </>
      )}
    </WizardStep>
    <WizardStep
      number={2}
      title="Switch to the prepared data"
      state={isPreparing(restore.phase) ? 'waiting' : 'active'}
    >
      {!isPreparing(restore.phase) && (
        <>
          <p className="text-soft">
            Every host restarts with the prepared data. Writes are unavailable until a majority of the voters is running
            again. An offline host switches when it reconnects.
          </p>
          <Replicas restore={restore} />
        </>
      )}
    </WizardStep>
    <WizardStep
      number={3}
      title={restore.kind === 'undo' ? 'Resume with the previous data' : 'Resume with the restored data'}
      state="waiting"
    />
  </ol>
);

const Replicas = ({ restore }: RestoreProps): ReactNode => (
  <ul aria-label="Hosts" className="flex flex-col divide-y divide-line rounded-xl border border-line">
    {restore.replicas.map((replica) => {
      const { tone, label } = describeReplica(replica, restore.phase);
      return (
        <li
          key={replica.name}
          aria-label={replica.name}
          className="flex flex-wrap items-center justify-between gap-x-4 px-3 py-2"
        >
          <span className="font-medium wrap-anywhere">{replica.name}</span>
          <StatusLabel tone={tone}>{label}</StatusLabel>
        </li>
      );
    })}
  </ul>
);

const History = ({ restore }: RestoreProps) => (
  <details className="text-sm">
    <summary className="cursor-pointer text-soft">Restore log of {restore.reportedBy}</summary>
    <ol aria-label={`Restore log of ${restore.reportedBy}`} className="flex flex-col gap-1 pt-2">
      {restore.steps.map(({ at, text }, index) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: the same text can appear twice, and lines are only appended
        <li key={index} className="flex gap-3">
          <span className="text-faint">
            <TimeText at={at} />
          </span>
          <span className="min-w-0 wrap-anywhere">{capitalize(text)}</span>
        </li>
      ))}
    </ol>
  </details>
);

/** Asks for confirmation and then aborts a restore that has not been committed yet. */
const AbortDialog = ({ restore, onClose }: { readonly restore: RestoreStatus; readonly onClose: () => void }) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return (
    <ConfirmDialog
      title="Abort the restore?"
      verb="Abort restore"
      cancelLabel="Continue restore"
      icon={Ban}
      variant="primary"
      rule="admin"
      request={(api) => api.restore.abort.mutate}
      input={{ id: restore.id }}
      errorTitle="Failed to abort the restore"
      onDone={(response) => {
        queryClient.setQueryData(trpc.restore.status.queryKey(), response);
        onClose();
      }}
      onClose={onClose}
    >
      <p>
        No data has been changed yet. Every host discards the prepared data and keeps running with its current data.
      </p>
    </ConfirmDialog>
  );
};

/** Asks for confirmation and then returns all replicas to the data that the restore replaced. */
const UndoDialog = ({ restore, onClose }: { readonly restore: RestoreStatus; readonly onClose: () => void }) => {
  const trpc = useTRPC();
  const [accept, setAccept] = useState(false);
  const { data: plan, error } = useQuery(undoPlanQuery(trpc, restore.id));
  return (
    <ConfirmDialog
      title={restore.kind === 'undo' ? 'Revert the undo?' : 'Undo the restore?'}
      name={restore.id}
      verb="Undo"
      icon={Undo2}
      rule="admin"
      request={(api) => api.restore.undo.mutate}
      input={{ id: restore.id, confirm: restore.id, ...(accept && { accept }) }}
      refresh={(trpc) => [trpc.restore.status.queryFilter()]}
      errorTitle="Failed to undo the restore"
      onDone={({ id }) => {
        restoreMarkerStorage.write({ id, name: null });
        onClose();
      }}
      onClose={onClose}
    >
      <RestoreBlockers />
      {error && <FailureNotice tone="warning" failure={toApiFailure(error)} errorTitle="Failed to list the changes" />}
      {!error && plan === undefined && <Skeleton className="h-16" />}
      {plan && <Consequences lines={plan.consequences} />}
      {plan && <ChangeList summary={plan.preview} source={{ undo: restore.id }} firstPage={plan.preview} />}
      <AcceptInAdvance preview={plan?.preview ?? null} checked={accept} onChange={setAccept} />
    </ConfirmDialog>
  );
};
