'use client';

import { ChevronDown, ChevronRight } from 'lucide-react';
import { Suspense, useEffect, useRef } from 'react';
import { useFrame } from '../components/frame';
import { usePreloadDialogs } from '../components/lazy-dialog';
import { JoinsPanel } from '../features/join/joins-panel';
import { TopologyPanel } from '../features/overview/topology-panel';
import { createLazyPart } from '../lib/lazy-part';
import { useAddressQuery } from '../lib/use-address-query';
import { NARROW, useMediaQuery } from '../lib/use-media-query';
import { Button } from '../ui/button';
import { Skeleton } from '../ui/skeleton';

const tokensPanel = createLazyPart(() => import('../features/tokens/tokens-panel').then((file) => file.TokensPanel));
const metricsPanel = createLazyPart(() =>
  import('../features/metrics/metrics-panel').then((file) => file.MetricsPanel),
);

/** What is folded at the end of the overview, and asks nothing of the replica until then; `?show=` says which is open. */
export const OverviewMore = () => {
  const { status, refusalFor } = useFrame();
  const [address, changeAddress] = useAddressQuery();
  const isNarrow = useMediaQuery(NARROW);
  usePreloadDialogs(tokensPanel, metricsPanel);
  const folds = [
    { name: 'metrics', label: 'Metrics', part: <metricsPanel.Part status={status} /> },
    { name: 'tokens', label: 'Join tokens', part: <tokensPanel.Part disabledReason={refusalFor('operator')} /> },
    ...(status.joins.length === 0
      ? []
      : [
          {
            name: 'joins',
            label: `Joins in progress: ${status.joins.length}`,
            part: <JoinsPanel joins={status.joins} />,
          },
        ]),
    ...(isNarrow ? [{ name: 'topology', label: 'Topology', part: <TopologyPanel status={status} /> }] : []),
  ];
  const open = folds.find(({ name }) => name === address.get('show'));
  const top = useRef<HTMLDivElement>(null);
  const openName = open?.name;
  useEffect(() => {
    if (openName !== undefined) top.current?.scrollIntoView({ block: 'start' });
  }, [openName]);
  return (
    <>
      <div ref={top} className="flex scroll-mt-18 flex-wrap gap-2">
        {folds.map(({ name, label }) => (
          <Button
            key={name}
            icon={name === openName ? ChevronDown : ChevronRight}
            aria-expanded={name === openName}
            onClick={() => changeAddress({ show: name === openName ? null : name, search: null })}
          >
            {label}
          </Button>
        ))}
      </div>
      {open && (
        <div className="min-h-96">
          <Suspense fallback={<Skeleton className="h-96" />}>{open.part}</Suspense>
        </div>
      )}
    </>
  );
};
