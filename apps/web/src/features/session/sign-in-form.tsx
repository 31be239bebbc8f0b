import { toClientError } from '@quorate/client/client-error';
import { type EndSessionOutput, SignInInputSchema, type SignInOptions } from '@quorate/core/api/session';
import { ExternalLink } from 'lucide-react';
import { useEffect, useState } from 'react';
import type * as z from 'zod';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { useApiForm } from '../../components/form/use-api-form';
import { type ApiFailure, isOutcomeUnknown, toApiFailure } from '../../lib/api-failure';
import { pagePath } from '../../lib/navigate';
import { type RestoreMarker, restoreMarkerStorage } from '../../lib/restore-marker';
import type { Session } from '../../lib/session/session';
import { useSession, useSessionState } from '../../lib/session/session-context';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { getPasskeyAssertion, getPasskeyUnavailableReason } from './authenticator';
import { GateForm } from './gate-form';
import { GateScreen } from './gate-screen';
import { saveTicket } from './oidc-callback';
import { toSignInCode } from './sign-in-code';

const RESTORE_TIMEOUT_MS = 60_000;
const RETRY_DELAY_MS = 1_000;

/**
 * Retries a sign-in request during a cluster restore. Sign-in is expected to fail for a few seconds while the replicas
 * switch to the restored data.
 */
const retryDuringRestore = async <T,>(sendRequest: () => Promise<T>): Promise<T> => {
  for (const startedAtMs = Date.now(); ;) {
    try {
      return await sendRequest();
    } catch (error) {
      const failure = toApiFailure(error);
      const isTransient = failure.code === 'STARTING' || isOutcomeUnknown(failure);
      if (!isTransient || Date.now() - startedAtMs > RESTORE_TIMEOUT_MS) throw error;
      await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
    }
  }
};

type SignInFormProps = {
  readonly options: SignInOptions;
  /** The error that ended the previous session, or null if there is none. */
  readonly sessionFailure: ApiFailure | null;
  readonly onUseToken: () => void;
};

/**
 * The sign-in form. It asks for a username and password, and then for a 2FA code if the account requires one. It also
 * offers passkeys and single sign-on.
 */
export const SignInForm = ({ options, sessionFailure, onUseToken }: SignInFormProps) => {
  const session = useSession();
  const [step, setStep] = useState<'password' | 'code'>('password');
  const [passkeys, setPasskeys] = useState<readonly string[]>([]);
  const [restoreMarker] = useState(restoreMarkerStorage.read);
  const { form, control, values } = useApiForm({
    schema: SignInInputSchema,
    defaultValues: { userName: '', password: '', code: '' },
    toInput: (draft) => ({
      userName: draft.userName.trim(),
      password: draft.password,
      ...(step === 'code' ? { code: toSignInCode(draft.code) } : {}),
    }),
  });
  const { userName, password } = values;
  const request = useSubmit();
  const oidc = useSubmit();

  const signIn = (input: z.input<typeof SignInInputSchema>): void =>
    request.submit(async () => {
      try {
        const sendRequest = () => session.api.session.signIn.mutate(input);
        session.accept(await (restoreMarker === null ? sendRequest() : retryDuringRestore(sendRequest)));
      } catch (error) {
        if (step === 'code' || toApiFailure(error).code !== 'TWO_FACTOR_REQUIRED') throw error;
        setPasskeys([toClientError(error).data['passkeys'] ?? []].flat().map(String));
        setStep('code');
      }
    });
  const handlePasskeySignIn = (): void =>
    request.submit(() =>
      signInByPasskey(session, step === 'code' ? { userName: userName.trim(), password, passkeys } : null),
    );
  const goToProvider = (): void =>
    oidc.submit(async () => {
      const { url, ticket } = await session.api.session.oidcStart.mutate({
        returnTo: pagePath(location.pathname) + location.search,
      });
      saveTicket(ticket);
      location.assign(url);
    });

  return (
    <GateScreen
      title="Sign in to Quorate"
      description={
        step === 'code'
          ? `Two-factor authentication is required for ${userName.trim()}.`
          : 'Enter your credentials to manage this cluster.'
      }
      footnote={<SignInAlternatives onUseToken={onUseToken} />}
    >
      {request.failure && <SignInFailure failure={request.failure} />}
      {!request.failure && <ProviderSignOut />}
      {!request.failure && restoreMarker && <RestoreNotice marker={restoreMarker} />}
      {!request.failure && !restoreMarker && sessionFailure && (
        <FailureNotice
          tone="warning"
          failure={sessionFailure}
          errorTitle="You have been signed out"
          hint={sessionFailure.code === 'SESSION_EXPIRED' ? 'Sign in again.' : null}
        />
      )}
      {oidc.failure && <FailureNotice failure={oidc.failure} errorTitle="Single sign-on failed" />}
      <GateForm form={form} onSubmit={signIn}>
        {step === 'password' ? (
          <>
            <FormText
              control={control}
              name="userName"
              label="Username"
              inputName="username"
              autoComplete="username"
              autoCapitalize="none"
              spellCheck={false}
              required
              autoFocus
            />
            <FormText
              control={control}
              name="password"
              label="Password"
              type="password"
              inputName="password"
              autoComplete="current-password"
              required
            />
          </>
        ) : (
          <FormText
            control={control}
            name="code"
            key="code"
            label="Code"
            hint="Enter the six-digit code from your authenticator app, or a recovery code."
            inputName="code"
            autoComplete="one-time-code"
            spellCheck={false}
            required
            autoFocus
            mono
          />
        )}
        <Button type="submit" variant="primary" busy={request.isBusy}>
          {step === 'code' ? 'Confirm' : 'Sign in'}
        </Button>
        {(step === 'password' || passkeys.length > 0) && (
          <Button disabledReason={getPasskeyUnavailableReason()} onClick={handlePasskeySignIn}>
            Use a passkey
          </Button>
        )}
        {step === 'code' && (
          <Button variant="quiet" onClick={() => setStep('password')}>
            Back
          </Button>
        )}
        {step === 'password' && options.oidc && (
          <Button busy={oidc.isBusy} onClick={goToProvider}>
            Continue with {options.oidc.label}
          </Button>
        )}
      </GateForm>
    </GateScreen>
  );
};

