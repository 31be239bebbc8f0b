import { useSearchParams } from 'next/navigation';
import { type ReactNode, useEffect, useRef } from 'react';
import { SectionName } from '../lib/use-query-params';

type PageSectionProps = {
  /** The value of `?tab=` that selects the section, or null for the first section of the page. */
  readonly name: string | null;
  readonly children: ReactNode;
};

/**
 * One of several lists on a page. `?tab=NAME` scrolls to the section, and assigns the URL's search text and flags, such
 * as `?new=1`, to it.
 */
export const PageSection = ({ name, children }: PageSectionProps) => {
  const element = useRef<HTMLDivElement>(null);
  const isSelected = useSearchParams().get('tab') === name && name !== null;
  useEffect(() => {
    if (isSelected && !element.current?.contains(document.activeElement)) element.current?.scrollIntoView();
  }, [isSelected]);
  return (
    <div ref={element} className="flex min-w-0 scroll-mt-14 flex-col gap-3">
      <SectionName value={name}>{children}</SectionName>
    </div>
  );
};
