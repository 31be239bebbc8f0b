'use client';

import { toClientError } from '@quorate/client/client-error';
import type { EndSessionOutput, SignInOptions } from '@quorate/core/api/session';
import { SignInInputSchema } from '@quorate/core/api/session';
import { ExternalLink } from 'lucide-react';
import { useEffect, useState } from 'react';
import type { z } from 'zod';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { useApiForm } from '../../components/form/use-api-form';
import { type ApiFailure, isOutcomeUnknown, readFailure } from '../../lib/api-failure';
import { pagePath } from '../../lib/navigate';
import { restoreMemory } from '../../lib/restore-memory';
import type { Session } from '../../lib/session/session';
import { useSession, useSessionState } from '../../lib/session/session-context';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { provePasskey, whyNotHere } from './authenticator';
import { GateForm } from './gate-form';
import { GateScreen } from './gate-screen';
import { keepTicket } from './oidc-address';
import { RestoreNotice } from './restore-notice';
import { toSignInCode } from './sign-in-code';

const RESTORE_PATIENCE_MS = 60_000;
const AGAIN_AFTER_MS = 1_000;

/** While the replicas change over to restored data nobody can sign in yet; that passes within seconds, and is no failure. */
const throughRestore = async <T,>(ask: () => Promise<T>): Promise<T> => {
  for (const beganMs = Date.now(); ; ) {
    try {
      return await ask();
    } catch (error) {
      const failure = readFailure(error);
      const mayPass = failure.code === 'STARTING' || isOutcomeUnknown(failure);
      if (!mayPass || Date.now() - beganMs > RESTORE_PATIENCE_MS) throw error;
      await new Promise((resolve) => setTimeout(resolve, AGAIN_AFTER_MS));
    }
  }
};

type SignInFormProps = {
  readonly options: SignInOptions;
  /** Why the last session ended; null when nobody was signed in. */
  readonly refusal: ApiFailure | null;
  readonly onUseToken: () => void;
};

/** Name and password, then the second factor where there is one. */
export const SignInForm = ({ options, refusal, onUseToken }: SignInFormProps) => {
  const session = useSession();
  const [step, setStep] = useState<'password' | 'code'>('password');
  const [passkeys, setPasskeys] = useState<readonly string[]>([]);
  const [mark] = useState(restoreMemory.read);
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
        const ask = () => session.api.session.signIn.mutate(input);
        session.accept(await (mark === null ? ask() : throughRestore(ask)));
      } catch (error) {
        if (step === 'code' || readFailure(error).code !== 'TWO_FACTOR_REQUIRED') throw error;
        setPasskeys([toClientError(error).data['passkeys'] ?? []].flat().map(String));
        setStep('code');
      }
    });
  const byPasskey = (): void =>
    request.submit(() =>
      signInByPasskey(session, step === 'code' ? { userName: userName.trim(), password, passkeys } : null),
    );
  const goToProvider = (): void =>
    oidc.submit(async () => {
      const { url, ticket } = await session.api.session.oidcStart.mutate({
        returnTo: pagePath(location.pathname) + location.search,
      });
      keepTicket(ticket);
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
      footnote={<OtherWays onUseToken={onUseToken} />}
    >
      {request.failure && <SignInFailure failure={request.failure} />}
      {!request.failure && <ProviderSignOut />}
      {!request.failure && mark && <RestoreNotice mark={mark} />}
      {!request.failure && !mark && refusal && (
        <FailureNotice tone="warning" failure={refusal} what="You have been signed out" />
      )}
      {oidc.failure && <FailureNotice failure={oidc.failure} what="Single sign-on failed" />}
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
        <Button type="submit" look="primary" busy={request.isBusy}>
          {step === 'code' ? 'Confirm' : 'Sign in'}
        </Button>
        {(step === 'password' || passkeys.length > 0) && (
          <Button disabledReason={whyNotHere()} onClick={byPasskey}>
            Use a passkey
          </Button>
        )}
        {step === 'code' && (
          <Button look="quiet" onClick={() => setStep('password')}>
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

/** `first`: the password that it is the second factor to, and the passkeys of that user; null: it stands alone. */
const signInByPasskey = async (
  { api, accept }: Session,
  first: { userName: string; password: string; passkeys: readonly string[] } | null,
): Promise<void> => {
  const assertion = await provePasskey(await api.session.passkeyStart.mutate(), first?.passkeys ?? []);
  accept(
    await (first === null
      ? api.session.passkeyFinish.mutate({ assertion })
      : api.session.signIn.mutate({ userName: first.userName, password: first.password, assertion })),
  );
};

const OtherWays = ({ onUseToken }: Pick<SignInFormProps, 'onUseToken'>) => (
  <p>
    <button type="button" onClick={onUseToken} className="font-medium text-accent underline underline-offset-4">
      Use an API token
    </button>{' '}
    instead. If you forgot your password, ask an administrator to reset it, or run this command as root on a replica:{' '}
    <code className="font-mono">quorated user reset-password</code>.{' '}
    <DocumentLink to="guides/authentication#troubleshoot-sign-in-problems">Learn more</DocumentLink>
  </p>
);

const SignInFailure = ({ failure }: { readonly failure: ApiFailure }) => (
  <FailureNotice
    failure={failure}
    what={failure.code === 'SIGN_IN_LOCKED' ? 'Sign-in is temporarily locked' : 'Failed to sign in'}
    hint={
      failure.code === 'NO_QUORUM'
        ? 'Signing in with a password requires quorum. Start the replicas that are down, or use an API token. If the replicas are permanently lost, run "sudo quorate recover status" on this host.'
        : null
    }
  />
);

/** After signing out here: the session at the identity provider goes on, and would let the next person in. In a tab of its own, since nothing leads back. */
const ProviderSignOut = () => {
  const provider = useProvider();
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

/** Where the session that has just ended here goes on; null where it does not, and until the cluster says so. */
const useProvider = (): EndSessionOutput['provider'] => {
  const state = useSessionState();
  const ended = state.phase === 'signed-out' ? state.ended : undefined;
  const [provider, setProvider] = useState<EndSessionOutput['provider']>(null);
  useEffect(() => {
    // Why it could not be ended is told to whoever asked for it.
    ended?.then((answer) => setProvider(answer.provider)).catch(() => undefined);
  }, [ended]);
  return provider;
};
