'use client';

import { ArrowDownToLine, SearchCheck } from 'lucide-react';
import { useId } from 'react';
import { CheckList } from '../../components/check-list';
import { countChecks } from '../../components/check-words';
import { FailureNotice } from '../../components/failure-notice';
import type { Frame } from '../../components/frame';
import { WizardStep } from '../../components/wizard-step';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import type { PullInDraft } from './pull-in-draft';
import { PullInForm } from './pull-in-form';
import { PullInProgress } from './pull-in-progress';
import { type PullInSteps, usePullInSteps } from './use-pull-in-steps';

type PullInWizardProps = {
  readonly status: Frame['status'];
  /** Why no host can be pulled in now; null when one can. */
  readonly refusal: string | null;
  readonly firstDraft: PullInDraft;
  /** The host that is followed; null before it was asked. */
  readonly tokenId: string | null;
  /** Puts the draft, without its secret, and the host that is followed into the address. */
  readonly onProgress: (draft: PullInDraft, tokenId: string | null) => void;
};

/** Asks for a host, checks both sides, pulls it in, and follows it. */
export const PullInWizard = ({ status, refusal, firstDraft, tokenId, onProgress }: PullInWizardProps) => {
  const steps = usePullInSteps(firstDraft, onProgress);
  const { draft, checked, isReady } = steps;
  const isAsked = tokenId !== null;
  const isNaming = !isAsked && checked === null;
  return (
    <ol aria-label="Adopt a running host" className="flex flex-col gap-6">
      <WizardStep number={1} title="Enter the host details" state={isNaming ? 'active' : 'done'}>
        {isAsked ? (
          <p className="text-soft wrap-anywhere">
            {draft.url === '' ? 'The host details were submitted earlier and are no longer shown.' : draft.url}
          </p>
        ) : (
          <NameHost steps={steps} refusal={refusal} />
        )}
      </WizardStep>
      <WizardStep
        number={2}
        title="Review the preflight checks"
        state={isNaming ? 'waiting' : isAsked || isReady ? 'done' : 'active'}
      >
        {checked !== null && !isAsked && <Findings checked={checked} isReady={isReady} />}
      </WizardStep>
      <WizardStep number={3} title="Adopt the host" state={isAsked || isReady ? 'active' : 'waiting'}>
        {isReady && !isAsked && <PullIn steps={steps} refusal={refusal} />}
        {isAsked && (
          <PullInProgress
            key={tokenId}
            tokenId={tokenId}
            joins={status.joins}
            onRetry={steps.retry}
            onNext={steps.beginAnew}
          />
        )}
      </WizardStep>
    </ol>
  );
};

type StepProps = { readonly steps: PullInSteps; readonly refusal: string | null };

const NameHost = ({ steps, refusal }: StepProps) => {
  const formId = useId();
  const { refused } = steps;
  return (
    <>
      <p className="max-w-prose text-soft">
        Use this method for a host that already runs Quorate as a standalone cluster. The host runs preflight checks,
        moves its data to the set-aside directory, and restarts as a replica of this cluster.
      </p>
      <PullInForm
        id={formId}
        form={steps.form}
        refusals={refused?.fields ?? {}}
        onSettled={steps.settle}
        onSubmit={() => refusal === null && steps.check()}
      />
      {refused && <FailureNotice failure={refused.failure} what={refused.what} />}
      {refused && refused.failed.length > 0 && <CheckList label="Failed checks" checks={refused.failed} />}
      <div>
        <Button
          type="submit"
          form={formId}
          look={steps.isReady ? 'secondary' : 'primary'}
          icon={SearchCheck}
          disabledReason={refusal}
          busy={steps.isChecking || steps.isStarting}
        >
          {steps.checked || refused ? 'Check again' : 'Run checks'}
        </Button>
      </div>
    </>
  );
};

const Findings = ({
  checked,
  isReady,
}: {
  readonly checked: NonNullable<PullInSteps['checked']>;
  readonly isReady: boolean;
}) => (
  <>
    <Notice
      tone={isReady ? 'ok' : 'critical'}
      role="status"
      title={isReady ? `${checked.name ?? 'The host'} can join` : 'The host cannot join yet'}
    >
      <p>
        {countChecks(checked.checks)}. The host and the cluster are unchanged.
        {!isReady && ' Fix the problems below and check again.'}
      </p>
    </Notice>
    <CheckList label="Preflight checks" checks={checked.checks} />
  </>
);

const PullIn = ({ steps, refusal }: StepProps) => {
  const name = steps.checked?.name ?? 'the host';
  return (
    <>
      <p className="max-w-prose text-soft">
        <span className="font-semibold wrap-anywhere text-ink">{name}</span> will become a replica of this cluster. Its
        current users and data are moved to a backup directory on the host, and all of its users are signed out.
      </p>
      <div>
        <Button
          look="primary"
          icon={ArrowDownToLine}
          disabledReason={refusal}
          busy={steps.isStarting}
          onClick={steps.start}
        >
          Adopt {name}
        </Button>
      </div>
    </>
  );
};
