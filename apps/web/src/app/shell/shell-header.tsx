import type { ClusterStatus } from '@quorate/core/api/cluster';
import { BookOpen, CircleUser, FolderKanban, Menu, Radio, RefreshCw, Unplug, X } from 'lucide-react';
import { Suspense, useId, useRef } from 'react';
import { BrandMark } from '../../components/brand-mark';
import { DocumentLink } from '../../components/document-link';
import { createLazyDialog } from '../../components/lazy-dialog';
import { useServing } from '../../lib/api-context';
import { createLazyComponent, useDeferredRender } from '../../lib/lazy-component';
import type { Connection } from '../../lib/live/connection';
import { useLive } from '../../lib/live/live-context';
import { replaceQuery } from '../../lib/navigate';
import { useProjectSelection, useProjects } from '../../lib/project-context';
import { getFullName } from '../../lib/resources';
import { useCurrentUser } from '../../lib/session/session-context';
import { CURSORS_PARAM, updateListQuery } from '../../lib/use-query-params';
import { IconButton } from '../../ui/icon-button';
import { StatusLabel } from '../../ui/status-label';
import { findRoute } from '../routes';
import { Commands } from './commands';
import { NavList } from './nav-list';

type ConnectionBadgeProps = {
  readonly connection: Connection;
  /** False if ordinary API requests are failing too. */
  readonly isResponding: boolean;
  /** True if no replica responds. The stream may still be open, but it delivers nothing. */
  readonly isUnreachable: boolean;
  /** Without quorum the stream stays live, but it only reflects a single replica's view. */
  readonly hasQuorum: boolean;
  /** The host that responds to the API calls. */
  readonly host: string | undefined;
};

const content = createLazyDialog(() => import('./account-menu-content').then((file) => file.AccountMenuContent));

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

/** The navigation for narrow windows: a drawer on the left, built on the native `dialog` element. */
const NavDrawer = ({ path }: { readonly path: string }) => {
  const dialog = useRef<HTMLDialogElement>(null);
  const close = (): void => dialog.current?.close();
  return (
    <div className="lg:hidden">
      <IconButton icon={Menu} label="Pages" aria-haspopup="dialog" onClick={() => dialog.current?.showModal()} />
      {/* biome-ignore lint/a11y/useKeyWithClickEvents: handles backdrop clicks; the dialog handles Escape */}
      <dialog
        ref={dialog}
        aria-label="Pages"
        onClick={(event) => event.target === event.currentTarget && close()}
        className="m-0 h-dvh max-h-none w-64 max-w-[85vw] border-r border-line bg-surface text-ink shadow-float backdrop:bg-scrim"
      >
        <div className="flex min-h-full flex-col gap-5 px-3 pt-3 pb-4">
          <div className="flex items-center gap-2.5 pl-2.5">
            <BrandMark />
            <span className="grow text-base font-semibold tracking-tight">Quorate</span>
            <IconButton icon={X} label="Close" onClick={close} />
          </div>
          <NavList path={path} onChoose={close} />
        </div>
      </dialog>
    </div>
  );
};

/** Selects the project that lists show. Renders nothing while the user sees only the project `default`. */
const ProjectSwitcher = ({ path }: { readonly path: string }) => {
  const { selected, select } = useProjectSelection();
  const names = useProjects().data?.items.map(getFullName) ?? (selected === null ? [] : [selected]);
  if (names.every((name) => name === 'default')) return null;
  const switchTo = (project: string): void => {
    select(project || null);
    const query = new URLSearchParams(location.search);
    // The open VM belongs to the previous project, so return to the list.
    if (path === '/vms' && project !== '' && query.has('name')) replaceQuery('');
    else if (query.has(CURSORS_PARAM)) updateListQuery({});
  };
  return (
    <div className="flex shrink-0 items-center gap-2 max-md:order-last max-md:basis-full">
      <FolderKanban aria-hidden className="size-4 shrink-0 text-soft" />
      <select
        aria-label="Current project"
        value={selected ?? ''}
        onChange={(event) => switchTo(event.target.value)}
        className="h-8 grow rounded-md border border-field bg-surface px-2 text-sm font-medium md:w-32 xl:w-44"
      >
        {names.length > 1 && <option value="">All projects</option>}
        {names.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </div>
  );
};

/** The account button in the header. It opens the account menu in a native popover. */
const AccountMenu = () => {
  const currentUser = useCurrentUser();
  const isShown = useDeferredRender(content);
  const id = useId();
  const popup = useRef<HTMLDivElement>(null);
  return (
    <>
      <button
        type="button"
        popoverTarget={id}
        aria-haspopup="dialog"
        className="flex h-8 max-w-44 min-w-0 items-center gap-2 rounded-md border border-line bg-surface px-2.5 text-sm font-medium hover:bg-raised"
      >
        <CircleUser aria-hidden className="size-4 shrink-0 text-soft" />
        <span className="sr-only">Account:</span>
        <span className="truncate max-sm:sr-only">{currentUser.name}</span>
      </button>
      <div
        ref={popup}
        id={id}
        popover="auto"
        role="dialog"
        aria-label="Account"
        className="fixed inset-auto top-12 right-4 m-0 w-72 max-w-[calc(100vw-2rem)] rounded-xl border border-line bg-surface p-0 text-ink shadow-float"
      >
        {isShown && <content.Component onNavigate={() => popup.current?.hidePopover()} />}
      </div>
    </>
  );
};

/** The header badge that shows whether the page is receiving live updates. */
const ConnectionBadge = ({ connection, isResponding, isUnreachable, hasQuorum, host }: ConnectionBadgeProps) => (
  <span role="status" aria-label="Live updates" title={host && `Connected to ${host}`}>
    {renderBadge(isUnreachable ? 'lost' : connection.phase, isResponding && !isUnreachable, hasQuorum)}
  </span>
);

const renderBadge = (phase: Connection['phase'], isResponding: boolean, hasQuorum: boolean) => {
  switch (phase) {
    case 'live':
      return (
        <StatusLabel pill tone={hasQuorum ? 'ok' : 'critical'} icon={Radio}>
          {hasQuorum ? 'Live' : 'Live, no quorum'}
        </StatusLabel>
      );
    case 'connecting':
      return (
        <StatusLabel pill tone="neutral" icon={RefreshCw}>
          Connecting
        </StatusLabel>
      );
    case 'reconnecting':
      return (
        <StatusLabel pill tone="warning" icon={RefreshCw}>
          Reconnecting
        </StatusLabel>
      );
    case 'lost':
      return (
        <StatusLabel pill tone={isResponding ? 'warning' : 'critical'} icon={isResponding ? RefreshCw : Unplug}>
          {isResponding ? 'Live updates lost, polling' : 'Disconnected'}
        </StatusLabel>
      );
  }
};
