'use client';

import { PageLink } from '../../components/page-link';
import { useCurrentUser } from '../../lib/session/session-context';
import { listRoutes, ROUTE_GROUPS, type Route } from '../routes';

type NavListProps = {
  readonly path: string;
  /** Called when the user selects a page. */
  readonly onChoose?: () => void;
};

/** The navigation links, grouped by section, with the current page highlighted. */
export const NavList = ({ path, onChoose }: NavListProps) => {
  const routes = listRoutes(useCurrentUser().role);
  const renderGroup = (group: Route['group']) =>
    routes
      .filter((route) => route.group === group)
      .map((route) => <NavItem key={route.path} route={route} isCurrent={route.path === path} onChoose={onChoose} />);
  return (
    <nav aria-label="Pages" className="flex flex-col gap-2.5">
      {renderGroup(null)}
      {ROUTE_GROUPS.filter((group) => routes.some((route) => route.group === group)).map((group) => (
        <div key={group} role="group" aria-label={group} className="flex flex-col">
          <p aria-hidden className="px-2.5 pb-0.5 text-xs font-medium text-faint">
            {group}
          </p>
          {renderGroup(group)}
        </div>
      ))}
    </nav>
  );
};

type NavItemProps = { readonly route: Route; readonly isCurrent: boolean; readonly onChoose: (() => void) | undefined };

const NavItem = ({ route, isCurrent, onChoose }: NavItemProps) => {
  const Icon = route.icon;
  return (
    <PageLink
      href={route.path}
      aria-current={isCurrent ? 'page' : undefined}
      onClick={onChoose}
      onPointerEnter={route.page.preload}
      onFocus={route.page.preload}
      className="relative flex min-h-9 lg:min-h-7 items-center gap-2.5 rounded-md px-2.5 font-medium text-soft hover:bg-raised hover:text-ink aria-[current=page]:bg-accent-soft aria-[current=page]:text-accent"
    >
      <Icon aria-hidden className="size-4 shrink-0" />
      {route.label}
    </PageLink>
  );
};
