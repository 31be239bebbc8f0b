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
import { createManifestJsonSchema } from '@quorate/core/manifests/json-schema';
import { lazy } from '@quorate/kit/lazy';
import { z } from 'zod';
import { t } from '../../platform/rpc/init';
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

const POST = { method: 'POST', status: 200, tag: 'manifests', bodyLimitBytes: MANIFEST_BODY_MAX_BYTES } as const;
/** The calls that a round makes are audited and counted as writes individually. */
const documentsProcedure = operatorProcedure.meta({ project: {}, record: 'never', writes: () => 0 });
const getJsonSchema = lazy(createManifestJsonSchema);

export const manifestsRouter = t.router({
  plan: documentsProcedure
    .meta({ rest: { ...POST, path: '/v1/manifests/plan', summary: 'Validate a manifest and list its changes' } })
    .input(PlanManifestInputSchema)
    .output(ManifestPlanSchema)
    .mutation(({ ctx, input, signal = ctx.closing }) => ctx.services.manifests.plan(input, { ...ctx, signal })),

  // tRPC reserves the name `apply`.
  applyRound: documentsProcedure
    .meta({ rest: { ...POST, path: '/v1/manifests/apply', summary: 'Run one round of applying a manifest' } })
    .input(ApplyManifestInputSchema)
    .output(ManifestRoundSchema)
    .mutation(({ ctx, input, signal = ctx.closing }) => ctx.services.manifests.apply(input, { ...ctx, signal })),

  // Editors cannot sign in, and the schema contains no data of the cluster.
  schema: publicProcedure
    .meta({
      rest: {
        method: 'GET',
        status: 200,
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
        status: 200,
        tag: 'manifests',
        path: '/v1/manifests/export',
        summary: 'Export a manifest',
      },
    })
    .input(ExportManifestInputSchema)
    .output(ExportManifestOutputSchema)
    .query(({ ctx, input, signal = ctx.closing }) => ctx.services.manifests.export(input, { ...ctx, signal })),
});
