import { Plus } from 'lucide-react';
import { Suspense } from 'react';
import { Problems } from '../features/overview/problems';
import { createLazyComponent, useDeferredRender } from '../lib/lazy-component';
import { navigate } from '../lib/navigate';
import { pageLink } from '../lib/page-link';
import { Button } from '../ui/button';
import { Skeleton } from '../ui/skeleton';
import { AppFrame } from './app-frame';

/** The first paint needs only the status line. */
export const deferredOverviewPanels = createLazyComponent(() =>
  import('./overview-panels').then((file) => file.OverviewPanels),
);

/** The Overview page: the incidents or else the verdict, the totals, the hosts and the recent activity. */
export const OverviewRoute = () => (
  <AppFrame
    title="Overview"
    showsIncidents
    actions={({ disabledReasonFor }) => (
      <Button
        variant="primary"
        icon={Plus}
        disabledReason={disabledReasonFor('developer')}
        onClick={() => navigate(pageLink('/vms', { new: true }))}
      >
        Create VM
      </Button>
    )}
  >
    {() => <Overview />}
  </AppFrame>
);

const Overview = () => {
  const isShown = useDeferredRender(deferredOverviewPanels);
  const placeholder = <Skeleton className="h-96" />;
  return (
    <>
      <Problems />
      <Suspense fallback={placeholder}>{isShown ? <deferredOverviewPanels.Component /> : placeholder}</Suspense>
    </>
  );
};
