/** The API procedures for rolling upgrades of Quorate and etcd. */
import {
  StartUpgradeInputSchema,
  UPLOAD_PACKAGE_MAX_BYTES,
  UpgradeOutputSchema,
  UpgradePlanInputSchema,
  UpgradePlanSchema,
  UploadPackageInputSchema,
  UploadPackageOutputSchema,
} from '@quorate/core/api/upgrade';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import type { UpgradeApi } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly upgrade: Omit<UpgradeApi, 'snapshots'>;
  }
}

const status = viewerProcedure
  .meta({
    rest: {
      method: 'GET',
      path: '/v1/upgrade',
      status: 200,
      summary: 'Get the progress of the latest upgrade on each replica',
      tag: 'cluster',
    },
  })
  .output(UpgradeOutputSchema)
  .query(({ ctx, signal }) => ctx.services.upgrade.status(signal ?? ctx.closing));

const plan = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/upgrade/plan',
      status: 200,
      summary: 'Preview an upgrade, including running versions, installed versions and blockers',
      tag: 'cluster',
    },
  })
  .input(UpgradePlanInputSchema.strict())
  .output(UpgradePlanSchema)
  .query(({ ctx, input, signal }) => ctx.services.upgrade.plan(input, signal ?? ctx.closing));

const uploadPackage = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/upgrade/package',
      bodyLimitBytes: UPLOAD_PACKAGE_MAX_BYTES,
      status: 201,
      summary: 'Upload a Quorate package to all replicas for the next upgrade',
      tag: 'cluster',
    },
  })
  .input(UploadPackageInputSchema.strict())
  .output(UploadPackageOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.upgrade.uploadPackage(input, toMutationContext(ctx, signal)));

const start = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/upgrade',
      status: 202,
      summary: 'Start a rolling upgrade to the versions installed on the replicas',
      tag: 'cluster',
    },
  })
  .input(StartUpgradeInputSchema.strict())
  .output(UpgradeOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.upgrade.start(input, toMutationContext(ctx, signal)));

const pause = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/upgrade/pause',
      status: 200,
      summary: 'Pause an upgrade, so that no further replicas restart',
      tag: 'cluster',
    },
  })
  .output(UpgradeOutputSchema)
  .mutation(({ ctx, signal }) => ctx.services.upgrade.pause(toMutationContext(ctx, signal)));

const resume = adminProcedure
  .meta({
    rest: {
      method: 'POST',
      path: '/v1/upgrade/resume',
      status: 202,
      summary: 'Resume a paused or stopped upgrade and retry the failed step',
      tag: 'cluster',
    },
  })
  .output(UpgradeOutputSchema)
  .mutation(({ ctx, signal }) => ctx.services.upgrade.resume(toMutationContext(ctx, signal)));

export const upgradeRouter = t.router({ status, plan, uploadPackage, start, pause, resume });
