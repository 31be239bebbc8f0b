'use client';

import type { RestoreStatus } from '@quorate/core/api/restore';
import { useQueryClient } from '@tanstack/react-query';
import { Ban, Undo2 } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { useFrame } from '../../components/frame';
import { RelativeTime, TimeText } from '../../components/time-text';
import { WizardStep } from '../../components/wizard-step';
import { useApi, useTRPC } from '../../lib/api-context';
import { capitalise } from '../../lib/format';
import { restoreMemory } from '../../lib/restore-memory';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { describeReplica, type RestoreStage, stageOf, titleOf, tookOf } from './describe-restore';
import { readRestoreAgain } from './restore-queries';
import { RestoreReport } from './restore-report';

type RestorePanelProps = {
  readonly restore: RestoreStatus;
  /** No replica answers at the moment: what is shown is what was last known. */
  readonly isSilent: boolean;
};

const marks = {
  prepare: { tone: 'info', words: 'Preparing' },
  change: { tone: 'info', words: 'Switching data' },
  done: { tone: 'ok', words: 'Completed' },
  'given-up': { tone: 'warning', words: 'Aborted' },
} as const;

/** A restore while it runs, step by step on every replica, and what came of it. */
export const RestorePanel = ({ restore, isSilent }: RestorePanelProps) => {
  const stage = stageOf(restore);
  const isOver = stage === 'done' || stage === 'given-up';
  const { tone, words } = marks[stage];
  return (
    <Panel
      title="Cluster restore"
      note={<RelativeTime at={restore.startedAt} />}
      actions={<Actions restore={restore} stage={stage} />}
    >
      <div className="flex flex-col gap-4">
        <div role="status" className="flex flex-col gap-1">
          <p className="flex flex-wrap items-center gap-x-3 gap-y-1">
            <ToneMark tone={tone} pill>
              {words}
            </ToneMark>
            <span className="font-medium wrap-anywhere">{titleOf(restore)}</span>
          </p>
          <p className="text-xs text-soft wrap-anywhere">
            Requested by {restore.by} on {restore.coordinator} at <TimeText at={restore.startedAt} />
            {isOver && `. Duration: ${tookOf(restore)}`}. Cluster generation: {restore.fromGeneration}
            {stage === 'given-up' ? ' (unchanged).' : ` → ${restore.toGeneration}.`} Restore ID: {restore.id}.
          </p>
        </div>
        {isSilent && !isOver && (
          <Notice tone="info" role="status" title="No replica is responding">
            <p>
              All replicas are restarting. The dashboard will reconnect automatically. You may have to sign in again,
              because a restore revokes all sessions.
            </p>
          </Notice>
        )}
        {isOver ? <RestoreReport restore={restore} stage={stage} /> : <Steps restore={restore} stage={stage} />}
        <History restore={restore} />
      </div>
    </Panel>
  );
};

type AtStage = { readonly restore: RestoreStatus; readonly stage: RestoreStage };

const Actions = ({ restore, stage }: AtStage) => {
  const { refusalFor } = useFrame();
  const [open, setOpen] = useState<'undo' | 'abort' | null>(null);
  const close = (): void => setOpen(null);
  return (
    <>
      {stage === 'prepare' && (
        <Button size="small" icon={Ban} disabledReason={refusalFor('admin')} onClick={() => setOpen('abort')}>
          Abort…
        </Button>
      )}
      {stage === 'done' && (
        <Button
          size="small"
          icon={Undo2}
          disabledReason={
            refusalFor('admin') ??
            (restore.canUndo ? null : `${restore.reportedBy} no longer has the data from before the restore.`)
          }
          onClick={() => setOpen('undo')}
        >
          Undo…
        </Button>
      )}
      {open === 'undo' && <UndoDialog restore={restore} onClose={close} />}
      {open === 'abort' && <AbortDialog restore={restore} onClose={close} />}
    </>
  );
};

