// The tRPC and REST route of the safety report.

import { SafetyInputSchema, SafetyReportSchema } from '@quorate/core/api/safety';
import { t } from '../../../platform/rpc/init';
import { viewerProcedure } from '../../../platform/rpc/procedures';
import { FILTERED } from '../../resources/admission/route-rules';
import type { SafetyService } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly safety: SafetyService;
  }
}

export const safetyRouter = t.router({
  get: viewerProcedure
    .meta({
      project: FILTERED,
      rest: {
        method: 'GET',
        path: '/v1/safety',
        tag: 'vms',
        summary: 'Get the effect of the failure of each host, and the VMs without a recent verified backup',
      },
    })
    .input(SafetyInputSchema.strict())
    .output(SafetyReportSchema)
    .query(({ ctx: { services, projects, closing }, input, signal }) =>
      services.safety.get({ ...input, projects, status: services.cluster.status() }, signal ?? closing),
    ),
});
