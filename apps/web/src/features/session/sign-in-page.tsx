import type { SignInOptions } from '@quorate/core/api/session';
import { useEffect, useRef, useState } from 'react';
import * as z from 'zod';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { useApiForm } from '../../components/form/use-api-form';
import { type ApiFailure, toApiFailure } from '../../lib/api-failure';
import { createLazyComponent } from '../../lib/lazy-component';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { useSession } from '../../lib/session/session-context';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { ClusterUnavailableScreen } from './cluster-unavailable-screen';
import { GateForm } from './gate-form';
import { GateScreen } from './gate-screen';
import { readOidcCallbackUrl, takeTicket } from './oidc-callback';
import { SignInForm } from './sign-in-form';

const setupPage = createLazyComponent(() => import('./setup-page').then((file) => file.SetupPage));
/** The delay between attempts to load the sign-in options while no replica responds. */
const RETRY_DELAY_MS = 1_000;

/**
 * Selects the screen for a signed-out visitor: the OIDC callback, the API token form, the setup page of a new host
 * or the sign-in form.
 */
export const SignInPage = ({ sessionFailure }: { readonly sessionFailure: ApiFailure | null }) => {
  const session = useSession();
  const { options, failure } = useSignInOptions();
  const [mode, setMode] = useState<'user' | 'token'>('user');
  const [callbackUrl, setCallbackUrl] = useState(readOidcCallbackUrl);
  if (callbackUrl !== null) return <OidcCallback callbackUrl={callbackUrl} onCancel={() => setCallbackUrl(null)} />;
  if (mode === 'token') return <TokenForm onBack={() => setMode('user')} />;
  if (options === null)
    return failure ? (
      <ClusterUnavailableScreen failure={failure} serving={session.client.serving} />
    ) : (
      <main id="main" aria-busy="true" aria-label="Loading" />
    );
  if (options.needsSetup) return <setupPage.Component />;
  return <SignInForm options={options} sessionFailure={sessionFailure} onUseToken={() => setMode('token')} />;
};

/** Loads the available sign-in methods, and retries until a replica responds. */
const useSignInOptions = (): { options: SignInOptions | null; failure: ApiFailure | null } => {
  const { api } = useSession();
  const [options, setOptions] = useState<SignInOptions | null>(null);
  const [failure, setFailure] = useState<ApiFailure | null>(null);
  useEffect(() => {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const abortController = new AbortController();
    const loadOptions = async (): Promise<void> => {
      try {
        setOptions(await api.session.start.query(undefined, { signal: abortController.signal }));
      } catch (error) {
        if (abortController.signal.aborted) return;
        setFailure(toApiFailure(error));
        timer = setTimeout(() => void loadOptions(), RETRY_DELAY_MS);
      }
    };
    void loadOptions();
    return () => {
      abortController.abort();
      clearTimeout(timer);
    };
  }, [api]);
  return { options, failure };
};

type OidcCallbackProps = { readonly callbackUrl: string; readonly onCancel: () => void };

/**
 * Completes single sign-on after the identity provider redirects back. The authorization code is single-use, so the
 * request is sent only once.
 */
const OidcCallback = ({ callbackUrl, onCancel }: OidcCallbackProps) => {
  const session = useSession();
  const { failure, submit } = useSubmit();
  const isSent = useRef(false);
  useEffect(() => {
    if (isSent.current) return;
    isSent.current = true;
    submit(async () => {
      const { returnTo, ...response } = await session.api.session.oidcFinish.mutate({
        callbackUrl,
        ticket: takeTicket() || 'none',
      });
      // Allow only same-origin paths, to prevent an open redirect. The daemon performs the same check.
      navigate(/^\/(?!\/)/.test(returnTo) ? returnTo : pageLink('/'));
      session.accept(response);
    });
  }, [callbackUrl, session, submit]);
  const cancel = (): void => {
    navigate(pageLink('/'));
    onCancel();
  };
  return (
    <GateScreen title="Signing in" description="Completing single sign-on with your identity provider.">
      {failure && (
        <>
          <FailureNotice failure={failure} errorTitle="Failed to sign in" />
          <div>
            <Button onClick={cancel}>Try again</Button>
          </div>
        </>
      )}
    </GateScreen>
  );
};

const TokenFormSchema = z.object({ token: z.string().regex(/^qrt_[a-z]+_\S{40,}$/) });

/** Signs in with an API token. The token is verified first and is then stored only in this browser tab. */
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
          errorTitle={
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
        <Button type="submit" variant="primary" busy={request.isBusy}>
          Sign in
        </Button>
        <Button variant="quiet" onClick={onBack}>
          Back
        </Button>
      </GateForm>
    </GateScreen>
  );
};
