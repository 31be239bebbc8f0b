'use client';

import { usePathname } from 'next/navigation';
import type { ReactNode } from 'react';
import { LoadingBoundary } from '../components/lazy-dialog';
import { SessionGate } from '../features/session/session-gate';
import { usePreload } from '../lib/lazy-component';
import { LiveProvider } from '../lib/live/live-context';
import { pagePath } from '../lib/navigate';
import { registerServiceWorker } from '../lib/register-service-worker';
import { startSessionEarly, useSession } from '../lib/session/session-context';
import { deferredOverviewPanels } from './overview-route';
import { findRoute, routes } from './routes';
import { AppShell } from './shell/app-shell';

/**
 * Returns the route for a path. A signed-in user who opens /sign-in gets the overview. If the URL carries a response
 * from the identity provider, the user gets the Account page, which links the account.
 */
const resolveRoute = (path: string) =>
  findRoute(path === '/sign-in' ? (globalThis.location?.search ? '/account' : '/') : path);

// Start resuming the session and loading the page's code in parallel, before React hydrates.
if (typeof window !== 'undefined') {
  const initialRoute = resolveRoute(pagePath(location.pathname));
  if (initialRoute !== null) {
    startSessionEarly();
    void initialRoute.page.preload();
  }
}

/**
 * The root of the dashboard on every URL. The session, the live status and the shell stay mounted while the page inside
 * them changes. `children` is the exported content for the URL, which is shown only if no route matches.
 */
export const AppRoot = ({ children }: { readonly children: ReactNode }) => {
  const path = pagePath(usePathname());
  const route = resolveRoute(path);
  if (route === null) return children;
  const Page = route.page.Component;
  return (
    <SessionGate>
      <LiveCluster>
        <AppShell path={path}>
          <LoadingBoundary key={path}>
            <Page />
          </LoadingBoundary>
          <PreloadPages />
        </AppShell>
      </LiveCluster>
    </SessionGate>
  );
};

const LiveCluster = ({ children }: { readonly children: ReactNode }) => (
  <LiveProvider onFailure={useSession().handleFailure}>{children}</LiveProvider>
);

const allPages = {
  preload: async (): Promise<void> => {
    // Load the pages sequentially. Loading all of them at once would make the UI unresponsive.
    for (const { preload } of [deferredOverviewPanels, ...routes.map(({ page: component }) => component)])
      await preload();
    registerServiceWorker();
  },
};

/**
 * Preloads the code of all pages, so that navigation needs no replica, and then registers the service worker that
 * caches it for reloads.
 */
const PreloadPages = () => {
  usePreload(allPages);
  return null;
};
