import { Globe } from 'lucide-react';
import { usePathname, useSearchParams } from 'next/navigation';
import type { ReactNode } from 'react';
import { PageTabs } from '../../components/page-tabs';
import { PageTitle } from '../../components/page-title';
import { pagePath } from '../../lib/navigate';
import { useProjectSelection } from '../../lib/project-context';
import { findView } from '../navigation';

/** Returns the navigation entry and the view of the current URL, or null for a page outside the navigation. */
export const useCurrentView = () =>
  findView(useProjectSelection().roles.role, pagePath(usePathname()), useSearchParams().get('tab'));

type PageHeaderProps = {
  readonly title: string;
  readonly help: ReactNode;
  readonly isDetail: boolean;
  readonly actions: ReactNode;
};

/**
 * The title row of a page, and the tabs of its navigation entry. All tabs of an entry share the entry's name as their
 * visible title. A detail page has its own title, and a link to its list in place of the tabs.
 */
export const PageHeader = ({ title, help, isDetail, actions }: PageHeaderProps) => {
  const current = useCurrentView();
  const { selected, roles } = useProjectSelection();
  const tabbed = current !== null && !isDetail && current.entry.views.length > 1 ? current : null;
  const ignoresProject = selected !== null && roles.role !== 'member' && !current?.view.followsProject;
  return (
    <PageTitle
      parent={isDetail ? current?.view : undefined}
      title={tabbed?.entry.label ?? title}
      label={
        tabbed && tabbed.view.label !== tabbed.entry.label ? `${tabbed.entry.label}: ${tabbed.view.label}` : undefined
      }
      badge={
        ignoresProject &&
        current && (
          <span className="flex items-center gap-1 rounded-full border border-line px-2 py-0.5 text-xs text-soft">
            <Globe aria-hidden className="size-3" />
            Cluster-wide, not only {selected}
          </span>
        )
      }
      help={help}
      tabs={
        tabbed && (
          <PageTabs
            label={`${tabbed.entry.label} sections`}
            tabs={tabbed.entry.views.map((view) => ({ ...view, isCurrent: view === tabbed.view }))}
          />
        )
      }
      actions={actions}
      hasMenu={!isDetail}
    />
  );
};
