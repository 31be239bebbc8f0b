import { useSearchParams } from 'next/navigation';
import { LoadingBoundary } from '../../components/lazy-dialog';
import { lazyPoolCharts } from '../../features/metrics/lazy-pool-charts';
import { PoolView } from '../../features/storage/pool-view';
import { PoolsPanel } from '../../features/storage/pools-panel';
import { StorageSection } from '../../features/storage/storage-section';
import { AppFrame } from '../app-frame';

/** The storage pools and replicated storage, or one pool if the URL has `?name=`. */
export const StorageRoute = () => {
  const name = useSearchParams().get('name');
  if (!name)
    return (
      <AppFrame title="Storage">
        {({ currentUser }) => (
          <>
            <PoolsPanel />
            {currentUser.role === 'admin' && <StorageSection />}
          </>
        )}
      </AppFrame>
    );
  const charts = (node: string | undefined) => (
    <LoadingBoundary>
      <lazyPoolCharts.Component name={name} node={node} />
    </LoadingBoundary>
  );
  return (
    <AppFrame title={name} isDetail>
      {() => <PoolView key={name} name={name} charts={charts} />}
    </AppFrame>
  );
};
