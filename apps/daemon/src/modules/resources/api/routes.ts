/** Derives the tRPC and REST routes of a kind of resource, with their roles and project rules. See DESIGN.md. */

import {
  type AnyResource,
  DeletedResourceSchema,
  type ListResourcesInput,
  ListResourcesInputSchema,
  type ResourceChanges,
  type ResourceKind,
  type ResourceList,
  WatchResourcesInputSchema,
} from '@quorate/core/api/resources';
import { filterBySearch } from '@quorate/core/api/search';
import { compileSelector } from '@quorate/core/resources/label-selector';
import type { Metadata } from '@quorate/core/resources/metadata';
import { parseFullName } from '@quorate/core/resources/names';
import { raceAbort } from '@quorate/kit/abort';
import type { TRPCMutationProcedure, TRPCQueryProcedure, TRPCSubscriptionProcedure } from '@trpc/server';
import type * as z from 'zod';
import type { Actor } from '../../../platform/rpc/actor';
import type { ProcedureMeta, ProjectCall, RestMeta, RestTag } from '../../../platform/rpc/init';
import { adminProcedure, toMutationContext, viewerProcedure } from '../../../platform/rpc/procedures';
import { NEW_NAME } from '../../../platform/rpc/project-access';
import { streamUntil } from '../../../platform/rpc/stream';
import { BY_NAME, FILTERED } from '../admission/route-rules';
import type { DeleteCheck, ResourceService } from './service';
import { notFoundError } from './writer';

/** The parts of a procedure's context that decide what a caller sees. */
export type Viewer = Pick<ProjectCall, 'projects' | 'services'> & { readonly actor: Actor };
type Redact<Item> = (item: Item) => Item | undefined;
type Operation = 'list' | 'get' | 'create' | 'update' | 'setMetadata' | 'delete';

type RouteOptions<Item> = {
  readonly tag: RestTag;
  /** The cluster role that changes require. Default: `operator`. A project's developers can change its resources. */
  readonly role?: 'operator' | 'admin';
  /** PATCH if the kind's `updateSpec` has only some fields of the spec. Default: PUT. */
  readonly updateMethod?: 'PUT' | 'PATCH';
  /** Project rules other than the defaults of the kind's scope. The rule of `list` also applies to `watch`. */
  readonly rules?: Partial<Record<Operation, NonNullable<ProcedureMeta['project']>>>;
  /**
   * For resources that projects share: returns a function that removes what the caller may not see from a resource, or
   * hides the resource. By default, a caller sees the resources of the request's projects.
   */
  readonly prepareRedact?: (viewer: Viewer, signal: AbortSignal) => Redact<Item> | Promise<Redact<Item>>;
  /** Returns what a search covers in addition to the full name, the description and the labels. */
  readonly getSearchTexts?: (item: Item) => readonly (string | null)[];
};

type Signature<Input, Output extends z.ZodType> = { input: Input; output: z.output<Output>; meta: ProcedureMeta };
type Mutation<Input extends z.ZodType, Output extends z.ZodType> = TRPCMutationProcedure<
  Signature<z.input<Input>, Output>
>;
// biome-ignore lint/suspicious/noConfusingVoidType: tRPC uses `void` for an input that a client can omit.
type Optional<Input extends z.ZodType> = z.input<Input> | void;

/** tRPC cannot infer these types from generic schemas. */
type ResourceRoutes<Kind extends ResourceKind> = {
  list: TRPCQueryProcedure<Signature<Optional<typeof ListResourcesInputSchema>, Kind['listSchema']>>;
  get: TRPCQueryProcedure<Signature<z.input<Kind['namedSchema']>, Kind['resourceSchema']>>;
  watch: TRPCSubscriptionProcedure<{
    input: Optional<typeof WatchResourcesInputSchema>;
    output: AsyncIterable<z.output<Kind['changesSchema']>, void, unknown>;
    meta: ProcedureMeta;
  }>;
  create: Mutation<Kind['createSchema'], Kind['savedSchema']>;
  update: Mutation<Kind['updateSchema'], Kind['savedSchema']>;
  setMetadata: Mutation<Kind['setMetadataSchema'], Kind['resourceSchema']>;
  delete: Mutation<Kind['deleteSchema'], typeof DeletedResourceSchema>;
};

const MAX_NAMES_PER_EVENT = 200;

/**
 * Creates the seven routes of a kind, which call the member of `ApiServices` that has the name of the kind's router. A
 * kind whose service is only a `BasicResourceService` must replace or omit `create`, `update` and `delete`.
 */
export const createResourceRoutes = <Kind extends ResourceKind>(
  kind: Kind,
  options: NoInfer<RouteOptions<z.output<Kind['resourceSchema']>>>,
): ResourceRoutes<Kind> =>
  buildRoutes(kind, options as unknown as RouteOptions<AnyResource>) as unknown as ResourceRoutes<Kind>;

