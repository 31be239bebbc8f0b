import { useQuery } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import type { SessionUser } from '../../lib/session/session';
import { useSession } from '../../lib/session/session-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { type IdentityAction, IdentityDialog } from './identity-dialog';
import { takeSavedCallback } from './oidc-callback';

type IdentityPanelProps = { readonly user: SessionUser; readonly disabledReason: string | null };

/**
 * Lets a user who has a password link or unlink an identity at the OIDC provider. Renders nothing if no provider is
 * configured and the account is not linked.
 */
export const OidcIdentityPanel = ({ user, disabledReason }: IdentityPanelProps) => {
  const trpc = useTRPC();
  const options = useQuery(trpc.session.start.queryOptions());
  const [action, setAction] = useState<IdentityAction | null>(null);
  const link = useCompleteIdentityLink();
  const label = options.data?.oidc?.label ?? null;
  if (label === null && !user.hasIdentity) return null;
  const provider = label ?? 'the identity provider';
  return (
    <Panel
      title="Single sign-on"
      note={
        user.hasIdentity ? (
          <StatusLabel tone="ok">Linked</StatusLabel>
        ) : (
          <StatusLabel tone="neutral">Not linked</StatusLabel>
        )
      }
    >
      <div className="flex flex-col items-start gap-4">
        {link.failure && <FailureNotice failure={link.failure} errorTitle="Failed to link your account" />}
        {link.isSuccess && user.hasIdentity && (
          <Notice tone="ok" role="status" title={`Your account is linked to ${provider}`} />
        )}
        <p className="max-w-prose text-soft">
          {user.hasIdentity
            ? `You can sign in with your password or with ${provider}.`
            : `Link your account to ${provider} to use single sign-on in addition to your password.`}
        </p>
        {user.hasIdentity ? (
          <Button disabledReason={disabledReason} onClick={() => setAction('unlink')}>
            Unlink…
          </Button>
        ) : (
          <Button disabledReason={disabledReason} busy={link.isPending} onClick={() => setAction('link')}>
            Link…
          </Button>
        )}
      </div>
      {action && <IdentityDialog action={action} user={user} provider={provider} onClose={() => setAction(null)} />}
    </Panel>
  );
};

/** Completes the identity link that this tab started, if the browser has just returned from the provider. */
const useCompleteIdentityLink = () => {
  const session = useSession();
  const link = useApiMutation({
    run: async (input: { callbackUrl: string; ticket: string }, idempotency) => {
      await session.api.account.confirmIdentityLink.mutate(input, idempotency);
      // The change has succeeded even if this refresh fails. The next refresh then updates the session.
      await session.api.session.refresh.mutate().then(session.accept, () => undefined);
    },
  });
  const { mutate } = link;
  useEffect(() => {
    const callback = takeSavedCallback();
    if (callback !== null) mutate(callback);
  }, [mutate]);
  return link;
};