const Steps = ({ restore, stage }: AtStage) => (
  <ol aria-label="Restore steps" className="flex flex-col gap-4">
    <WizardStep number={1} title="Prepare the data" state={stage === 'prepare' ? 'active' : 'done'}>
      {stage === 'prepare' && (
        <>
          <p className="text-soft">
            The live data is not changed in this step. You can abort the restore until all replicas are prepared.
          </p>
          <Replicas restore={restore} stage={stage} />
        </>
      )}
    </WizardStep>
    <WizardStep number={2} title="Switch to the prepared data" state={stage === 'change' ? 'active' : 'waiting'}>
      {stage === 'change' && (
        <>
          <p className="text-soft">
            Every replica restarts with the prepared data. Writes are unavailable until a majority of the voters is
            running again. An offline replica switches when it reconnects.
          </p>
          <Replicas restore={restore} stage={stage} />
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

const Replicas = ({ restore, stage }: AtStage): ReactNode => (
  <ul aria-label="Replicas" className="flex flex-col divide-y divide-line rounded-xl border border-line">
    {restore.replicas.map((replica) => {
      const { tone, words } = describeReplica(replica, stage);
      return (
        <li
          key={replica.name}
          aria-label={replica.name}
          className="flex flex-wrap items-center justify-between gap-x-4 px-3 py-2"
        >
          <span className="font-medium wrap-anywhere">{replica.name}</span>
          <ToneMark tone={tone}>{words}</ToneMark>
        </li>
      );
    })}
  </ul>
);

const History = ({ restore }: Pick<AtStage, 'restore'>) => (
  <details className="text-sm">
    <summary className="cursor-pointer text-soft">Restore log of {restore.reportedBy}</summary>
    <ol aria-label={`Restore log of ${restore.reportedBy}`} className="flex flex-col gap-1 pt-2">
      {restore.steps.map(({ at, text }, index) => (
        // biome-ignore lint/suspicious/noArrayIndexKey: the same text may stand there twice, and lines are only ever added
        <li key={index} className="flex gap-3">
          <span className="text-faint">
            <TimeText at={at} />
          </span>
          <span className="min-w-0 wrap-anywhere">{capitalise(text)}</span>
        </li>
      ))}
    </ol>
  </details>
);

/** Asks before a restore is given up that is not decided yet. */
const AbortDialog = ({ restore, onClose }: { readonly restore: RestoreStatus; readonly onClose: () => void }) => {
  const api = useApi();
  const { refusalFor } = useFrame();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const change = useChange({
    run: (input: { readonly id: string }, once) => api.restore.abort.mutate(input, once),
    onSuccess: (answer) => queryClient.setQueryData(trpc.restore.status.queryKey(), answer),
  });
  return (
    <ConfirmDialog
      title="Abort the restore?"
      name={null}
      verb="Abort restore"
      wayOut="Continue restore"
      icon={Ban}
      look="primary"
      refusal={refusalFor('admin')}
      busy={change.isPending}
      failure={change.failure}
      what="Failed to abort the restore"
      onConfirm={() => change.mutate({ id: restore.id }, { onSuccess: onClose })}
      onClose={onClose}
    >
      <p>
        No data has been changed yet. Every replica discards the prepared data and keeps running with its current data.
      </p>
    </ConfirmDialog>
  );
};

/** Asks before what was replaced is put back on all replicas. */
const UndoDialog = ({ restore, onClose }: { readonly restore: RestoreStatus; readonly onClose: () => void }) => {
  const api = useApi();
  const { refusalFor } = useFrame();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const change = useChange({
    run: (input: { readonly id: string; readonly confirm: string }, once) => api.restore.undo.mutate(input, once),
    onSuccess: ({ id }) => {
      restoreMemory.write({ id, name: null });
      readRestoreAgain(queryClient, trpc);
    },
  });
  return (
    <ConfirmDialog
      title={restore.kind === 'undo' ? 'Revert the undo?' : 'Undo the restore?'}
      name={restore.id}
      verb="Undo"
      icon={Undo2}
      refusal={refusalFor('admin')}
      busy={change.isPending}
      failure={change.failure}
      what="Failed to undo the restore"
      onConfirm={() => change.mutate({ id: restore.id, confirm: restore.id }, { onSuccess: onClose })}
      onClose={onClose}
    >
      <ul aria-label="Consequences" className="flex list-disc flex-col gap-1 pl-5">
        <li>
          Every replica returns to the data it had immediately before{' '}
          {restore.kind === 'undo' ? 'the undo' : 'the restore'} started.
        </li>
        <li>
          Any newer data is moved to the set-aside directory. You can switch back to that data until the next restore.
        </li>
        <li>All sessions are revoked. Users must sign in with the passwords stored in the previous data.</li>
        <li>Writes are unavailable for a few seconds while the replicas restart.</li>
      </ul>
    </ConfirmDialog>
  );
};
