import { createLazyComponent } from '../../lib/lazy-component';

/** The charts of the Jobs page, loaded on demand together with the chart library. */
export const lazyJobCharts = createLazyComponent(() => import('./job-charts').then((file) => file.JobCharts));