/**
 * Signs in with a passkey. If the passkey is the second factor, `firstFactor` holds the credentials and the user's
 * passkey IDs. If `firstFactor` is null, the passkey alone signs the user in.
 */
const signInByPasskey = async (
  { api, accept }: Session,
  firstFactor: { userName: string; password: string; passkeys: readonly string[] } | null,
): Promise<void> => {
  const assertion = await getPasskeyAssertion(await api.session.passkeyStart.mutate(), firstFactor?.passkeys ?? []);
  accept(
    await (firstFactor === null
      ? api.session.passkeyFinish.mutate({ assertion })
      : api.session.signIn.mutate({ userName: firstFactor.userName, password: firstFactor.password, assertion })),
  );
};

const SignInAlternatives = ({ onUseToken }: Pick<SignInFormProps, 'onUseToken'>) => (
  <p>
    <button type="button" onClick={onUseToken} className="font-medium text-accent underline underline-offset-4">
      Use an API token
    </button>{' '}
    instead. If you forgot your password, ask an administrator to reset it, or run this command as root on a control
    plane host: <code className="font-mono">quorated user reset-password</code>.{' '}
    <DocumentLink to="guides/authentication#troubleshoot-sign-in-problems">Learn more</DocumentLink>
  </p>
);

/** Replaces a hint that leads to a page, which a user who is signed out cannot open. */
const getSignInHint = ({ code }: ApiFailure): string | null => {
  if (code === 'NO_QUORUM')
    return 'Signing in with a password requires quorum. Start the hosts that are down, or use an API token. If the hosts are permanently lost, run "sudo quorate cluster recover status" on this host.';
  return code === 'TIMEOUT'
    ? 'Try again in a moment. If the problem persists, run "sudo quorate status" on this host.'
    : null;
};

const SignInFailure = ({ failure }: { readonly failure: ApiFailure }) => (
  <FailureNotice
    failure={failure}
    errorTitle={failure.code === 'SIGN_IN_LOCKED' ? 'Sign-in is temporarily locked' : 'Failed to sign in'}
    hint={getSignInHint(failure)}
  />
);

/**
 * Warns after sign-out that the session at the identity provider is still active and would let the next person sign in.
 * The link opens a new tab, because the provider does not redirect back.
 */
const ProviderSignOut = () => {
  const provider = useSignOutProvider();
  if (provider === null) return null;
  return (
    <Notice tone="info" role="status" title="You are signed out of Quorate">
      <p>
        You may still be signed in to {provider.label}. Anyone who uses this browser could use that session to sign in
        to Quorate again.
      </p>
      <p>
        <a
          href={provider.url}
          target="_blank"
          rel="noreferrer"
          className="inline-flex items-center gap-1.5 font-medium text-accent underline underline-offset-4"
        >
          Sign out of {provider.label}
          <ExternalLink aria-hidden className="size-3.5 shrink-0" />
        </a>
      </p>
    </Notice>
  );
};

/**
 * Returns the identity provider at which the signed-out user may still have a session. Returns null if there is none,
 * or until the sign-out response arrives.
 */
const useSignOutProvider = (): EndSessionOutput['provider'] => {
  const state = useSessionState();
  const signOutRequest = state.phase === 'signed-out' ? state.ended : undefined;
  const [provider, setProvider] = useState<EndSessionOutput['provider']>(null);
  useEffect(() => {
    // The code that requested the sign-out reports any failure.
    signOutRequest?.then((response) => setProvider(response.provider)).catch(() => undefined);
  }, [signOutRequest]);
  return provider;
};

/** Explains on the sign-in screen that a restore signed the user out, and which credentials are valid now. */
const RestoreNotice = ({ marker }: { readonly marker: RestoreMarker }) => (
  <Notice
    tone="info"
    role="status"
    title={
      marker.name === null
        ? 'You were signed out because a restore is being undone'
        : 'You were signed out because the cluster is being restored'
    }
  >
    <p className="wrap-anywhere">
      The operation continues in the background. Sign in with your current password. Your account must also exist in{' '}
      {marker.name === null ? 'the data from before the restore' : `the backup ${marker.name}`}. Sign-in completes as
      soon as Quorate has restarted, and the dashboard then shows the result.
    </p>
  </Notice>
);
