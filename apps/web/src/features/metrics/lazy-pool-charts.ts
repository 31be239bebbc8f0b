import { createLazyComponent } from '../../lib/lazy-component';

/** The charts of a pool, loaded on demand together with the chart library. */
export const lazyPoolCharts = createLazyComponent(() => import('./pool-charts').then((file) => file.PoolCharts));