/** Creates the query with which a client learns, before it asks the user, whether `delete` would be rejected. */
export const createDeleteCheckRoute = (
  kind: ResourceKind,
  { tag, project = 'cluster-only' }: Pick<RestMeta, 'tag'> & Pick<ProcedureMeta, 'project'>,
  getService: (services: Viewer['services']) => DeleteCheck,
) =>
  adminProcedure
    .meta({
      project,
      rest: {
        method: 'GET',
        path: `/v1/${kind.plural}/{name}/delete-check`,
        tag,
        summary: `Fail as the deletion of the ${kind.noun} would fail now, without deleting it`,
      },
    })
    .input(kind.namedSchema)
    .output(DeletedResourceSchema)
    .query(async ({ ctx, input: { name }, signal = ctx.closing }) => {
      await getService(ctx.services).checkDelete(name, signal);
      return { name };
    });

const buildRoutes = (kind: ResourceKind, options: RouteOptions<AnyResource>) => {
  const { tag, role = 'operator', updateMethod = 'PUT', rules = {} } = options;
  const { getService, readVisible, redactOne } = createViews(kind, options);
  const one = `${/^[aeiou]/.test(kind.noun) ? 'an' : 'a'} ${kind.noun}`;
  const collection = `/v1/${kind.plural}` as const;
  const item = `${collection}/{name}` as const;
  const defaultRules = { list: FILTERED, create: { names: [NEW_NAME] } } as RouteOptions<unknown>['rules'];
  const route = (operation: Operation, rest: Omit<RestMeta, 'tag'> & Partial<RestMeta>) =>
    viewerProcedure.meta({
      access: rest.method === 'GET' ? 'viewer' : role,
      project: rules[operation] ?? (kind.scope === 'cluster' ? 'cluster-only' : (defaultRules?.[operation] ?? BY_NAME)),
      rest: { tag, ...rest },
    });
  return {
    list: route('list', { method: 'GET', path: collection, summary: `List ${kind.nouns}` })
      .input(ListResourcesInputSchema.strict().optional())
      .output(kind.listSchema)
      .query(async ({ ctx, input = {}, signal }) => {
        const { items, unreadable } = await readVisible(ctx, createMetadataFilter(input), signal ?? ctx.closing);
        const getTexts = (item: AnyResource) => [...getMetadataTexts(item), ...(options.getSearchTexts?.(item) ?? [])];
        return selectPage({ items: [...filterBySearch(items, input.search, getTexts)], unreadable }, input);
      }),

    get: route('get', { method: 'GET', path: item, summary: `Get ${one}` })
      .input(kind.namedSchema)
      .output(kind.resourceSchema)
      .query(async ({ ctx, input, signal = ctx.closing }) =>
        redactOne(ctx, await getService(ctx).get(input.name, signal), signal),
      ),

    watch: route('list', {
      method: 'GET',
      path: `/v1/watch/${kind.plural}`,
      summary: `Stream changes to ${kind.nouns}, starting with their current state`,
      events: kind.changesSchema,
    })
      .input(WatchResourcesInputSchema.strict().optional())
      .subscription(async function* ({ ctx, input = {}, signal }) {
        const matches = createMetadataFilter(input);
        yield* streamUntil({ closing: ctx.closing, signal }, (stream) => {
          const read = async (names: ReadonlySet<string> | null) =>
            (await readVisible(ctx, (metadata) => (names?.has(metadata.fullName) ?? true) && matches(metadata), stream))
              .items;
          return watchChanges({ read, subscribe: getService(ctx).subscribe }, stream);
        });
      }),

    create: route('create', { method: 'POST', path: collection, status: 201, summary: `Create ${one}` })
      .input(kind.createSchema)
      .output(kind.savedSchema)
      .mutation(({ ctx, input, signal }) => getService(ctx).create(input, toMutationContext(ctx, signal))),

    update: route('update', {
      method: updateMethod,
      path: item,
      summary: `${updateMethod === 'PUT' ? 'Replace' : 'Change'} the spec of ${one}`,
    })
      .input(kind.updateSchema)
      .output(kind.savedSchema)
      .mutation(async ({ ctx, input, signal = ctx.closing }) =>
        redactOne(ctx, await getService(ctx).update(input, toMutationContext(ctx, signal)), signal),
      ),

    setMetadata: route('setMetadata', {
      method: 'PATCH',
      path: `${item}/metadata`,
      summary: `Change the labels or the description of ${one}`,
    })
      .input(kind.setMetadataSchema)
      .output(kind.resourceSchema)
      .mutation(async ({ ctx, input, signal = ctx.closing }) =>
        redactOne(ctx, await getService(ctx).setMetadata(input, toMutationContext(ctx, signal)), signal),
      ),

    delete: route('delete', { method: 'DELETE', path: item, summary: `Delete ${one}` })
      .input(kind.deleteSchema)
      .output(DeletedResourceSchema)
      .mutation(({ ctx, input, signal }) => getService(ctx).delete(input, toMutationContext(ctx, signal))),
  };
};

