/** The API operations that all kinds of resources share: list, get, watch, and update of labels and description. */
import { isDeepStrictEqual } from 'node:util';
import {
  type ApiResource,
  type ApiResourceKind,
  getKindCommand,
  type ListResourcesInput,
  type ListResourcesOutput,
  pluralizeKind,
  RESOURCE_NOUNS,
  type ResourceChanges,
  type UpdateResourceInput,
} from '@quorate/core/api/resources';
import { AppError } from '@quorate/core/errors/app-error';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { type Labels, MAX_LABELS, type Metadata } from '@quorate/core/resources/metadata';
import { getProjectOf } from '@quorate/core/resources/names';
import { raceAbort } from '@quorate/kit/abort';
import { ALL_PROJECTS, type ProjectFilter } from '../rpc/project-scope';
import { type AuditedMutationContext, commit } from '../store/txn';
import { findPosition } from './indexed-copy';
import type { ResourceStatus } from './resource-status';
import type { Resource, ResourceRecord, ResourceStore, Resources } from './resource-store';

type Fields = Record<string, unknown>;
/** The public parts of a resource. Every caller with the viewer role can read them. */
export type ResourceView = { readonly spec: Fields; readonly status: ResourceStatus<Fields> };

/** How one kind of resource appears in the API. */
export type ResourceApiDefinition<R extends ResourceRecord, Report, Index extends string> = {
  readonly kind: ApiResourceKind;
  readonly store: ResourceStore<R, Report, Index>;
  /** Selects the public fields of a resource and of its stored status. */
  readonly toView: (resource: Resource<R>, status: ResourceStatus<Report>) => ResourceView;
  /** Returns what a caller with only project roles sees of a resource, or undefined to hide it. Default: everything. */
  readonly redact?: (resource: ApiResource) => ApiResource | undefined;
  /** Another cache that `toView` reads. `subscribe` reports the names of the resources whose view has changed. */
  readonly dependency?: {
    readonly read: (signal: AbortSignal) => Promise<unknown>;
    readonly subscribe: WatchSource['subscribe'];
  };
  /** The resources that have no record and cannot be updated. `listNames` can read the cache of `dependency`. */
  readonly builtIn?: { readonly listNames: () => readonly string[]; readonly getView: () => ResourceView };
  /** Returns the record into which an update writes the new metadata. Default: the stored record. */
  readonly prepareUpdate?: (resource: Resource<R>, signal: AbortSignal) => Promise<R>;
};

/** The operations on one kind of resource. Reads include every write that was acknowledged before the call. */
export type ResourceApi = {
  readonly list: (
    input: ListResourcesInput,
    signal: AbortSignal,
    projects?: ProjectFilter,
  ) => Promise<ListResourcesOutput>;
  /** Throws `NOT_FOUND` or `RECORD_UNREADABLE`. */
  readonly get: (name: string, signal: AbortSignal, projects?: ProjectFilter) => Promise<ApiResource>;
  /** Yields the matching resources and then their changes. Changes that a slow reader has not taken are combined. */
  readonly watch: (
    selector: string | undefined,
    signal: AbortSignal,
    projects?: ProjectFilter,
  ) => AsyncIterable<ResourceChanges>;
  /**
   * Changes labels and description.
   *
   * @throws AppError `NOT_FOUND`, `CONFLICT` if `resourceVersion` is outdated, or `INVALID_INPUT` for a built-in
   *   resource or too many labels.
   */
  readonly update: (
    input: UpdateResourceInput,
    mutation: AuditedMutationContext,
    projects?: ProjectFilter,
  ) => Promise<ApiResource>;
};

type Entry = { readonly name: string; readonly metadata: Metadata };

const MAX_NAMES_PER_EVENT = 200;

