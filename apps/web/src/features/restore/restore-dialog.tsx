'use client';

import type { RestorePlan } from '@quorate/core/api/restore';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { RotateCw, TimerReset } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { WizardStep } from '../../components/wizard-step';
import { useApi, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { restoreMemory } from '../../lib/restore-memory';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import { TextField } from '../../ui/text-field';
import { RestorePlanView } from './restore-plan-view';
import { readRestoreAgain, restorePlanQuery } from './restore-queries';

type RestoreDialogProps = {
  /** Of the snapshot. */
  readonly name: string;
  readonly onClose: () => void;
  /** It was asked for: from now on the state of the cluster tells what comes of it. */
  readonly onAsked: () => void;
};

/** Shows what restoring the whole cluster would do, wants the name of the snapshot typed, and begins. */
export const RestoreDialog = ({ name, onClose, onAsked }: RestoreDialogProps) => {
  const api = useApi();
  const { refusalFor } = useFrame();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [typed, setTyped] = useState('');
  const planned = useQuery(restorePlanQuery(trpc, name));
  const plan = planned.isFetching || planned.isError ? null : (planned.data ?? null);
  const change = useChange({
    run: (input: { readonly name: string; readonly confirm: string }, once) => api.restore.start.mutate(input, once),
    onSuccess: ({ id }) => {
      restoreMemory.write({ id, name });
      readRestoreAgain(queryClient, trpc);
      onClose();
    },
  });
  const reason = refusalFor('admin') ?? whyNot(plan, typed.trim() === name, name);
  const begin = (): void => {
    onAsked();
    change.mutate({ name, confirm: name });
  };
  return (
    <Dialog
      open
      alert
      onClose={onClose}
      title="Restore cluster"
      description={<span className="font-mono text-xs wrap-anywhere">{name}</span>}
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button icon={RotateCw} busy={planned.isFetching} onClick={() => void planned.refetch()}>
            Check again
          </Button>
          <Button look="danger" icon={TimerReset} disabledReason={reason} busy={change.isPending} onClick={begin}>
            Restore
          </Button>
        </>
      }
    >
      <ol aria-label="Steps" className="flex flex-col gap-6">
        <WizardStep number={1} title="Review the restore plan" state={plan?.isAllowed ? 'done' : 'active'}>
          {planned.error ? (
            <FailureNotice
              tone="warning"
              failure={readFailure(planned.error)}
              what="Failed to create the restore plan"
            />
          ) : plan === null ? (
            <Planning />
          ) : (
            <RestorePlanView plan={plan} />
          )}
        </WizardStep>
        <WizardStep number={2} title="Confirm" state={plan?.isAllowed ? 'active' : 'waiting'}>
          {plan?.isAllowed && (
            <form
              onSubmit={(event) => {
                event.preventDefault();
                if (reason === null && !change.isPending) begin();
              }}
            >
              <TextField
                label={
                  <>
                    Type <code className="rounded-sm bg-raised px-1 font-mono text-xs wrap-anywhere">{name}</code> to
                    confirm
                  </>
                }
                mono
                autoComplete="off"
                spellCheck={false}
                value={typed}
                onValue={setTyped}
              />
            </form>
          )}
          {change.isPending && !change.failure && (
            <p role="status">Starting the restore. This dialog closes automatically when the restore begins.</p>
          )}
          {change.failure && <FailureNotice failure={change.failure} what="Failed to start the restore" />}
        </WizardStep>
      </ol>
    </Dialog>
  );
};

const whyNot = (plan: RestorePlan | null, isTyped: boolean, name: string): string | null => {
  if (plan === null) return 'The restore plan is not available yet.';
  if (!plan.isAllowed) return 'Apply the fix shown with each failed check, then check again.';
  return isTyped ? null : `Type ${name} to confirm.`;
};

const Planning = () => (
  <>
    <p role="status" className="text-soft">
      Checking all replicas and comparing the backup with the live data…
    </p>
    <Skeleton className="h-40" />
  </>
);
