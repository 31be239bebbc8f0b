import type { RestorePlan } from '@quorate/core/api/restore';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { RotateCw, TimerReset } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { RestoreBlockers } from '../../components/tasks/task-details';
import { WizardStep } from '../../components/wizard-step';
import { useApi, useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { restoreMarkerStorage } from '../../lib/restore-marker';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Skeleton } from '../../ui/skeleton';
import { TextField } from '../../ui/text-field';
import { AcceptInAdvance } from './change-list';
import { RestorePlanView } from './restore-plan-view';
import { invalidateRestoreStatus, restorePlanQuery } from './restore-queries';

type RestoreDialogProps = {
  readonly name: string;
  readonly onClose: () => void;
  /** Called when the user confirms. From then on, the polled restore status shows the outcome. */
  readonly onRequested: () => void;
};

/** Shows the plan for restoring the whole cluster, asks the user to type the backup's name and starts the restore. */
export const RestoreDialog = ({ name, onClose, onRequested }: RestoreDialogProps) => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [typed, setTyped] = useState('');
  const [accept, setAccept] = useState(false);
  const planQuery = useQuery(restorePlanQuery(trpc, name));
  const plan = planQuery.isFetching || planQuery.isError ? null : (planQuery.data ?? null);
  const mutation = useApiMutation({
    run: api.restore.start.mutate,
    onSuccess: ({ id }) => {
      restoreMarkerStorage.write({ id, name });
      invalidateRestoreStatus(queryClient, trpc);
      onClose();
    },
  });
  const reason = disabledReasonFor('admin') ?? getStartDisabledReason(plan, typed.trim() === name, name);
  const startRestore = (): void => {
    onRequested();
    mutation.mutate({ name, confirm: name, ...(accept && { accept }) });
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
          <Button icon={RotateCw} busy={planQuery.isFetching} onClick={() => void planQuery.refetch()}>
            Check again
          </Button>
          <Button
            variant="danger"
            icon={TimerReset}
            disabledReason={reason}
            busy={mutation.isPending}
            onClick={startRestore}
          >
            Restore
          </Button>
        </>
      }
    >
      <ol aria-label="Steps" className="flex flex-col gap-6">
        <WizardStep number={1} title="Review the restore plan" state={plan?.isAllowed ? 'done' : 'active'}>
          <RestoreBlockers />
          <PlanStep plan={plan} error={planQuery.error} />
        </WizardStep>
        <WizardStep number={2} title="Confirm" state={plan?.isAllowed ? 'active' : 'waiting'}>
          {plan?.isAllowed && <AcceptInAdvance preview={plan.preview} checked={accept} onChange={setAccept} />}
          {plan?.isAllowed && (
            <form
              onSubmit={(event) => {
                event.preventDefault();
                if (reason === null && !mutation.isPending) startRestore();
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
          {mutation.isPending && !mutation.failure && (
            <p role="status">Starting the restore. This dialog closes automatically when the restore begins.</p>
          )}
          {mutation.failure && <FailureNotice failure={mutation.failure} errorTitle="Failed to start the restore" />}
        </WizardStep>
      </ol>
    </Dialog>
  );
};

const getStartDisabledReason = (plan: RestorePlan | null, isConfirmed: boolean, name: string): string | null => {
  if (plan === null) return 'The restore plan is not available yet.';
  if (!plan.isAllowed) return 'Apply the fix shown with each failed check, then check again.';
  return isConfirmed ? null : `Type ${name} to confirm.`;
};

const PlanStep = ({ plan, error }: { readonly plan: RestorePlan | null; readonly error: unknown }) => {
  if (error)
    return (
      <FailureNotice tone="warning" failure={toApiFailure(error)} errorTitle="Failed to create the restore plan" />
    );
  return plan === null ? <PlanSkeleton /> : <RestorePlanView plan={plan} />;
};

const PlanSkeleton = () => (
  <>
    <p role="status" className="text-soft">
      Checking all hosts and comparing the backup with the live data…
    </p>
    <Skeleton className="h-40" />
  </>
);
