'use client';

import type { RecoveryStatus } from '@quorate/core/api/recovery';
import { describeDisarmedHostRisk, describeUndoStartOrder } from '@quorate/core/recovery/generation';
import { Undo2 } from 'lucide-react';
import { useState } from 'react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import type { CurrentUser } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { formatCount } from '../../lib/format';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';

type RecoveryResultProps = { readonly status: RecoveryStatus; readonly currentUser: CurrentUser };

/**
 * The last step of the quorum recovery wizard. It shows the result, explains how to add replicas and offers to undo the
 * recovery.
 */
export const RecoveryResult = ({ status, currentUser }: RecoveryResultProps) => {
  const { recovery, name, lostForMs } = status;
  return (
    <>
      <Notice
        tone={lostForMs === null ? 'ok' : 'info'}
        role="status"
        title={lostForMs === null ? `${name} is running as a single-replica cluster` : `${name} is starting`}
      >
        <p className="text-soft">
          The cluster cannot tolerate a failure now.{' '}
          <PageLink href="/join" className="font-medium text-accent underline underline-offset-4">
            Add two replicas
          </PageLink>{' '}
          on new or wiped hosts. To rejoin an old replica, run{' '}
          <code className="font-mono text-xs">quorated join --invite qri_… --force</code>.
        </p>
      </Notice>
      {recovery !== null && (
        <dl className="grid grid-cols-2 gap-x-4 gap-y-2.5 tabular-nums sm:grid-cols-4">
          <Fact name="Generation">{recovery.toGeneration}</Fact>
          <Fact name="Keys">
            {recovery.verification === null ? 'Unknown' : formatCount(recovery.verification.keys)}
          </Fact>
          <Fact name="Replayed to revision">
            {recovery.verification === null ? 'Unknown' : formatCount(recovery.verification.revision)}
          </Fact>
          <Fact name="Original data">
            <span className="font-mono text-xs wrap-anywhere">
              {recovery.folder === null ? 'Not on this replica' : `set-aside/${recovery.folder}`}
            </span>
          </Fact>
        </dl>
      )}
      <UndoRecoveryButton status={status} currentUser={currentUser} />
    </>
  );
};

const UndoRecoveryButton = ({ status, currentUser }: RecoveryResultProps) => {
  const [isConfirming, setIsConfirming] = useState(false);
  const { name, undoConfirmation, undoRejection } = status;
  const disabledReason =
    currentUser.role === 'admin'
      ? undoRejection
      : `This action requires the admin role. Your role is ${currentUser.role}.`;
  return (
    <div>
      <Button icon={Undo2} disabledReason={disabledReason} onClick={() => setIsConfirming(true)}>
        Undo recovery…
      </Button>
      {isConfirming && (
        <ConfirmDialog
          title="Undo the recovery?"
          name={undoConfirmation}
          verb="Undo recovery"
          icon={Undo2}
          disabledReason={disabledReason}
          request={(api) => api.recovery.undo.mutate}
          input={{ confirm: undoConfirmation ?? '' }}
          refresh={(trpc) => [trpc.recovery.status.queryFilter()]}
          awaitRefresh
          errorTitle="Failed to undo the recovery"
          onClose={() => setIsConfirming(false)}
        >
          <ul aria-label="Consequences" className="flex list-disc flex-col gap-1 pl-5">
            <li>
              {name} returns to its data from before the recovery. Data written since the recovery is moved to the
              set-aside directory.
            </li>
            <li>The cluster will have no quorum until a majority of the original voters is running.</li>
            <li>{describeUndoStartOrder(name)}</li>
            <li>{describeDisarmedHostRisk('the other replicas')}</li>
          </ul>
        </ConfirmDialog>
      )}
    </div>
  );
};
