// Provides the Prometheus output to the API layer.

import type { createExposition } from './exposition';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly metrics: MetricsService;
  }
}

type MetricsService = {
  /** Returns the current metrics in the Prometheus text format. */
  readonly exposition: () => Promise<{ readonly contentType: string; readonly text: string }>;
};

type MetricsContext = { readonly exposition: ReturnType<typeof createExposition> };

/** Creates the metrics service. `moduleMetrics` returns the metrics of other modules in the Prometheus text format. */
export const createMetricsService = (
  { exposition }: MetricsContext,
  moduleMetrics: () => Promise<string>,
): MetricsService => ({
  exposition: async () => ({
    contentType: exposition.contentType,
    text: (await Promise.all([exposition.text(), moduleMetrics()])).join(''),
  }),
});
