import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import { useQuery } from '@tanstack/react-query';
import { KeyRound } from 'lucide-react';
import { useId } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { Form } from '../../components/form/form';
import type { PageContext } from '../../components/page-context';
import { WizardStep } from '../../components/wizard-step';
import { useTRPC } from '../../lib/api-context';
import { formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { InvitationFormats } from './invitation-formats';
import { InvitationProgress } from './invitation-progress';
import { TokenFields, useTokenForm } from './token-form';
import { newestTokensQuery, useCreateJoinToken } from './token-queries';
import { getJoinTokenState } from './token-state';

type InviteWizardProps = {
  readonly status: PageContext['status'];
  /** The reason why no invitation can be created now, or null. */
  readonly disabledReason: string | null;
  /** The public ID of the invitation's join token, which is not secret, or null before an invitation is created. */
  readonly tokenId: string | null;
  readonly onToken: (tokenId: string | null) => void;
};

/** The wizard that creates an invitation, shows how to use it on the new host, and monitors the join. */
export const InviteWizard = ({ status, disabledReason, tokenId, onToken }: InviteWizardProps) => {
  const formId = useId();
  const creation = useCreateJoinToken();
  const issued = creation.data?.token.id === tokenId ? creation.data : undefined;
  const { form, control, values } = useTokenForm(status.quorum.voters);
  const restart = (): void => {
    creation.reset();
    form.reset();
    onToken(null);
  };
  return (
    <ol aria-label="Invite a host" className="flex flex-col gap-6">
      <WizardStep number={1} title="Create an invitation" state={tokenId === null ? 'active' : 'done'}>
        {tokenId === null ? (
          <>
            <Form
              form={form}
              id={formId}
              className="flex flex-col gap-4"
              isBlocked={disabledReason !== null || creation.isPending}
              onSubmit={(input) => creation.mutate(input, { onSuccess: ({ token }) => onToken(token.id) })}
            >
              <TokenFields control={control} values={values} />
            </Form>
            {creation.failure && (
              <FailureNotice failure={creation.failure} errorTitle="Failed to create the invitation" />
            )}
            <div>
              <Button
                type="submit"
                form={formId}
                variant="primary"
                icon={KeyRound}
                disabledReason={disabledReason}
                busy={creation.isPending}
              >
                Create invitation
              </Button>
            </div>
          </>
        ) : (
          <p className="text-soft">
            Invitation <span className="font-mono">{tokenId}</span>
            {issued && ` for ${formatPlural(issued.token.maxUses, 'host')}`}
            {issued?.token.name && (
              <>
                , <span className="font-medium wrap-anywhere">{issued.token.name}</span>
              </>
            )}
            .
          </p>
        )}
      </WizardStep>
      <UsageStep tokenId={tokenId} issued={issued} />
      <WizardStep number={3} title="Monitor the join" state={tokenId === null ? 'waiting' : 'active'}>
        {tokenId !== null && <InvitationProgress key={tokenId} tokenId={tokenId} status={status} onRestart={restart} />}
      </WizardStep>
    </ol>
  );
};

type UsageStepProps = { readonly tokenId: string | null; readonly issued: CreateJoinTokenOutput | undefined };

/** Shows the invitation for as long as a host can use it. A failed join returns its use, which reopens the step. */
const UsageStep = ({ tokenId, issued }: UsageStepProps) => {
  const { data } = useQuery({ ...newestTokensQuery(useTRPC()), enabled: tokenId !== null });
  const token = data?.tokens.find(({ id }) => id === tokenId);
  const nowMs = useNow();
  const isUsable = token === undefined || getJoinTokenState(token, nowMs) === 'active';
  const step = { number: 2, title: 'Use the invitation on the new host' };
  if (tokenId === null) return <WizardStep {...step} state="waiting" />;
  if (!isUsable) return <WizardStep {...step} state="done" />;
  return (
    <WizardStep {...step} state="active">
      {issued ? (
        <InvitationFormats issued={issued} />
      ) : (
        <Notice tone="info" title="The invitation cannot be displayed again">
          <p>If you lost it, revoke its join token under Control plane, and create a new invitation.</p>
        </Notice>
      )}
    </WizardStep>
  );
};
