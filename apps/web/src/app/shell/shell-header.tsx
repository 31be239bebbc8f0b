'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { BookOpen } from 'lucide-react';
import { Suspense } from 'react';
import { DocumentLink } from '../../components/document-link';
import { useServing } from '../../lib/api-context';
import { createLazyComponent, useDeferredRender } from '../../lib/lazy-component';
import { useLive } from '../../lib/live/live-context';
import { useCurrentUser } from '../../lib/session/session-context';
import { findRoute } from '../routes';
import { AccountMenu } from './account-menu';
import { Commands } from './commands';
import { ConnectionBadge } from './connection-badge';
import { NavDrawer } from './nav-drawer';
import { ProjectSwitcher } from './project-switcher';

const taskList = createLazyComponent(() => import('./tasks/task-list').then((file) => file.TaskList));

type ShellHeaderProps = { readonly path: string; readonly status: ClusterStatus | undefined };

/**
 * The header bar, with the connection state, the serving replica, the running tasks, the help link, the search button
 * and the account menu.
 */
export const ShellHeader = ({ path, status }: ShellHeaderProps) => {
  const { connection, failure } = useLive();
  const { role } = useCurrentUser();
  const serving = useServing();
  const areTasksShown = useDeferredRender(taskList);
  return (
    <header className="sticky top-0 z-20 border-b border-line bg-surface">
      <div className="mx-auto flex min-h-12 max-w-[140rem] flex-wrap items-center gap-x-2 gap-y-2 px-4 py-1.5 sm:gap-x-5 sm:px-6">
        <NavDrawer path={path} />
        <ProjectSwitcher path={path} />
        <ConnectionBadge
          connection={connection}
          isResponding={failure === null}
          isUnreachable={serving.phase === 'unreachable'}
          hasQuorum={status?.quorum.hasQuorum ?? true}
        />
        {status && role !== 'member' && (
          <p className="flex min-w-0 flex-1 items-baseline gap-1.5 overflow-hidden text-xs whitespace-nowrap max-sm:flex-auto">
            <span className="text-faint max-xl:sr-only">Served by</span>
            <span className="truncate font-medium">{status.servedBy.name}</span>
            <span className="text-faint max-xl:sr-only">({status.servedBy.role})</span>
          </p>
        )}
        <div className="ml-auto flex items-center gap-1 sm:gap-2">
          <Suspense>{areTasksShown && <taskList.Component />}</Suspense>
          <DocumentLink
            to={findRoute(path, role)?.help ?? ''}
            className="flex h-8 items-center gap-2 rounded-md border border-line bg-surface px-2.5 text-soft hover:bg-raised hover:text-ink"
          >
            <BookOpen aria-hidden className="size-4 shrink-0" />
            <span className="max-sm:sr-only">Help</span>
          </DocumentLink>
          <Commands members={status?.members ?? []} />
          <AccountMenu />
        </div>
      </div>
    </header>
  );
};
