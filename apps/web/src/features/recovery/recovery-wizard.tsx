'use client';

import type { RecoveryPlanOutput, RecoveryStatus } from '@quorate/core/api/recovery';
import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import type { Reader } from '../../components/frame';
import { WizardStep } from '../../components/wizard-step';
import { useApi, useTRPC } from '../../lib/api-context';
import { type ApiFailure, readFailure } from '../../lib/api-failure';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import type { RecoveryStage } from './describe-recovery';
import { RecoveryConfirm } from './recovery-confirm';
import { ConfirmedLosses, RecoveryLosses } from './recovery-losses';
import { RecoveryNext } from './recovery-next';
import { RecoveryProgress } from './recovery-progress';
import { recoveryPlanQuery } from './recovery-queries';
import { SurvivorList } from './survivor-list';

type RecoveryWizardProps = {
  readonly status: RecoveryStatus;
  readonly stage: Exclude<RecoveryStage, 'calm' | 'taken-back'>;
  /** The replica does not answer at the moment. */
  readonly isAway: boolean;
  readonly reader: Reader;
};

/** Who is left, what may be lost, the word, what happens, and what comes next. */
export const RecoveryWizard = ({ status, stage, isAway, reader }: RecoveryWizardProps) => {
  const isChoosing = stage === 'lost';
  const query = useQuery(
    recoveryPlanQuery(useTRPC(), useApi(), { isWanted: isChoosing, since: status.recovery?.askedAt ?? '' }),
  );
  const plan = isChoosing ? query.data : undefined;
  const early = isChoosing ? 'active' : 'done';
  return (
    <Panel title={`Recover the cluster from ${status.name}`}>
      <ol aria-label="Recovery" className="flex flex-col gap-6">
        <WizardStep number={1} title="Check the surviving replicas" state={early}>
          {isChoosing && <WhoIsLeft plan={plan} failure={query.isError ? readFailure(query.error) : null} />}
        </WizardStep>
        <WizardStep number={2} title="Review possible data loss" state={early}>
          {plan && <RecoveryLosses plan={plan} />}
          {!isChoosing && status.recovery && <ConfirmedLosses losses={status.recovery.losses} />}
        </WizardStep>
        <WizardStep number={3} title="Confirm" state={early}>
          {plan && <RecoveryConfirm status={status} plan={plan} reader={reader} />}
          {!isChoosing && status.recovery && (
            <p className="text-soft">
              Confirmed by {status.recovery.by}. The cluster generation changes from {status.recovery.fromGeneration} to{' '}
              {status.recovery.toGeneration}.
            </p>
          )}
        </WizardStep>
        <WizardStep
          number={4}
          title="Monitor the recovery"
          state={isChoosing ? 'waiting' : stage === 'under-way' ? 'active' : 'done'}
        >
          {!isChoosing && status.recovery && (
            <RecoveryProgress recovery={status.recovery} name={status.name} isAway={isAway} />
          )}
        </WizardStep>
        <WizardStep number={5} title="Add replicas" state={stage === 'recovered' ? 'active' : 'waiting'}>
          {stage === 'recovered' && <RecoveryNext status={status} reader={reader} />}
        </WizardStep>
      </ol>
    </Panel>
  );
};

type WhoIsLeftProps = {
  readonly plan: RecoveryPlanOutput | undefined /** Why it could not be read; null when it could. */;
  readonly failure: ApiFailure | null;
};

/** The first step: before anything is given up, who might still be there. */
const WhoIsLeft = ({ plan, failure }: WhoIsLeftProps) => (
  <>
    <p className="max-w-prose text-soft">
      If a replica is only powered off or partitioned, start or reconnect it instead. Quorum then returns automatically,
      and no data is lost.
    </p>
    {!plan && !failure && <Skeleton className="h-28 w-full" />}
    {failure && (
      <FailureNotice failure={failure} what="Failed to load the status of the surviving replicas" tone="warning" />
    )}
    {plan && <SurvivorList plan={plan} />}
  </>
);
