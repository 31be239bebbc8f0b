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

/** The header bar, with the project, the connection state, the tasks, help, search and the account menu. */
export const ShellHeader = ({ path, status }: ShellHeaderProps) => {
  const { connection, failure } = useLive();
  const { role } = useCurrentUser();
  const serving = useServing();
  const areTasksShown = useDeferredRender(taskList);
  return (
    <header className="sticky top-0 z-20 border-b border-line bg-surface">
      <div className="mx-auto flex min-h-11 max-w-[140rem] flex-wrap items-center gap-x-2 gap-y-2 px-4 py-1 sm:gap-x-4 sm:px-6">
        <NavDrawer path={path} />
        <ProjectSwitcher path={path} />
        <ConnectionBadge
          connection={connection}
          isResponding={failure === null}
          isUnreachable={serving.phase === 'unreachable'}
          hasQuorum={status?.quorum.hasQuorum ?? true}
          host={role === 'member' ? undefined : status?.servedBy.name}
        />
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
