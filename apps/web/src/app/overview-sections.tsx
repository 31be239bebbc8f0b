'use client';

import { ChevronDown, ChevronRight } from 'lucide-react';
import { Suspense, useEffect, useRef } from 'react';
import { usePreloadDialogs } from '../components/lazy-dialog';
import { usePageContext } from '../components/page-context';
import { JoinsPanel } from '../features/join/joins-panel';
import { TopologyPanel } from '../features/overview/topology-panel';
import { createLazyComponent } from '../lib/lazy-component';
import { useQueryParams } from '../lib/use-query-params';
import { Button } from '../ui/button';
import { Skeleton } from '../ui/skeleton';

const tokensPanel = createLazyComponent(() =>
  import('../features/join-tokens/tokens-panel').then((file) => file.TokensPanel),
);

/**
 * The collapsible sections at the end of the overview. A section sends no requests until it is opened. `?show=` selects
 * the open section.
 */
export const OverviewSections = () => {
  const { status, disabledReasonFor } = usePageContext();
  const [query, updateQuery] = useQueryParams();
  usePreloadDialogs(tokensPanel);
  const sections = [
    {
      name: 'tokens',
      label: 'Join tokens',
      content: <tokensPanel.Component disabledReason={disabledReasonFor('operator')} />,
    },
    ...(status.joins.length === 0
      ? []
      : [
          {
            name: 'joins',
            label: `Joins in progress: ${status.joins.length}`,
            content: <JoinsPanel joins={status.joins} />,
          },
        ]),
    { name: 'topology', label: 'Topology', content: <TopologyPanel status={status} /> },
  ];
  const openSection = sections.find(({ name }) => name === query.get('show'));
  const container = useRef<HTMLDivElement>(null);
  const openName = openSection?.name;
  useEffect(() => {
    if (openName !== undefined) container.current?.scrollIntoView({ block: 'start' });
  }, [openName]);
  return (
    <>
      <div ref={container} className="flex scroll-mt-18 flex-wrap gap-2">
        {sections.map(({ name, label }) => (
          <Button
            key={name}
            icon={name === openName ? ChevronDown : ChevronRight}
            aria-expanded={name === openName}
            onClick={() => updateQuery({ show: name === openName ? null : name, search: null })}
          >
            {label}
          </Button>
        ))}
      </div>
      {openSection && (
        <div className="min-h-96">
          <Suspense fallback={<Skeleton className="h-96" />}>{openSection.content}</Suspense>
        </div>
      )}
    </>
  );
};
