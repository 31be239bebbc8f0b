import { createLazyComponent } from '../../lib/lazy-component';

/** The charts of a host, loaded on demand together with the chart library. */
export const lazyHostCharts = createLazyComponent(() => import('./host-charts').then((file) => file.HostCharts));
