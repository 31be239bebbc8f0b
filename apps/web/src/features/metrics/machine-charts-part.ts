import { createLazyPart } from '../../lib/lazy-part';

/** The charts of a machine, and what draws them. */
export const machineCharts = createLazyPart(() => import('./machine-charts').then((file) => file.MachineCharts));
