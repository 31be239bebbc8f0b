'use client';

import { useQuery } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import type { SessionUser } from '../../lib/session/session';
import { useSession } from '../../lib/session/session-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { type IdentityAim, IdentityDialog } from './identity-dialog';
import { takeAnswer } from './oidc-address';

type IdentityPanelProps = { readonly user: SessionUser; readonly refusal: string | null };

/** A second way in, beside the password: an identity at the provider. Nothing where there is no provider and no link. */
export const IdentityPanel = ({ user, refusal }: IdentityPanelProps) => {
  const trpc = useTRPC();
  const options = useQuery(trpc.session.start.queryOptions());
  const [aim, setAim] = useState<IdentityAim | null>(null);
  const link = useLinkAnswer();
  const label = options.data?.oidc?.label ?? null;
  if (label === null && !user.hasIdentity) return null;
  const provider = label ?? 'the identity provider';
  return (
    <Panel
      title="Single sign-on"
      note={user.hasIdentity ? <ToneMark tone="ok">Linked</ToneMark> : <ToneMark tone="neutral">Not linked</ToneMark>}
    >
      <div className="flex flex-col items-start gap-4">
        {link.failure && <FailureNotice failure={link.failure} what="Failed to link your account" />}
        {link.isSuccess && user.hasIdentity && (
          <Notice tone="ok" role="status" title={`Your account is linked to ${provider}`} />
        )}
        <p className="max-w-prose text-soft">
          {user.hasIdentity
            ? `You can sign in with your password or with ${provider}.`
            : `Link your account to ${provider} to use single sign-on in addition to your password.`}
        </p>
        {user.hasIdentity ? (
          <Button disabledReason={refusal} onClick={() => setAim('unlink')}>
            Unlink…
          </Button>
        ) : (
          <Button disabledReason={refusal} busy={link.isPending} onClick={() => setAim('link')}>
            Link…
          </Button>
        )}
      </div>
      {aim && <IdentityDialog aim={aim} user={user} provider={provider} onClose={() => setAim(null)} />}
    </Panel>
  );
};

/** Ends the link that this tab began, when it has just come back from the provider. */
const useLinkAnswer = () => {
  const session = useSession();
  const link = useChange({
    run: async (input: { callbackUrl: string; ticket: string }, once) => {
      await session.api.account.confirmIdentityLink.mutate(input, once);
      // The change has succeeded even if this refresh fails. The next refresh then updates the session.
      await session.api.session.refresh.mutate().then(session.accept, () => undefined);
    },
  });
  const { mutate } = link;
  useEffect(() => {
    const answer = takeAnswer();
    if (answer !== null) mutate(answer);
  }, [mutate]);
  return link;
};
