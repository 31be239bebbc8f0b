/**
 * The API procedures for recovering from quorum loss with this replica as the only member. `start` is not audited
 * immediately, because nothing can be written without quorum. Its audit entry is written in the new generation.
 */
import {
  ApplyRecoveryInputSchema,
  RecoveryPlanSchema,
  RecoveryReportSchema,
  RecoveryStatusSchema,
} from '@quorate/core/api/recovery';
import type { Actor } from '../../../platform/rpc/actor';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, viewerProcedure } from '../../../platform/rpc/procedures';
import type { RecoveryRequester } from './journal';
import type { RecoveryService } from './recovery-service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly recovery: Pick<RecoveryService, 'apply' | 'plan' | 'report' | 'status'>;
  }
}

const status = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/recovery',
      summary: 'Check whether this replica can start a quorum recovery, and get the progress of the latest recovery',
      tag: 'cluster',
    },
  })
  .output(RecoveryStatusSchema)
  .query(({ ctx }) => ctx.services.recovery.status());

const report = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/recovery/report',
      summary: 'Show which members are reachable and how up to date their Raft logs are',
      tag: 'cluster',
    },
  })
  .output(RecoveryReportSchema)
  .query(({ ctx, signal }) => ctx.services.recovery.report(signal ?? ctx.closing));

const plan = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/recovery/plan',
      summary: 'Preview recovering the cluster from this replica, including blockers and possible data loss',
      tag: 'cluster',
    },
  })
  .output(RecoveryPlanSchema)
  .query(({ ctx, signal }) => ctx.services.recovery.plan(signal ?? ctx.closing));

const start = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/recovery',
      status: 202,
      summary: 'Recover from permanent quorum loss by making this replica the only member of the cluster',
      tag: 'cluster',
    },
    record: 'never',
    trustsCachedAccess: true,
    writes: () => 0,
  })
  .input(ApplyRecoveryInputSchema.strict())
  .output(RecoveryStatusSchema)
  .mutation(({ ctx, input, signal }) =>
    ctx.services.recovery.apply(input, toRequester(ctx.actor, ctx.requestId), signal ?? ctx.closing),
  );

const toRequester = ({ kind, name, id, role, from }: Actor, requestId: string): RecoveryRequester => ({
  kind,
  name,
  id,
  role,
  from,
  requestId,
});

export const recoveryRouter = t.router({ status, report, plan, start });
