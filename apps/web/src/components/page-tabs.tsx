import { useEffect, useRef } from 'react';
import { PageLink } from './page-link';

type PageTab = {
  readonly href: string;
  readonly label: string;
  readonly isCurrent: boolean;
};

type PageTabsProps = { readonly label: string; readonly tabs: readonly PageTab[] };

/** The tab bar of a page. Each tab is a link with its own URL. */
export const PageTabs = ({ label, tabs }: PageTabsProps) => {
  const bar = useRef<HTMLElement>(null);
  const currentIndex = tabs.findIndex(({ isCurrent }) => isCurrent);
  // In a narrow window, the current tab may be outside the visible part of the bar.
  useEffect(() => {
    const nav = bar.current;
    if (!nav) return;
    // The observer also runs once at the start.
    const observer = new ResizeObserver(() => {
      const tab = nav.querySelectorAll('a')[currentIndex];
      if (tab) nav.scrollLeft = tab.offsetLeft - (nav.clientWidth - tab.offsetWidth) / 2;
    });
    observer.observe(nav);
    return () => observer.disconnect();
  }, [currentIndex]);
  return (
    // The baseline is a shadow, because a tab that overlapped a border would cause a vertical scrollbar.
    <nav
      ref={bar}
      aria-label={label}
      className="relative flex gap-1 overflow-x-auto shadow-[inset_0_-1px_0_var(--color-line)]"
    >
      {tabs.map((tab) => (
        <PageLink
          key={tab.href}
          href={tab.href}
          aria-current={tab.isCurrent ? 'page' : undefined}
          className="border-b-2 border-transparent px-3 py-1.5 font-medium whitespace-nowrap text-soft hover:text-ink focus-visible:-outline-offset-2 aria-[current=page]:border-accent aria-[current=page]:text-ink"
        >
          {tab.label}
        </PageLink>
      ))}
    </nav>
  );
};
