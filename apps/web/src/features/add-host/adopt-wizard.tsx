import { ArrowDownToLine, SearchCheck } from 'lucide-react';
import { useId } from 'react';
import { JoinCheckList } from '../../components/check-list';
import { summarizeChecks } from '../../components/describe-checks';
import { FailureNotice } from '../../components/failure-notice';
import type { PageContext } from '../../components/page-context';
import { WizardStep } from '../../components/wizard-step';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import type { AdoptDraft } from './adopt-draft';
import { AdoptForm } from './adopt-form';
import { AdoptProgress } from './adopt-progress';
import { type AdoptSteps, useAdoptSteps } from './use-adopt-steps';

type AdoptWizardProps = {
  readonly status: PageContext['status'];
  /** The reason why no host can be adopted now, or null. */
  readonly disabledReason: string | null;
  readonly initialDraft: AdoptDraft;
  /** The ID of the join token of the adoption in progress, or null before the adoption has started. */
  readonly tokenId: string | null;
  /** Saves the form values (without the credential) and the token ID in the URL. */
  readonly onProgress: (draft: AdoptDraft, tokenId: string | null) => void;
};

/**
 * The wizard that adopts a running host as a replica. It asks for the host's details, runs the preflight checks on the
 * host and the cluster, starts the adoption and shows its progress.
 */
export const AdoptWizard = ({ status, disabledReason, initialDraft, tokenId, onProgress }: AdoptWizardProps) => {
  const steps = useAdoptSteps(initialDraft, onProgress);
  const { draft, checkResult, isReady } = steps;
  const isStarted = tokenId !== null;
  const isEnteringDetails = !isStarted && checkResult === null;
  const checksState = isStarted || isReady ? 'done' : 'active';
  return (
    <ol aria-label="Adopt a running host" className="flex flex-col gap-6">
      <WizardStep number={1} title="Enter the host details" state={isEnteringDetails ? 'active' : 'done'}>
        {isStarted ? (
          <p className="text-soft wrap-anywhere">
            {draft.url === '' ? 'The host details were submitted earlier and are no longer shown.' : draft.url}
          </p>
        ) : (
          <HostDetailsStep steps={steps} disabledReason={disabledReason} />
        )}
      </WizardStep>
      <WizardStep number={2} title="Review the preflight checks" state={isEnteringDetails ? 'waiting' : checksState}>
        {checkResult !== null && !isStarted && <CheckResults checkResult={checkResult} isReady={isReady} />}
      </WizardStep>
      <WizardStep number={3} title="Adopt the host" state={isStarted || isReady ? 'active' : 'waiting'}>
        {isReady && !isStarted && <ConfirmStep steps={steps} disabledReason={disabledReason} />}
        {isStarted && (
          <AdoptProgress
            key={tokenId}
            tokenId={tokenId}
            joins={status.joins}
            onRetry={steps.retry}
            onNext={steps.reset}
          />
        )}
      </WizardStep>
    </ol>
  );
};

type StepProps = { readonly steps: AdoptSteps; readonly disabledReason: string | null };

const HostDetailsStep = ({ steps, disabledReason }: StepProps) => {
  const formId = useId();
  const { rejection } = steps;
  return (
    <>
      <p className="max-w-prose text-soft">
        Use this method for a host that already runs Quorate as a standalone cluster. The host runs preflight checks,
        moves its data to the set-aside directory, and restarts as part of this cluster.
      </p>
      <AdoptForm
        id={formId}
        form={steps.form}
        serverErrors={rejection?.fields ?? {}}
        onFieldBlur={steps.saveDraft}
        onSubmit={() => disabledReason === null && steps.check()}
      />
      {rejection && <FailureNotice failure={rejection.failure} errorTitle={rejection.title} />}
      {rejection && rejection.failed.length > 0 && <JoinCheckList label="Failed checks" checks={rejection.failed} />}
      <div>
        <Button
          type="submit"
          form={formId}
          variant={steps.isReady ? 'secondary' : 'primary'}
          icon={SearchCheck}
          disabledReason={disabledReason}
          busy={steps.isChecking || steps.isStarting}
        >
          {steps.checkResult || rejection ? 'Check again' : 'Run checks'}
        </Button>
      </div>
    </>
  );
};

const CheckResults = ({
  checkResult,
  isReady,
}: {
  readonly checkResult: NonNullable<AdoptSteps['checkResult']>;
  readonly isReady: boolean;
}) => (
  <>
    <Notice
      tone={isReady ? 'ok' : 'critical'}
      role="status"
      title={isReady ? `${checkResult.name ?? 'The host'} can join` : 'The host cannot join yet'}
    >
      <p>
        {summarizeChecks(checkResult.checks)}. The host and the cluster are unchanged.
        {!isReady && ' Fix the problems below and check again.'}
      </p>
    </Notice>
    <JoinCheckList label="Preflight checks" checks={checkResult.checks} />
  </>
);

const ConfirmStep = ({ steps, disabledReason }: StepProps) => {
  const name = steps.checkResult?.name ?? 'the host';
  return (
    <>
      <p className="max-w-prose text-soft">
        <span className="font-semibold wrap-anywhere text-ink">{name}</span> will join this cluster. Its current users
        and data are moved to a backup directory on the host, and all of its users are signed out.
      </p>
      <div>
        <Button
          variant="primary"
          icon={ArrowDownToLine}
          disabledReason={disabledReason}
          busy={steps.isStarting}
          onClick={steps.start}
        >
          Adopt {name}
        </Button>
      </div>
    </>
  );
};
