import type { RecoveryPlanOutput, RecoveryStatus } from '@quorate/core/api/recovery';
import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import type { CurrentUser } from '../../components/page-context';
import { WizardStep } from '../../components/wizard-step';
import { useApi, useTRPC } from '../../lib/api-context';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import type { RecoveryStage } from './describe-recovery';
import { RecoveryConfirm } from './recovery-confirm';
import { ConfirmedLosses, RecoveryLosses } from './recovery-losses';
import { RecoveryProgress } from './recovery-progress';
import { recoveryPlanQuery } from './recovery-queries';
import { RecoveryResult } from './recovery-result';
import { SurvivorList } from './survivor-list';

type RecoveryWizardProps = {
  readonly status: RecoveryStatus;
  readonly stage: Exclude<RecoveryStage, 'has-quorum'>;
  /** True if the replica is not responding at the moment. */
  readonly isUnreachable: boolean;
  readonly currentUser: CurrentUser;
};

/**
 * The five steps of a quorum recovery: check the survivors, review the data loss, confirm, monitor the progress and add
 * replicas.
 */
export const RecoveryWizard = ({ status, stage, isUnreachable, currentUser }: RecoveryWizardProps) => {
  const isAwaitingConfirmation = stage === 'lost';
  const query = useQuery(
    recoveryPlanQuery(useTRPC(), useApi(), {
      enabled: isAwaitingConfirmation,
      since: status.recovery?.requestedAt ?? '',
    }),
  );
  const plan = isAwaitingConfirmation ? query.data : undefined;
  const planningStepState = isAwaitingConfirmation ? 'active' : 'done';
  return (
    <Panel title={`Recover the cluster from ${status.name}`}>
      <ol aria-label="Recovery" className="flex flex-col gap-6">
        <WizardStep number={1} title="Check the surviving hosts" state={planningStepState}>
          {isAwaitingConfirmation && (
            <SurvivorsStep plan={plan} failure={query.isError ? toApiFailure(query.error) : null} />
          )}
        </WizardStep>
        <WizardStep number={2} title="Review possible data loss" state={planningStepState}>
          {plan && <RecoveryLosses plan={plan} />}
          {!isAwaitingConfirmation && status.recovery && <ConfirmedLosses losses={status.recovery.losses} />}
        </WizardStep>
        <WizardStep number={3} title="Confirm" state={planningStepState}>
          {plan && <RecoveryConfirm status={status} plan={plan} currentUser={currentUser} />}
          {!isAwaitingConfirmation && status.recovery && (
            <p className="text-soft">Confirmed by {status.recovery.by}.</p>
          )}
        </WizardStep>
        <WizardStep
          number={4}
          title="Monitor the recovery"
          state={isAwaitingConfirmation ? 'waiting' : stage === 'in-progress' ? 'active' : 'done'}
        >
          {!isAwaitingConfirmation && status.recovery && (
            <RecoveryProgress recovery={status.recovery} name={status.name} isUnreachable={isUnreachable} />
          )}
        </WizardStep>
        <WizardStep number={5} title="Add hosts" state={stage === 'recovered' ? 'active' : 'waiting'}>
          {stage === 'recovered' && <RecoveryResult status={status} />}
        </WizardStep>
      </ol>
    </Panel>
  );
};

type SurvivorsStepProps = {
  readonly plan: RecoveryPlanOutput | undefined;
  /** The error from loading the plan, or null. */
  readonly failure: ApiFailure | null;
};

/** The first step, which lists the replicas that may still be available before the user gives up on them. */
const SurvivorsStep = ({ plan, failure }: SurvivorsStepProps) => (
  <>
    <p className="max-w-prose text-soft">
      If a host is only powered off or partitioned, start or reconnect it instead. Quorum then returns automatically,
      and no data is lost.
    </p>
    {!plan && !failure && <Skeleton className="h-28 w-full" />}
    {failure && (
      <FailureNotice failure={failure} errorTitle="Failed to load the status of the surviving hosts" tone="warning" />
    )}
    {plan && <SurvivorList plan={plan} />}
  </>
);
