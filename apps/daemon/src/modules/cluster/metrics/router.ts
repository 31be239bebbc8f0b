// Defines the API procedure that returns this replica's metrics history for the dashboard charts.

import { MetricsInputSchema, MetricsOutputSchema } from '@quorate/core/api/metrics';
import { t } from '../../../platform/rpc/init';
import { viewerProcedure } from '../../../platform/rpc/procedures';
import type { MetricsService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly metrics: MetricsService;
  }
}

const metricsHistory = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/metrics',
      status: 200,
      summary: 'Get recent metrics of this replica',
      tag: 'cluster',
    },
  })
  .input(MetricsInputSchema.strict())
  .output(MetricsOutputSchema)
  .query(({ ctx, input }) => ctx.services.metrics.history(input.span));

export const metricsRouter = t.router({ history: metricsHistory });
