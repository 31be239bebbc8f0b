// Starts the session when the page loads and provides it to React components.

import type { RoleHolder } from '@quorate/core/access/project-access';
import { createContext, type ReactNode, useContext, useEffect, useState, useSyncExternalStore } from 'react';
import { getHomeUrl } from '../navigate';
import { createSession, FRAGMENT, type Session, type SessionState } from './session';
import { createSessionStore } from './session-store';
import { takeFragment } from './url-fragment';

const SessionContext = createContext<Session | null>(null);

type StartedSession = { readonly session: Session; readonly stop: () => void };

const startSession = (): StartedSession => {
  const stop = new AbortController();
  const storage = createSessionStore(
    () => sessionStorage,
    () => localStorage,
  );
  const token = takeFragment(FRAGMENT.token);
  if (token !== null) storage.setToken(token);
  const transferCode = takeFragment(FRAGMENT.code);
  if (transferCode !== null) storage.setToken(null);
  const session = createSession(storage, { home: getHomeUrl(), transferCode });
  void session.resume(stop.signal);
  return {
    session,
    stop: () => {
      stop.abort();
      session.stop();
    },
  };
};

let earlySession: StartedSession | null = null;

/**
 * Starts resuming the session while React is still hydrating. `SessionProvider` then adopts that session. Call this
 * only in a browser.
 *
 * It does nothing if the URL has a fragment, which may hold a secret: Next.js restores the original URL during
 * hydration, which would undo the removal of the secret.
 */
export const startSessionEarly = (): void => {
  if (location.hash === '') earlySession ??= startSession();
};

/**
 * Provides the session and starts resuming it on mount. The statically exported HTML has no session and shows
 * `fallback`.
 */
export const SessionProvider = ({
  fallback,
  children,
}: {
  readonly fallback: ReactNode;
  readonly children: ReactNode;
}) => {
  const [session, setSession] = useState<Session | null>(null);
  useEffect(() => {
    const started = earlySession ?? startSession();
    earlySession = null;
    setSession(started.session);
    return started.stop;
  }, []);
  return session ? <SessionContext value={session}>{children}</SessionContext> : fallback;
};

/** Returns the session object, which components use to sign in and out. */
export const useSession = (): Session => {
  const session = useContext(SessionContext);
  if (!session) throw new Error('useSession must be used inside a SessionProvider');
  return session;
};

/** Returns the current session state and re-renders when it changes. */
export const useSessionState = (): SessionState => {
  const session = useSession();
  return useSyncExternalStore(session.subscribe, session.state, session.state);
};

/** Returns the name and role of the signed-in user. Use it only in components that are rendered after sign-in. */
export const useCurrentUser = (): RoleHolder & { readonly name: string } => {
  const state = useSessionState();
  return state.phase === 'signed-in' ? state : { name: '', role: 'viewer' };
};
