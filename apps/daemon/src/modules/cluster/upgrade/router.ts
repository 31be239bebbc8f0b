/** The procedures of bringing every replica to other programs. */
import {
  GIVE_PROGRAM_MAX_BYTES,
  GiveProgramInputSchema,
  GiveProgramOutputSchema,
  StartUpgradeInputSchema,
  UpgradeOutputSchema,
  UpgradePlanInputSchema,
  UpgradePlanSchema,
} from '@quorate/core/api/upgrade';
import { t } from '../../../platform/rpc/init';
import { adminProcedure, changeOf, viewerProcedure } from '../../../platform/rpc/procedures';
import type { UpgradesForPeople } from './service';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly upgrade: UpgradesForPeople;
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
      bodyLimitBytes: GIVE_PROGRAM_MAX_BYTES,
      status: 201,
      summary: 'Upload a Quorate package to all replicas for the next upgrade',
      tag: 'cluster',
    },
  })
  .input(GiveProgramInputSchema.strict())
  .output(GiveProgramOutputSchema)
  .mutation(({ ctx, input, signal }) => ctx.services.upgrade.giveProgram(input, changeOf(ctx, signal)));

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
  .mutation(({ ctx, input, signal }) => ctx.services.upgrade.start(input, changeOf(ctx, signal)));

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
  .mutation(({ ctx, signal }) => ctx.services.upgrade.pause(changeOf(ctx, signal)));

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
  .mutation(({ ctx, signal }) => ctx.services.upgrade.resume(changeOf(ctx, signal)));

export const upgradeRouter = t.router({ status, plan, uploadPackage, start, pause, resume });
