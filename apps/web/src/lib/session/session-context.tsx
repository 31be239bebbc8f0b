'use client';

import type { Role } from '@quorate/core/access/role';
import { createContext, type ReactNode, useContext, useEffect, useState, useSyncExternalStore } from 'react';
import { homeAddress } from '../navigate';
import { takeFragment } from './address-fragment';
import { createSession, FRAGMENT, type Session, type SessionState } from './session';
import { createSessionMemory } from './session-memory';

const SessionContext = createContext<Session | null>(null);

type Begun = { readonly session: Session; readonly stop: () => void };

const begin = (): Begun => {
  const stop = new AbortController();
  const memory = createSessionMemory(
    () => sessionStorage,
    () => localStorage,
  );
  const token = takeFragment(FRAGMENT.token);
  if (token !== null) memory.setToken(token);
  const handedOver = takeFragment(FRAGMENT.code);
  if (handedOver !== null) memory.setToken(null);
  const session = createSession(memory, { home: homeAddress(), handedOver });
  void session.resume(stop.signal);
  return {
    session,
    stop: () => {
      stop.abort();
      session.stop();
    },
  };
};

let begunEarly: Begun | null = null;

/**
 * Asks the replica who is signed in while React still wakes the exported HTML; the provider goes on with it. Only in a browser. Not with a fragment,
 * which may hold a secret: waking, Next puts the address back as it found it.
 */
export const beginSessionEarly = (): void => {
  if (location.hash === '') begunEarly ??= begin();
};

/** The session of this page, resumed as soon as the browser runs it. In the exported HTML there is none: `fallback` is shown. */
export const SessionProvider = ({
  fallback,
  children,
}: {
  readonly fallback: ReactNode;
  readonly children: ReactNode;
}) => {
  const [session, setSession] = useState<Session | null>(null);
  useEffect(() => {
    const begun = begunEarly ?? begin();
    begunEarly = null;
    setSession(begun.session);
    return begun.stop;
  }, []);
  return session ? <SessionContext value={session}>{children}</SessionContext> : fallback;
};

/** The session, to sign in and out. */
export const useSession = (): Session => {
  const session = useContext(SessionContext);
  if (!session) throw new Error('useSession must be used inside a SessionProvider');
  return session;
};

export const useSessionState = (): SessionState => {
  const session = useSession();
  return useSyncExternalStore(session.subscribe, session.state, session.state);
};

/** Who is signed in. Only below the gate, where somebody is. */
export const useReader = (): { readonly name: string; readonly role: Role } => {
  const state = useSessionState();
  return state.phase === 'signed-in' ? state : { name: '', role: 'viewer' };
};
