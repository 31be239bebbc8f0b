import { PageLink } from '../../components/page-link';
import { useCurrentUser } from '../../lib/session/session-context';
import { findView, listNavGroups, type NavEntry } from '../navigation';
import { findRoute } from '../routes';

type NavListProps = {
  readonly path: string;
  /** Called when the user selects a page. */
  readonly onChoose?: () => void;
};

/** The navigation links. The entry that contains the current page is highlighted. */
export const NavList = ({ path, onChoose }: NavListProps) => {
  const { role } = useCurrentUser();
  const current = findView(role, path)?.entry;
  return (
    <nav aria-label="Pages" className="flex flex-col divide-y divide-line">
      {listNavGroups(role).map((entries) => (
        <div key={entries[0]?.label} className="flex flex-col gap-0.5 py-2 first:pt-0">
          {entries.map((entry) => (
            <NavItem key={entry.label} entry={entry} isCurrent={entry === current} onChoose={onChoose} />
          ))}
        </div>
      ))}
    </nav>
  );
};

type NavItemProps = {
  readonly entry: NavEntry;
  readonly isCurrent: boolean;
  readonly onChoose: (() => void) | undefined;
};

const NavItem = ({ entry: { label, icon: Icon, views }, isCurrent, onChoose }: NavItemProps) => {
  const preload = findRoute(views[0].href, useCurrentUser().role)?.page.preload;
  return (
    <PageLink
      href={views[0].href}
      aria-current={isCurrent ? 'page' : undefined}
      onClick={onChoose}
      onPointerEnter={preload}
      onFocus={preload}
      className="relative flex min-h-10 lg:min-h-8 items-center gap-2.5 rounded-md px-2.5 font-medium text-soft hover:bg-raised hover:text-ink aria-[current=page]:bg-accent-soft aria-[current=page]:text-accent"
    >
      <Icon aria-hidden className="size-4 shrink-0" />
      {label}
    </PageLink>
  );
};