/** Creates the API operations for one kind of resource. */
export const createResourceApi = <R extends ResourceRecord, Report, Index extends string>(
  etcd: Resources['etcd'],
  definition: ResourceApiDefinition<R, Report, Index>,
): ResourceApi => {
  const { kind, store, toView, builtIn, dependency } = definition;
  const { cache } = store;
  const read = (signal: AbortSignal) => Promise.all([store.read(signal), dependency?.read(signal)]);
  const subscribe: WatchSource['subscribe'] = (listener) => {
    const subscriptions = [store.subscribe(listener), dependency?.subscribe(listener)];
    return () => {
      for (const unsubscribe of subscriptions) unsubscribe?.();
    };
  };
  const render = (resource: Resource<R>): ApiResource =>
    toApiResource(kind, resource.metadata, toView(resource, cache.status(resource.name)));
  const find = (name: string): ApiResource | undefined => {
    if (builtIn?.listNames().includes(name)) return toApiResource(kind, getBuiltInMetadata(name), builtIn.getView());
    const resource = cache.get(name);
    return resource && render(resource);
  };
  const listEntries = (): readonly Entry[] => {
    if (builtIn === undefined) return cache.all();
    const entries = builtIn.listNames().map((name) => ({ name, metadata: getBuiltInMetadata(name) }));
    return [...cache.all(), ...entries].sort((a, b) => (a.name < b.name ? -1 : 1));
  };
  const redact = (resource: ApiResource | undefined, { isRestricted }: ProjectFilter) =>
    resource && isRestricted && definition.redact ? definition.redact(resource) : resource;
  const findVisible = (name: string, projects: ProjectFilter) =>
    projects.includesName(name, kind) ? redact(find(name), projects) : undefined;

  return {
    list: async ({ selector, limit, cursor = '' }, signal, projects = ALL_PROJECTS) => {
      await read(signal);
      const matches = compileSelector(selector);
      const entries = listEntries();
      const items: ApiResource[] = [];
      // Appending a zero byte gives the smallest name after the cursor.
      for (let index = findPosition(entries, `${cursor}\0`); items.length <= limit; index += 1) {
        const entry = entries[index];
        if (entry === undefined) break;
        const item = matches(entry.metadata.labels) ? findVisible(entry.name, projects) : undefined;
        if (item !== undefined) items.push(item);
      }
      return {
        items: items.slice(0, limit),
        nextCursor: items.length > limit ? (items[limit - 1]?.metadata.name ?? null) : null,
        unreadable: cache.unreadable().filter((name) => projects.includesName(name, kind)),
      };
    },
    get: async (name, signal, projects = ALL_PROJECTS) => {
      await read(signal);
      // The cache omits an unreadable record, and the direct read reports it.
      const found = find(name) ?? render((await store.get(name, signal)) ?? throwNotFound(kind, name));
      return redact(found, projects) ?? throwNotFound(kind, name);
    },
    watch: async function* (selector, signal, projects = ALL_PROJECTS) {
      await read(signal);
      const names = () => listEntries().map(({ name }) => name);
      yield* watchChanges(
        { names, find: (name) => findVisible(name, projects), subscribe, matches: compileSelector(selector) },
        signal,
      );
    },
    update: async (input, mutation, projects = ALL_PROJECTS) => {
      mutation.audit.change({ target: input.name });
      // Load the statuses first, so that nothing can fail after the write.
      await read(mutation.signal);
      if (builtIn?.listNames().includes(input.name))
        throw new AppError('INVALID_INPUT', {
          message: `${RESOURCE_NOUNS[kind]} ${input.name} is built in and cannot have labels or a description`,
        });
      const updated = await updateMetadata({ ...definition, etcd }, input, mutation);
      return redact(render(updated), projects) ?? throwNotFound(kind, input.name);
    },
  };
};

const toApiResource = (kind: ApiResourceKind, metadata: Metadata, { spec, status }: ResourceView): ApiResource => ({
  kind,
  metadata,
  spec,
  status: {
    report: status.report,
    reportedAt: status.reportedAtMs === null ? null : new Date(status.reportedAtMs).toISOString(),
    observedGeneration: status.observedGeneration,
    conditions: [...status.conditions],
  },
});

const getBuiltInMetadata = (name: string): Metadata => ({
  name,
  project: getProjectOf(name),
  labels: {},
  description: '',
  generation: 1,
  resourceVersion: '0',
});

const throwNotFound = (kind: ApiResourceKind, name: string): never => {
  throw new AppError('NOT_FOUND', {
    message: `${RESOURCE_NOUNS[kind]} ${name} does not exist`,
    hint: `Run "${getKindCommand(kind)} list" to list the ${pluralizeKind(RESOURCE_NOUNS[kind])}.`,
    data: { name },
  });
};

