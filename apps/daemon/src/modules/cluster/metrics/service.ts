// Provides the metrics history and the Prometheus output to the API layer.

import type { MetricsOutput } from '@quorate/core/api/metrics';
import type { ServiceContext } from '../../../platform/context';
import type { createExposition } from './exposition';
import type { createRecorder } from './recorder';

export type MetricsService = {
  /** Returns recent samples from the memory of this replica. */
  readonly history: (span: '30m' | '24h') => MetricsOutput;
  /** Returns the current metrics in the Prometheus text format. */
  readonly exposition: () => Promise<{ readonly contentType: string; readonly text: string }>;
};

type MetricsContext = Pick<ServiceContext, 'config' | 'self'> & {
  readonly exposition: ReturnType<typeof createExposition>;
  readonly recorder: ReturnType<typeof createRecorder>;
};

/** Creates the metrics service. `moduleMetrics` returns the metrics of other modules in the Prometheus text format. */
export const createMetricsService = (
  { config, exposition, recorder, self }: MetricsContext,
  moduleMetrics: () => Promise<string>,
): MetricsService => ({
  exposition: async () => ({
    contentType: exposition.contentType,
    text: (await Promise.all([exposition.text(), moduleMetrics()])).join(''),
  }),
  history: (span) => recorder.history(span, { replica: self().name, quotaBytes: config.etcd.quota_backend_bytes }),
});
