// The tRPC and REST routes that all kinds of resources share.

import {
  type ApiResourceKind,
  ListResourcesInputSchema,
  ListResourcesOutputSchema,
  NamedResourceSchema,
  pluralizeKind,
  RESOURCE_NOUNS,
  type ResourceChanges,
  ResourceChangesSchema,
  ResourceSchema,
  SelectorInputSchema,
  UpdateResourceInputSchema,
} from '@quorate/core/api/resources';
import type { ResourceApi } from '../../../platform/resources/resource-api';
import { type ProjectRule, t } from '../../../platform/rpc/init';
import { toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { streamUntil } from '../../../platform/rpc/stream';
import { BY_NAME, BY_NETWORK, BY_PRIVATE_IMAGE, FILTERED } from '../admission/route-rules';

declare module '../../../platform/rpc/services' {
  interface ApiServices {
    readonly resources: Readonly<Record<ApiResourceKind, ResourceApi>>;
  }
}

/** Each kind has its own routes, so that the required role is declared and appears in the generated documents. */
const createKindRouter = (
  kind: ApiResourceKind,
  updateRole: 'operator' | 'admin',
  project: ProjectRule | 'cluster-only',
) => {
  const listRule = project === 'cluster-only' ? project : FILTERED;
  const nouns = pluralizeKind(RESOURCE_NOUNS[kind]);
  const kinds = pluralizeKind(kind);
  const noun = `${kind === 'image' ? 'an' : 'a'} ${RESOURCE_NOUNS[kind]}`;
  const rest = { status: 200, tag: 'resources', method: 'GET', path: `/v1/resources/${kinds}/{name}` } as const;
  return t.router({
    list: viewerProcedure
      .meta({
        project: listRule,
        rest: { ...rest, path: `/v1/resources/${kinds}`, summary: `List ${nouns} as resources` },
      })
      .input(ListResourcesInputSchema.strict())
      .output(ListResourcesOutputSchema)
      .query(({ ctx, input, signal }) => ctx.services.resources[kind].list(input, signal ?? ctx.closing, ctx.projects)),

    get: viewerProcedure
      .meta({
        project: kind === 'image' ? { names: ['name'], kind: 'images' } : project,
        rest: { ...rest, summary: `Get the metadata, spec and status of ${noun}` },
      })
      .input(NamedResourceSchema.strict())
      .output(ResourceSchema)
      .query(({ ctx, input, signal }) =>
        ctx.services.resources[kind].get(input.name, signal ?? ctx.closing, ctx.projects),
      ),

    watch: viewerProcedure
      .meta({
        project: listRule,
        rest: {
          ...rest,
          path: `/v1/resources/watch/${kinds}`,
          summary: `Stream changes to ${nouns}, starting with their current state`,
          events: ResourceChangesSchema,
        },
      })
      .input(SelectorInputSchema)
      .subscription(async function* ({ ctx, input, signal }): AsyncGenerator<ResourceChanges, void, unknown> {
        yield* streamUntil({ closing: ctx.closing, signal }, (streamSignal) =>
          ctx.services.resources[kind].watch(input?.selector, streamSignal, ctx.projects),
        );
      }),

    update: viewerProcedure
      .meta({
        project: project,
        access: updateRole,
        rest: { ...rest, method: 'PATCH', summary: `Change the labels or the description of ${noun}` },
      })
      .input(UpdateResourceInputSchema.strict())
      .output(ResourceSchema)
      .mutation(({ ctx, input, signal }) =>
        ctx.services.resources[kind].update(input, toMutationContext(ctx, signal), ctx.projects),
      ),
  });
};

/** An update requires the same role as other changes to that kind of resource. */
export const resourcesRouter = t.router({
  vms: createKindRouter('vm', 'operator', BY_NAME),
  nodes: createKindRouter('node', 'operator', 'cluster-only'),
  pools: createKindRouter('pool', 'admin', 'cluster-only'),
  images: createKindRouter('image', 'operator', BY_PRIVATE_IMAGE),
  loadBalancers: createKindRouter('load-balancer', 'operator', BY_NAME),
  networks: createKindRouter('network', 'admin', BY_NETWORK),
  securityGroups: createKindRouter('security-group', 'operator', BY_NAME),
  vmBackupPolicies: createKindRouter('vm-backup-policy', 'operator', BY_NAME),
});
