'use client';

import type { Role } from '@quorate/core/access/role';
import { Lock } from 'lucide-react';
import { usePathname } from 'next/navigation';
import { type ReactNode, useMemo } from 'react';
import { LoadingBoundary } from '../components/lazy-dialog';
import { SessionGate } from '../features/session/session-gate';
import { usePreload } from '../lib/lazy-component';
import { LiveProvider } from '../lib/live/live-context';
import { pagePath } from '../lib/navigate';
import { ProjectProvider, useRoles } from '../lib/project-context';
import { registerServiceWorker } from '../lib/register-service-worker';
import { startSessionEarly, useCurrentUser, useSession } from '../lib/session/session-context';
import { Empty } from '../ui/empty';
import { AppFrame } from './app-frame';
import { deferredOverviewPanels } from './overview-route';
import { findRoute, listRoutes } from './routes';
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

  return (
    <SessionGate>
      <LiveCluster>
        <AppShell path={path}>
          <LoadingBoundary key={path}>
            <CurrentPage path={route.path} />
          </LoadingBoundary>
          <PreloadPages />
        </AppShell>
      </LiveCluster>
    </SessionGate>
  );
};

const LiveCluster = ({ children }: { readonly children: ReactNode }) => (
  <LiveProvider onFailure={useSession().handleFailure}>
    <ProjectProvider>{children}</ProjectProvider>
  </LiveProvider>
);

/** The pages that a member can use without belonging to a project. */
const PERSONAL_PATHS = ['/access', '/account'];

/** Shows the user's version of a page, or explains to a member why the page is not available. */
const CurrentPage = ({ path }: { readonly path: string }) => {
  const { role, projectRoles = {} } = useRoles();
  const route = findRoute(path, role);
  if (route === null)
    return (
      <AppFrame title="Page not available">
        {() => (
          <Empty icon={Lock} title="This page is part of the cluster administration">
            <p>Your account has access only to your projects.</p>
          </Empty>
        )}
      </AppFrame>
    );
  if (role === 'member' && !PERSONAL_PATHS.includes(path) && Object.keys(projectRoles).length === 0)
    return (
      <AppFrame title={route.label}>
        {() => (
          <Empty icon={route.icon} title="You are not a member of any project">
            <p>Ask an administrator to add you to a project. This page updates automatically.</p>
          </Empty>
        )}
      </AppFrame>
    );
  return <route.page.Component />;
};

const preloadPages = async (role: Role): Promise<void> => {
  // Load the pages sequentially. Loading all of them at once would make the UI unresponsive.
  for (const { preload } of [deferredOverviewPanels, ...listRoutes(role).map(({ page }) => page)]) await preload();
  registerServiceWorker();
};

/**
 * Preloads the code of all pages, so that navigation needs no replica, and then registers the service worker that
 * caches it for reloads.
 */
const PreloadPages = () => {
  const { role } = useCurrentUser();
  usePreload(useMemo(() => ({ preload: () => preloadPages(role) }), [role]));
  return null;
};
