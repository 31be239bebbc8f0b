import { ChevronRight } from 'lucide-react';
import type { ReactNode } from 'react';
import { PageLink } from './page-link';

type PageTitleProps = {
  /** The list that the page belongs to. */
  readonly parent?: { readonly href: string; readonly label: string } | undefined;
  readonly title: string;
  /** The accessible name of the heading, if it says more than `title`. */
  readonly label?: string | undefined;
  readonly badge?: ReactNode;
  /** A `Help` icon. */
  readonly help?: ReactNode;
  readonly actions?: ReactNode;
};

/** The first row of a page, with its `h1` and its buttons. */
export const PageTitle = ({ parent, title, label, badge, help, actions }: PageTitleProps) => (
  <div className="flex min-h-8 flex-wrap items-center gap-x-3 gap-y-2">
    {parent && (
      <span className="-mr-2 flex items-center gap-1 text-lg text-soft">
        <PageLink href={parent.href} className="rounded-sm hover:text-ink hover:underline">
          {parent.label}
        </PageLink>
        <ChevronRight aria-hidden className="size-4" />
      </span>
    )}
    <h1 aria-label={label} className="text-lg leading-tight font-semibold tracking-tight wrap-anywhere">
      {title}
    </h1>
    {help}
    {badge}
    {actions && <div className="ml-auto flex flex-wrap items-center gap-2">{actions}</div>}
  </div>
);
