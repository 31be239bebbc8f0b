import { ChevronRight, Plus } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { Button } from '../ui/button';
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
  /** The tab bar. It shares the row with the title, unless the window is narrow. */
  readonly tabs?: ReactNode;
  readonly actions?: ReactNode;
  /** Collapses the actions into one "+" button on a phone. */
  readonly hasMenu?: boolean;
};

/** The first row of a page, with its `h1` and its buttons. */
export const PageTitle = ({ parent, title, label, badge, help, tabs, actions, hasMenu = false }: PageTitleProps) => (
  <div className="flex min-h-8 flex-wrap items-center gap-x-3 gap-y-1">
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
    {tabs && <div className="min-w-0 max-md:order-last max-md:basis-full md:ml-2">{tabs}</div>}
    {badge}
    {actions && (hasMenu ? <ActionsWithMenu>{actions}</ActionsWithMenu> : <div className={ROW_CLASSES}>{actions}</div>)}
  </div>
);

const ROW_CLASSES = 'ml-auto flex flex-wrap items-center gap-2';

/** The buttons stay mounted while they are collapsed, because they may own open dialogs. */
const ActionsWithMenu = ({ children }: { readonly children: ReactNode }) => {
  const [isOpen, setIsOpen] = useState(false);
  return (
    <>
      <span className="ml-auto sm:hidden">
        <Button
          variant="primary"
          icon={Plus}
          aria-label="Page actions"
          aria-expanded={isOpen}
          onClick={() => setIsOpen(!isOpen)}
        />
      </span>
      <div
        className={`${ROW_CLASSES} ${isOpen ? 'max-sm:basis-full max-sm:flex-col max-sm:items-stretch' : 'max-sm:hidden'}`}
      >
        {children}
      </div>
    </>
  );
};