/** Creates the functions that limit a service's results to what a caller may see. */
const createViews = (kind: ResourceKind, { prepareRedact }: RouteOptions<AnyResource>) => {
  const getService = ({ services }: Viewer) =>
    (services as unknown as Record<string, unknown>)[kind.router] as ResourceService<ResourceKind>;
  return {
    getService,
    readVisible: async (viewer: Viewer, filter: (metadata: Metadata) => boolean, signal: AbortSignal) => {
      const { projects } = viewer;
      const isInScope = ({ project }: Metadata) =>
        prepareRedact !== undefined || (project === undefined ? !projects.isRestricted : projects.includes(project));
      const [{ items, unreadable }, redact = (item: AnyResource) => item] = await Promise.all([
        getService(viewer).list(signal, (metadata) => isInScope(metadata) && filter(metadata)),
        prepareRedact?.(viewer, signal),
      ]);
      return {
        items: items.flatMap((item) => redact(item) ?? []),
        unreadable: unreadable.filter((name) =>
          kind.scope === 'project'
            ? projects.includes(parseFullName(name, kind.plural).project)
            : !projects.isRestricted,
        ),
      };
    },
    /** The route's project rule has authorized the name. */
    redactOne: async (viewer: Viewer, item: AnyResource, signal: AbortSignal): Promise<AnyResource> => {
      const redacted = prepareRedact === undefined ? item : (await prepareRedact(viewer, signal))(item);
      if (redacted === undefined) throw notFoundError(kind, item.metadata.fullName);
      return redacted;
    },
  };
};

const createMetadataFilter = ({ selector }: Pick<ListResourcesInput, 'selector'>) => {
  const matchesLabels = compileSelector(selector);
  return ({ labels }: Metadata): boolean => matchesLabels(labels);
};

const getMetadataTexts = ({ metadata: { fullName, description, labels } }: AnyResource): string[] => [
  fullName,
  description,
  ...Object.entries(labels).map((label) => label.join('=')),
];

/** A cursor follows the order of `BasicResourceService.list`, and stays valid if its resource is deleted. */
const selectPage = (
  { items, unreadable }: Pick<ResourceList<AnyResource>, 'items' | 'unreadable'>,
  { limit = items.length, cursor = '' }: ListResourcesInput,
): ResourceList<AnyResource> => {
  const toCursor = ({ metadata }: AnyResource) => `${metadata.isBuiltIn ? 0 : 1}${metadata.fullName}`;
  const rest = items.filter((item) => toCursor(item) > cursor);
  const last = rest.length > limit ? rest[limit - 1] : undefined;
  return { items: rest.slice(0, limit), total: items.length, nextCursor: last ? toCursor(last) : null, unreadable };
};

type WatchSource = {
  /** Returns the visible resources among those with the given full names, or all visible resources for null. */
  readonly read: (names: ReadonlySet<string> | null) => Promise<readonly AnyResource[]>;
  readonly subscribe: ResourceService<ResourceKind>['subscribe'];
};

/** Only the names of changed resources are queued, so a slow reader holds at most one entry for each resource. */
async function* watchChanges(source: WatchSource, signal: AbortSignal): AsyncGenerator<ResourceChanges<AnyResource>> {
  const pending = new Set<string>();
  const sent = new Set<string>();
  let wake = (): void => undefined;
  // The first read loads the cache, which would report every resource as changed.
  await source.read(new Set());
  const unsubscribe = source.subscribe(({ name }) => {
    pending.add(name);
    wake();
  });
  try {
    const initial = await source.read(null);
    for (const { metadata } of initial) sent.add(metadata.fullName);
    for (let start = 0; start === 0 || start < initial.length; start += MAX_NAMES_PER_EVENT) {
      const end = start + MAX_NAMES_PER_EVENT;
      yield { isReset: start === 0, isSynced: end >= initial.length, changed: initial.slice(start, end), deleted: [] };
    }
    for (;;) {
      signal.throwIfAborted();
      if (pending.size === 0) await raceAbort(new Promise<void>((resolve) => (wake = resolve)), signal);
      const names = new Set([...pending].slice(0, MAX_NAMES_PER_EVENT));
      for (const name of names) pending.delete(name);
      const changed = [...(await source.read(names))];
      for (const { metadata } of changed) {
        sent.add(metadata.fullName);
        names.delete(metadata.fullName);
      }
      const deleted = [...names].filter((name) => sent.delete(name));
      if (changed.length + deleted.length > 0) yield { isReset: false, isSynced: true, changed, deleted };
    }
  } finally {
    unsubscribe();
  }
}
