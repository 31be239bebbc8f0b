import type { Recovery, RecoveryPlanOutput, RecoveryStatus, Survivor } from '@quorate/core/api/recovery';
import { useQuery } from '@tanstack/react-query';
import { CircleCheck, LoaderCircle } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { memberLabel } from '../../components/member-label';
import type { CurrentUser } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { WizardStep } from '../../components/wizard-step';
import { useApi, useTRPC } from '../../lib/api-context';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { capitalizeSentence, formatCount } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Fact } from '../../ui/fact';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { describeSurvivor, type RecoveryStage } from './describe-recovery';
import { RecoveryConfirm } from './recovery-confirm';
import { ConfirmedLosses, RecoveryLosses } from './recovery-losses';
import { recoveryPlanQuery } from './recovery-queries';

type RecoveryProgressProps = { readonly recovery: Recovery; readonly name: string; readonly isUnreachable: boolean };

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

/** Lists the steps that the replica has logged during a quorum recovery, and says when the replica is restarting. */
const RecoveryProgress = ({ recovery, name, isUnreachable }: RecoveryProgressProps) => {
  const isFinished = recovery.outcome !== 'open';
  return (
    <>
      <ol aria-label="Recovery steps" className="flex flex-col gap-1.5">
        {recovery.steps.map(({ at, text }, index) => (
          <li key={`${at}-${text}`} className="flex items-start gap-2">
            {isFinished || index < recovery.steps.length - 1 ? (
              <CircleCheck aria-hidden className="mt-0.5 size-4 shrink-0 text-ok" />
            ) : (
              <LoaderCircle aria-hidden className="mt-0.5 size-4 shrink-0 text-accent motion-safe:animate-spin" />
            )}
            <span className="min-w-0 grow wrap-anywhere">{capitalizeSentence(text)}</span>
            <span className="text-xs text-faint">
              <TimeText at={at} />
            </span>
          </li>
        ))}
      </ol>
      <p role="status" className="text-soft">
        {!isFinished && isUnreachable ? `${name} is restarting. The dashboard will reconnect automatically.` : ''}
      </p>
    </>
  );
};

/** The last step of the quorum recovery wizard. It shows the result and explains how to add replicas. */
const RecoveryResult = ({ status }: { readonly status: RecoveryStatus }) => {
  const { recovery, name, lostForMs } = status;
  return (
    <>
      <Notice
        tone={lostForMs === null ? 'ok' : 'info'}
        role="status"
        title={lostForMs === null ? `${name} is running as a single-host cluster` : `${name} is starting`}
      >
        <p className="text-soft">
          The cluster cannot tolerate a failure now.{' '}
          <PageLink href={pageLink('/add-host')} className="font-medium text-accent underline underline-offset-4">
            Add two hosts
          </PageLink>{' '}
          on new or wiped hosts. To rejoin an old host, run{' '}
          <code className="font-mono text-xs">quorated join --invite qri_… --force</code>.
        </p>
      </Notice>
      {recovery !== null && (
        <dl className="grid grid-cols-2 gap-x-4 gap-y-2.5 tabular-nums sm:grid-cols-4">
          <Fact name="Keys">
            {recovery.verification === null ? 'Unknown' : formatCount(recovery.verification.keys)}
          </Fact>
          <Fact name="Replayed to revision">
            {recovery.verification === null ? 'Unknown' : formatCount(recovery.verification.revision)}
          </Fact>
          <Fact name="Original data">
            <span className="font-mono text-xs wrap-anywhere">
              {recovery.folder === null ? 'Not on this host' : `set-aside/${recovery.folder}`}
            </span>
          </Fact>
        </dl>
      )}
    </>
  );
};

/** Lists every member for the quorum recovery wizard, with its reachability and the position of its Raft log. */
const SurvivorList = ({ plan }: { readonly plan: RecoveryPlanOutput }) => (
  <ul
    aria-label="Host status"
    className="grid grid-cols-1 gap-px overflow-hidden rounded-lg border border-line bg-line md:grid-cols-2 xl:grid-cols-3"
  >
    {plan.members.map((survivor) => (
      <SurvivorItem key={survivor.id} survivor={survivor} plan={plan} />
    ))}
  </ul>
);

const SurvivorItem = ({ survivor, plan }: { readonly survivor: Survivor; readonly plan: RecoveryPlanOutput }) => {
  const { report, reachableAddresses, role } = survivor;
  const description = describeSurvivor(survivor, plan);
  const entriesBehind = plan.survivors.find(({ memberId }) => memberId === survivor.id)?.entriesBehind ?? null;
  return (
    <li aria-label={memberLabel(survivor)} className="flex min-w-0 flex-col gap-2.5 bg-surface px-4 py-3">
      <div className="flex items-start justify-between gap-3">
        <span className="min-w-0 font-semibold wrap-anywhere">
          {memberLabel(survivor)}
          {role !== 'voter' && <span className="font-normal text-soft"> ({role})</span>}
        </span>
        <StatusLabel tone={description.tone} pill>
          {description.label}
        </StatusLabel>
      </div>
      {description.detail !== null && <p className="text-soft wrap-anywhere">{description.detail}</p>}
      {reachableAddresses.length > 0 && description.tone === 'critical' && (
        <p className="font-mono text-xs text-soft wrap-anywhere">{reachableAddresses.join(' ')}</p>
      )}
      {report === null ? (
        <p className="text-soft">The state of this host's data is unknown.</p>
      ) : (
        <dl className="grid grid-cols-2 gap-x-4 gap-y-2 tabular-nums">
          <Fact name="Last log term and index">
            {report.lastTerm}, {formatCount(report.lastIndex)}
          </Fact>
          <Fact name="Log entries behind">
            {entriesBehind === null || entriesBehind === '0' ? '0' : formatCount(entriesBehind)}
          </Fact>
          <Fact name="Last write">
            <TimeText at={new Date(report.lastWriteAtMs).toISOString()} />
          </Fact>
          <Fact name="Commit index">{formatCount(report.commitIndex)}</Fact>
        </dl>
      )}
    </li>
  );
};
