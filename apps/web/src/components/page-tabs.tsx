'use client';

import { PageLink } from './page-link';

export type PageTab = { readonly href: string; readonly label: string; readonly isCurrent: boolean };

type PageTabsProps = { readonly label: string; readonly tabs: readonly PageTab[] };

/** The tab bar of a page. Each tab is a link with its own URL. */
export const PageTabs = ({ label, tabs }: PageTabsProps) => (
  <nav aria-label={label} className="flex gap-1 overflow-x-auto border-b border-line">
    {tabs.map((tab) => (
      <PageLink
        key={tab.href}
        href={tab.href}
        aria-current={tab.isCurrent ? 'page' : undefined}
        className="-mb-px border-b-2 border-transparent px-3 py-2 font-medium whitespace-nowrap text-soft hover:text-ink focus-visible:-outline-offset-2 aria-[current=page]:border-accent aria-[current=page]:text-ink"
      >
        {tab.label}
      </PageLink>
    ))}
  </nav>
);
