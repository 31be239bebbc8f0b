/** In-memory services for resources. The fake of a kind adds its initial resources and its further operations. */
import { RESOURCE_KINDS, type ResourceRouterName } from '@quorate/core/api/resource-kinds';
import {
  type AnyResource,
  API_VERSION,
  type NewMetadata,
  type ResourceKind,
  type ResourceOf,
} from '@quorate/core/api/resources';
import { DEFAULT_PROJECT, type Labels, type Metadata } from '@quorate/core/resources/metadata';
import { getLocalName } from '@quorate/core/resources/names';
import type { Description, ResourceService } from '../../modules/resources/api/service';
import {
  alreadyExistsError,
  getBuiltInFields,
  notFoundError,
  requireUnchanged,
} from '../../modules/resources/api/writer';

type Parts<Kind extends ResourceKind> = Required<Description<Kind>>;

/** Builds a resource for a fake or a test. `metadata.name` is the full name. */
export const buildResource = <Kind extends ResourceKind>(
  kind: Kind,
  {
    name,
    project = DEFAULT_PROJECT,
    labels = {},
    description = '',
    ...rest
  }: NewMetadata & Partial<Omit<Metadata, keyof NewMetadata>>,
  { spec, status }: Parts<Kind>,
): ResourceOf<Kind> => {
  const resource: AnyResource = {
    apiVersion: API_VERSION,
    kind: kind.kind,
    metadata: {
      id: getBuiltInFields(kind, name).id,
      ...(kind.scope === 'project' ? { name: getLocalName(name, kind.plural), project } : { name }),
      fullName: name,
      labels,
      description,
      generation: 1,
      resourceVersion: '1',
      createdAt: '2026-01-01T00:00:00.000Z',
      createdBy: 'admin',
      ...rest,
    },
    spec,
    status: { observedGeneration: 0, conditions: [], ...status },
  };
  return resource as ResourceOf<Kind>;
};

type FakeOptions<Kind extends ResourceKind> = {
  readonly initial?: readonly ResourceOf<Kind>[];
  /** Returns the spec and the status that follow from a creation or an update. Default: the requested spec. */
  readonly describe?: (
    request: { readonly name: string; readonly project: string; readonly spec: ResourceOf<Kind>['spec'] },
    current: ResourceOf<Kind> | undefined,
  ) => Description<Kind>;
};

/** Creates a service, and the functions with which a fake's further operations read and change its resources. */
export const createFakeResources = <Kind extends ResourceKind>(
  kind: Kind,
  options: NoInfer<FakeOptions<Kind>> = {},
) => {
  type Item = ResourceOf<Kind>;
  const items = new Map((options.initial ?? []).map((item) => [item.metadata.fullName, item]));
  const listeners = new Set<(change: { readonly name: string }) => void>();
  const get = (name: string): Item => {
    const item = items.get(name);
    if (item === undefined) throw notFoundError(kind, name);
    return item;
  };
  const set = (name: string, item: Item | null): void => {
    if (item === null) items.delete(name);
    else items.set(name, item);
    for (const listener of listeners) listener({ name });
  };
  const getUnchanged = (name: string, preconditions: Parameters<typeof requireUnchanged>[2]): Item => {
    requireUnchanged(kind, { name, metadata: get(name).metadata }, preconditions);
    return get(name);
  };
  const save = (metadata: NewMetadata, requested: Item['spec'], current?: Item) => {
    const { name, project = current?.metadata.project ?? DEFAULT_PROJECT } = metadata;
    const { spec = requested, status = {} } = options.describe?.({ name, project, spec: requested }, current) ?? {};
    const { labels = current?.metadata.labels, description = current?.metadata.description } = metadata;
    const fields = { project, ...(current && nextVersion(current)), name, labels, description };
    set(name, buildResource(kind, fields, { spec, status } as Parts<Kind>));
    return get(name);
  };
  const service: ResourceService<ResourceKind> = {
    list: async (_signal, filter = () => true) => ({
      items: [...items.values()].filter(({ metadata }) => filter(metadata)).sort(byListOrder),
      unreadable: [],
    }),
    get: async (name) => get(name),
    subscribe: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    create: async ({ metadata, spec }) =>
      items.has(metadata.name) ? Promise.reject(alreadyExistsError(kind, metadata.name)) : save(metadata, spec),
    update: async ({ name, metadata, spec }) =>
      save({ name, labels: metadata?.labels, description: metadata?.description }, spec, getUnchanged(name, metadata)),
    setMetadata: async (input) => {
      const current = getUnchanged(input.name, input);
      const entries = Object.entries({ ...current.metadata.labels, ...input.labels }).filter(
        ([, value]) => value !== null,
      );
      const { description = current.metadata.description } = input;
      const metadata = { ...nextVersion(current), labels: Object.fromEntries(entries) as Labels, description };
      set(input.name, { ...current, metadata });
      return get(input.name);
    },
    delete: async (input) => {
      getUnchanged(input.name, input);
      set(input.name, null);
      return { name: input.name };
    },
  };
  return { service: service as unknown as ResourceService<Kind>, get, set, all: () => [...items.values()] };
};

const nextVersion = ({ metadata }: AnyResource): Metadata => ({
  ...metadata,
  resourceVersion: String(Number(metadata.resourceVersion) + 1),
});

const byListOrder = ({ metadata: a }: AnyResource, { metadata: b }: AnyResource): number =>
  Number(b.isBuiltIn ?? false) - Number(a.isBuiltIn ?? false) || (a.fullName < b.fullName ? -1 : 1);

/** Creates an empty service for every kind, so that a new kind needs no fake of its own. */
export const fakeResourceServices = () =>
  Object.fromEntries(
    Object.entries(RESOURCE_KINDS).map(([router, kind]) => [router, createFakeResources<ResourceKind>(kind).service]),
  ) as unknown as { readonly [Router in ResourceRouterName]: ResourceService<(typeof RESOURCE_KINDS)[Router]> };
