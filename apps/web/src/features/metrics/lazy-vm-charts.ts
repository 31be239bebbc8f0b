import { createLazyComponent } from '../../lib/lazy-component';

/** The charts of a VM, loaded on demand together with the chart library. */
export const lazyVmCharts = createLazyComponent(() => import('./vm-charts').then((file) => file.VmCharts));
