'use client';

import type { SignInOptions } from '@quorate/core/api/session';
import { useEffect, useRef, useState } from 'react';
import { z } from 'zod';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { useApiForm } from '../../components/form/use-api-form';
import { type ApiFailure, readFailure } from '../../lib/api-failure';
import { navigate } from '../../lib/navigate';
import { useSession } from '../../lib/session/session-context';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { GateForm } from './gate-form';
import { GateScreen } from './gate-screen';
import { NoReplica } from './no-replica';
import { readOidcReturn, takeTicket } from './oidc-address';
import { SetupForm } from './setup-form';
import { SignInForm } from './sign-in-form';

/** While no replica says how one may sign in. */
const ASK_EVERY_MS = 1_000;

/** What it takes to get in: the first administrator, a password, the identity provider, or an API token. */
export const SignInPage = ({ refusal }: { readonly refusal: ApiFailure | null }) => {
  const session = useSession();
  const { options, failure } = useSignInOptions();
  const [way, setWay] = useState<'person' | 'token'>('person');
  const [callbackUrl, setCallbackUrl] = useState(readOidcReturn);
  if (callbackUrl !== null) return <OidcReturn callbackUrl={callbackUrl} onGivenUp={() => setCallbackUrl(null)} />;
  if (way === 'token') return <TokenForm onBack={() => setWay('person')} />;
  if (options === null)
    return failure ? (
      <NoReplica failure={failure} serving={session.client.serving} />
    ) : (
      <main id="main" aria-busy="true" aria-label="Loading" />
    );
  if (options.needsSetup) return <SetupForm />;
  return <SignInForm options={options} refusal={refusal} onUseToken={() => setWay('token')} />;
};

const useSignInOptions = (): { options: SignInOptions | null; failure: ApiFailure | null } => {
  const { api } = useSession();
  const [options, setOptions] = useState<SignInOptions | null>(null);
  const [failure, setFailure] = useState<ApiFailure | null>(null);
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const stop = new AbortController();
    const askOptions = async (): Promise<void> => {
      try {
        setOptions(await api.session.start.query(undefined, { signal: stop.signal }));
      } catch (error) {
        if (stop.signal.aborted) return;
        setFailure(readFailure(error));
        timer = setTimeout(() => void askOptions(), ASK_EVERY_MS);
      }
    };
    void askOptions();
    return () => {
      stop.abort();
      clearTimeout(timer);
    };
  }, [api]);
  return { options, failure };
};

type OidcReturnProps = { readonly callbackUrl: string; readonly onGivenUp: () => void };

/** Finishes a sign-in that the identity provider has answered. Its answer is good once, so it is sent once. */
const OidcReturn = ({ callbackUrl, onGivenUp }: OidcReturnProps) => {
  const session = useSession();
  const { failure, submit } = useSubmit();
  const isSent = useRef(false);
  useEffect(() => {
    if (isSent.current) return;
    isSent.current = true;
    submit(async () => {
      const { returnTo, ...answer } = await session.api.session.oidcFinish.mutate({
        callbackUrl,
        ticket: takeTicket() || 'none',
      });
      // Only a path of this page: the daemon has checked it, and so do we.
      navigate(/^\/(?!\/)/.test(returnTo) ? returnTo : '/');
      session.accept(answer);
    });
  }, [callbackUrl, session, submit]);
  const giveUp = (): void => {
    navigate('/');
    onGivenUp();
  };
  return (
    <GateScreen title="Signing in" description="Completing single sign-on with your identity provider.">
      {failure && (
        <>
          <FailureNotice failure={failure} what="Failed to sign in" />
          <div>
            <Button onClick={giveUp}>Try again</Button>
          </div>
        </>
      )}
    </GateScreen>
  );
};

const TokenFormSchema = z.object({ token: z.string().regex(/^qrt_[a-z]+_\S{40,}$/) });

/** Looks at the cluster with the rights of an API token: it stays in this tab, and is tried before it is kept. */
const TokenForm = ({ onBack }: { readonly onBack: () => void }) => {
  const session = useSession();
  const { form, control } = useApiForm({
    schema: TokenFormSchema,
    defaultValues: { token: '' },
    toInput: ({ token }) => ({ token: token.trim() }),
    messages: { token: 'The API token is invalid. Copy the complete token, which starts with qrt_.' },
  });
  const request = useSubmit();
  return (
    <GateScreen
      title="Sign in with an API token"
      description="The dashboard will have the same permissions as the token."
    >
      {request.failure && (
        <FailureNotice
          failure={request.failure}
          what={
            request.failure.code === 'UNAUTHENTICATED' ? 'The API token was rejected' : 'Failed to verify the API token'
          }
        />
      )}
      <GateForm form={form} onSubmit={({ token }) => request.submit(() => session.acceptToken(token))}>
        <FormText
          control={control}
          name="token"
          label="API token"
          hint="The token is stored only in this browser tab and is cleared when you close the tab."
          mono
          type="password"
          inputName="token"
          autoComplete="off"
          spellCheck={false}
          required
          autoFocus
          placeholder="qrt_api_…"
        />
        <Button type="submit" look="primary" busy={request.isBusy}>
          Sign in
        </Button>
        <Button look="quiet" onClick={onBack}>
          Back
        </Button>
      </GateForm>
    </GateScreen>
  );
};
