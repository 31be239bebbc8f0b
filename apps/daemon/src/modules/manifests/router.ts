// The tRPC and REST routes for manifests. Each resource in a request is authorized like a call of its own route.

import {
  type ApplyManifestInput,
  ApplyManifestInputSchema,
  type ExportManifestInput,
  ExportManifestInputSchema,
  ExportManifestOutputSchema,
  MANIFEST_BODY_MAX_BYTES,
  type ManifestDocument,
  type ManifestPlan,
  ManifestPlanSchema,
  type ManifestRound,
  ManifestRoundSchema,
  type PlanManifestInput,
  PlanManifestInputSchema,
} from '@quorate/core/api/manifests';
import { AppError } from '@quorate/core/errors/app-error';
import { createManifestJsonSchema } from '@quorate/core/manifests/json-schema';
import { lazy } from '@quorate/kit/lazy';
import * as z from 'zod';
import { type ApiContext, t } from '../../platform/rpc/init';
import { auditAccessDenied } from '../../platform/rpc/mutation-middleware';
import { operatorProcedure, publicProcedure, viewerProcedure } from '../../platform/rpc/procedures';
import type { ManifestRequest } from './caller';

export type ManifestsService = {
  readonly plan: (input: PlanManifestInput, request: ManifestRequest) => Promise<ManifestPlan>;
  readonly apply: (input: ApplyManifestInput, request: ManifestRequest) => Promise<ManifestRound>;
  readonly export: (input: ExportManifestInput, request: ManifestRequest) => Promise<{ documents: ManifestDocument[] }>;
};

declare module '../../platform/rpc/services' {
  interface ApiServices {
    readonly manifests: ManifestsService;
  }
}

const POST = { method: 'POST', tag: 'manifests', bodyLimitBytes: MANIFEST_BODY_MAX_BYTES } as const;
/** The calls that a round makes are audited and counted as writes individually. */
const documentsProcedure = operatorProcedure.meta({ project: {}, record: 'never', writes: () => 0 });
const getJsonSchema = lazy(createManifestJsonSchema);

const MAX_AUDITED_REASONS = 5;

/** Validation reports a denied document as a problem instead of an error, so the access middleware does not audit it. */
const auditDenials = async (ctx: ApiContext, path: string, { problems }: ManifestPlan): Promise<void> => {
  const denials = problems.filter(({ code }) => code === 'FORBIDDEN');
  const reasons = [...new Set(denials.map(({ message }) => message))].slice(0, MAX_AUDITED_REASONS);
  if (reasons.length === 0) return;
  const error = new AppError('FORBIDDEN', { message: 'the manifest was denied' });
  await auditAccessDenied(ctx, { path, rawInput: async () => ({ reasons }), error });
};

export const manifestsRouter = t.router({
  plan: documentsProcedure
    .meta({ rest: { ...POST, path: '/v1/manifests/plan', summary: 'Validate a manifest and list its changes' } })
    .input(PlanManifestInputSchema)
    .output(ManifestPlanSchema)
    .mutation(async ({ ctx, input, path, signal = ctx.closing }) => {
      const plan = await ctx.services.manifests.plan(input, { ...ctx, signal });
      await auditDenials(ctx, path, plan);
      return plan;
    }),

  // tRPC reserves the name `apply`.
  applyRound: documentsProcedure
    .meta({ rest: { ...POST, path: '/v1/manifests/apply', summary: 'Run one round of applying a manifest' } })
    .input(ApplyManifestInputSchema)
    .output(ManifestRoundSchema)
    .mutation(async ({ ctx, input, path, signal = ctx.closing }) => {
      const round = await ctx.services.manifests.apply(input, { ...ctx, signal });
      if (round.state === 'rejected') await auditDenials(ctx, path, round);
      return round;
    }),

  // Editors cannot sign in, and the schema contains no data of the cluster.
  schema: publicProcedure
    .meta({
      rest: {
        method: 'GET',
        tag: 'manifests',
        path: '/v1/manifests/schema',
        summary: 'Get the JSON Schema of manifests',
      },
    })
    .output(z.looseObject({}))
    .query(() => getJsonSchema()),

  export: viewerProcedure
    .meta({
      project: { requiresProject: true },
      rest: {
        method: 'POST',
        tag: 'manifests',
        path: '/v1/manifests/export',
        summary: 'Export a manifest',
      },
    })
    .input(ExportManifestInputSchema)
    .output(ExportManifestOutputSchema)
    .query(({ ctx, input, signal = ctx.closing }) => ctx.services.manifests.export(input, { ...ctx, signal })),
});
