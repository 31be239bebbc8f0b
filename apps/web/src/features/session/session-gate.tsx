'use client';

import { type ReactNode, Suspense } from 'react';
import { ApiProvider } from '../../lib/api-context';
import { createLazyPart, usePreload } from '../../lib/lazy-part';
import { SessionProvider, useSession, useSessionState } from '../../lib/session/session-context';
import { NoReplica } from './no-replica';

/** Not part of the first load of those who are signed in; there before they need it, also when the replica is gone by then. */
const signInPage = createLazyPart(() => import('./sign-in-page').then((file) => file.SignInPage));
const passwordChange = createLazyPart(() => import('./password-change').then((file) => file.PasswordChange));
const Waiting = <main id="main" aria-busy="true" aria-label="Loading" />;

/** Shows its children to whoever is signed in, with a client that speaks for them; what it takes to sign in to everyone else. */
export const SessionGate = ({ children }: { readonly children: ReactNode }) => (
  <SessionProvider fallback={Waiting}>
    <Suspense fallback={Waiting}>
      <Gate>{children}</Gate>
    </Suspense>
  </SessionProvider>
);

/** Fetches what signing in takes, once the first page stands. */
const PreloadSignIn = () => {
  usePreload(signInPage);
  return null;
};

const Gate = ({ children }: { readonly children: ReactNode }) => {
  const session = useSession();
  const state = useSessionState();
  if (state.phase === 'resuming')
    return state.failure ? <NoReplica failure={state.failure} serving={session.client.serving} /> : Waiting;
  if (state.phase === 'signed-out') return <signInPage.Part refusal={state.refusal} />;
  if (state.user?.mustChangePassword) return <passwordChange.Part userName={state.user.userName} />;
  return (
    <ApiProvider key={state.id} client={session.client} onFailure={session.heed} status={state.status}>
      {children}
      <PreloadSignIn />
    </ApiProvider>
  );
};
