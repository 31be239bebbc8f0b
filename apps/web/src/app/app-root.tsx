'use client';

import { usePathname } from 'next/navigation';
import type { ReactNode } from 'react';
import { ClickBoundary } from '../components/lazy-dialog';
import { SessionGate } from '../features/session/session-gate';
import { keepShell } from '../lib/keep-shell';
import { usePreload } from '../lib/lazy-part';
import { LiveProvider } from '../lib/live/live-context';
import { pagePath } from '../lib/navigate';
import { beginSessionEarly, useSession } from '../lib/session/session-context';
import { overviewBelow } from './overview-route';
import { findRoute, routes } from './routes';
import { AppShell } from './shell/app-shell';

/** Whoever is signed in and comes to /sign-in sees the overview; with an answer of the identity provider, the page that links the account. */
const routeOf = (path: string) =>
  findRoute(path === '/sign-in' ? (globalThis.location?.search ? '/account' : '/') : path);

// Before React has woken the exported HTML: who is signed in and the code of the page are asked for at once, not one after the other.
if (typeof window !== 'undefined') {
  const first = routeOf(pagePath(location.pathname));
  if (first !== null) {
    beginSessionEarly();
    void first.part.preload();
  }
}

/**
 * The whole dashboard, on every address: session, live cluster and shell stay, the page between them follows the address. `children` is what the
 * export holds for this address; it is shown only where no page is known.
 */
export const AppRoot = ({ children }: { readonly children: ReactNode }) => {
  const path = pagePath(usePathname());
  const route = routeOf(path);
  if (route === null) return children;
  const Page = route.part.Part;
  return (
    <SessionGate>
      <LiveCluster>
        <AppShell path={path}>
          <ClickBoundary key={path}>
            <Page />
          </ClickBoundary>
          <PreloadPages />
        </AppShell>
      </LiveCluster>
    </SessionGate>
  );
};

const LiveCluster = ({ children }: { readonly children: ReactNode }) => (
  <LiveProvider onFailure={useSession().heed}>{children}</LiveProvider>
);

const allPages = {
  preload: async (): Promise<void> => {
    // One after the other: thirty at once would keep the page from answering its user.
    for (const { preload } of [overviewBelow, ...routes.map(({ part }) => part)]) await preload();
    keepShell();
  },
};

/** Fetches the code of all pages, so that going to one needs no replica, and lets the browser keep all of it for a reload. */
const PreloadPages = () => {
  usePreload(allPages);
  return null;
};