type WatchSource = {
  readonly names: () => readonly string[];
  readonly find: (name: string) => ApiResource | undefined;
  readonly subscribe: (listener: (change: { readonly name: string }) => void) => () => void;
  readonly matches: (labels: Labels) => boolean;
};

/** Only the names of changed resources are queued, so a slow reader holds at most one entry for each resource. */
async function* watchChanges(source: WatchSource, signal: AbortSignal): AsyncGenerator<ResourceChanges> {
  const pending = new Set(source.names());
  const sent = new Set<string>();
  let initialCount = pending.size;
  let wake = (): void => undefined;
  const unsubscribe = source.subscribe(({ name }) => {
    if (sent.has(name) || source.find(name) !== undefined) pending.add(name);
    else if (initialCount <= 0) pending.delete(name);
    wake();
  });
  try {
    for (let isReset = true; ; isReset = false) {
      const isInitial = isReset || initialCount > 0;
      const changed: ApiResource[] = [];
      const deleted: string[] = [];
      for (const name of pending) {
        if (changed.length + deleted.length === MAX_NAMES_PER_EVENT) break;
        pending.delete(name);
        initialCount -= 1;
        const resource = source.find(name);
        if (resource !== undefined && source.matches(resource.metadata.labels)) {
          sent.add(name);
          changed.push(resource);
        } else if (sent.delete(name)) deleted.push(name);
      }
      if (isInitial || changed.length + deleted.length > 0)
        yield { isReset, isSynced: initialCount <= 0, changed, deleted };
      signal.throwIfAborted();
      if (pending.size === 0) await raceAbort(new Promise<void>((resolve) => (wake = resolve)), signal);
    }
  } finally {
    unsubscribe();
  }
}

const mergeLabels = (current: Labels, changes: UpdateResourceInput['labels']): Labels => {
  const entries = Object.entries({ ...current, ...changes }).filter(([, value]) => value !== null);
  if (entries.length <= MAX_LABELS) return Object.fromEntries(entries) as Labels;
  throw new AppError('INVALID_INPUT', {
    message: `a resource can have at most ${MAX_LABELS} labels, but this update would result in ${entries.length}`,
    hint: 'Remove labels that are no longer needed.',
  });
};

/** Merges the changes into the current record, and repeats that after a concurrent write. */
const updateMetadata = async <R extends ResourceRecord, Report, Index extends string>(
  { etcd, kind, store, prepareUpdate }: ResourceApiDefinition<R, Report, Index> & Pick<Resources, 'etcd'>,
  input: UpdateResourceInput,
  { audit, idempotency, signal }: AuditedMutationContext,
): Promise<Resource<R>> => {
  const { name, resourceVersion } = input;
  for (let mayBeApplied = idempotency.isRetry; ; mayBeApplied = true) {
    const found = (await store.get(name, signal)) ?? throwNotFound(kind, name);
    const { metadata } = found;
    const before = { labels: metadata.labels, description: metadata.description };
    const after = {
      labels: mergeLabels(before.labels, input.labels),
      description: input.description ?? before.description,
    };
    const isUnchanged = isDeepStrictEqual(before, after);
    // An earlier attempt whose response was lost has changed the version itself, which is not a conflict.
    if (isUnchanged && mayBeApplied) return found;
    if (resourceVersion !== undefined && resourceVersion !== metadata.resourceVersion)
      throw new AppError('CONFLICT', {
        message: `${RESOURCE_NOUNS[kind]} ${name} has changed since version ${resourceVersion}`,
        hint: 'Read the resource again and retry with its current resourceVersion, or omit the version.',
        data: { resourceVersion: metadata.resourceVersion },
      });
    audit.change({ before, after });
    if (isUnchanged) return found;
    const record = (await prepareUpdate?.(found, signal)) ?? found.value;
    const value = { ...record, metadata: { ...record.metadata, ...after } };
    const txn = { compares: [store.unchanged(name, found.modRevision)], then: [store.put(value)] };
    const result = await commit({ etcd }, txn, { signal });
    if (!result.ok) continue;
    const written = { ...metadata, ...after, resourceVersion: String(result.revision) };
    return { ...found, value, metadata: written, modRevision: result.revision };
  }
};
