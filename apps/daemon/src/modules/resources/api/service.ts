/** Derives the service of a kind of resource from its definition. `routes.ts` serves the result. See DESIGN.md. */
import {
  type AnyResource,
  API_VERSION,
  type ResourceKind,
  type ResourceOf,
  type SetMetadataInput,
} from '@quorate/core/api/resources';
import type { Warning } from '@quorate/core/api/warnings';
import type { Metadata } from '@quorate/core/resources/metadata';
import type * as z from 'zod';
import {
  type Resource,
  type ResourceDefinition,
  type ResourceRecord,
  toResource,
} from '../../../platform/resources/resource-store';
import { type AuditedMutationContext, joinTxns, type Txn } from '../../../platform/store/txn';
import {
  createResourceWriter,
  type NewRecord,
  notFoundError,
  type RecordWrite,
  UNSTORED,
  type WriterContext,
  type WriterOptions,
} from './writer';

type MaybePromise<T> = T | Promise<T>;
type Subscribe = (listener: (change: { readonly name: string }) => void) => () => void;

/** The operations that every kind has. Reads include every write that was acknowledged before the call. */
export type BasicResourceService<Kind extends ResourceKind> = {
  /** Returns the built-in resources, and then the others by full name. `filter` saves describing the rest. */
  readonly list: (
    signal: AbortSignal,
    filter?: (metadata: Metadata) => boolean,
  ) => Promise<{ readonly items: ResourceOf<Kind>[]; readonly unreadable: readonly string[] }>;
  /** Throws `NOT_FOUND` or `RECORD_UNREADABLE`. */
  readonly get: (name: string, signal: AbortSignal) => Promise<ResourceOf<Kind>>;
  /** Reports the full names of the resources that may have changed, until the returned function is called. */
  readonly subscribe: Subscribe;
  readonly setMetadata: (input: SetMetadataInput, mutation: AuditedMutationContext) => Promise<ResourceOf<Kind>>;
};

type Mutation<Input extends z.ZodType, Output> = (
  input: z.output<Input>,
  mutation: AuditedMutationContext,
) => Promise<Output>;

/** The service of a kind whose writes are complete when they return. */
export type ResourceService<Kind extends ResourceKind> = BasicResourceService<Kind> & {
  readonly create: Mutation<Kind['createSchema'], z.output<Kind['savedSchema']>>;
  readonly update: Mutation<Kind['updateSchema'], z.output<Kind['savedSchema']>>;
  readonly delete: Mutation<Kind['deleteSchema'], { readonly name: string }>;
};

/** The part of a service whose resources cannot be deleted while they are in use. */
export type DeleteCheck = {
  /** Throws what `delete` would throw now, such as `IN_USE`, and changes nothing. */
  readonly checkDelete: (name: string, signal: AbortSignal) => Promise<void>;
};

type CommonStatus = AnyResource['status'];
/** By default, `spec` is `getSpec` of the definition, and the common fields of the status are those that are stored. */
export type Description<Kind extends ResourceKind> = {
  readonly spec?: ResourceOf<Kind>['spec'];
  readonly status: Omit<ResourceOf<Kind>['status'], keyof CommonStatus> & Partial<CommonStatus>;
};

export type BasicServiceOptions<Kind extends ResourceKind, R> = WriterOptions<R> & {
  /**
   * Reads what the statuses of `resources` need, and returns the function that describes one of them. Every viewer can
   * read the result, so it must not contain a private field of the record.
   */
  readonly prepareDescribe: (
    resources: readonly Resource<R>[],
    signal: AbortSignal,
    operation: 'list' | 'get',
  ) => MaybePromise<(resource: Resource<R>) => Description<Kind>>;
  /** Reports the resources whose description has changed for another reason than their record or stored status. */
  readonly subscribe?: Subscribe;
  /** See `setMetadata` of the writer. */
  readonly prepareSetMetadata?: (current: Resource<R>, signal: AbortSignal) => MaybePromise<R>;
};

type Definition<Kind, R extends ResourceRecord, Report, Index extends string> = ResourceDefinition<R, Report, Index> & {
  readonly kind: Kind;
};

/** Creates the operations that every kind has, and the writer for the kind's own mutations. */
export const createBasicResourceService = <
  Kind extends ResourceKind,
  R extends ResourceRecord,
  Report,
  Index extends string,
>(
  context: WriterContext,
  definition: Definition<Kind, R, Report, Index>,
  options: NoInfer<BasicServiceOptions<Kind, R>>,
) => {
  const { kind } = definition;
  const store = context.resources.of(definition);
  const writer = createResourceWriter(context, definition, options);

  const readAll = async (signal: AbortSignal): Promise<readonly Resource<R>[]> => {
    const [cache, records = []] = await Promise.all([store.read(signal), options.listBuiltIn?.(signal)]);
    if (records.length === 0) return cache.all();
    const unreadable = cache.unreadable();
    const builtIn = records.flatMap((record) => {
      const unstored = toResource(definition, record, UNSTORED);
      // The record may restrict what the defaults allow.
      if (unreadable.includes(unstored.name)) return [];
      const resource = cache.get(unstored.name) ?? unstored;
      return { ...resource, metadata: { ...resource.metadata, isBuiltIn: true as const } };
    });
    const names = new Set(builtIn.map(({ name }) => name));
    return [
      ...builtIn.sort((a, b) => (a.name < b.name ? -1 : 1)),
      ...cache.all().filter(({ name }) => !names.has(name)),
    ];
  };
  const describeAll = async (resources: readonly Resource<R>[], signal: AbortSignal, operation: 'list' | 'get') => {
    const describe = await options.prepareDescribe(resources, signal, operation);
    return resources.map((resource) => {
      const { spec = definition.getSpec(resource.value), status } = describe(resource);
      const { observedGeneration, conditions } = store.cache.status(resource.name);
      const fields = { metadata: resource.metadata, spec, status: { observedGeneration, conditions, ...status } };
      return { apiVersion: API_VERSION, kind: kind.kind, ...fields } as unknown as ResourceOf<Kind>;
    });
  };
  const get = async (name: string, signal: AbortSignal): Promise<ResourceOf<Kind>> => {
    const cached = (await readAll(signal)).find((resource) => resource.name === name);
    // The direct read reports an unreadable record.
    const found = cached ?? (await store.get(name, signal));
    if (found === null) throw notFoundError(kind, name);
    return (await describeAll([found], signal, 'get'))[0] as ResourceOf<Kind>;
  };

  const service: BasicResourceService<Kind> = {
    list: async (signal, filter = () => true) => {
      const resources = (await readAll(signal)).filter(({ metadata }) => filter(metadata));
      return { unreadable: store.cache.unreadable(), items: await describeAll(resources, signal, 'list') };
    },
    get,
    subscribe: (listener) => {
      const subscriptions = [store.subscribe(listener), options.subscribe?.(listener)];
      return () => {
        for (const unsubscribe of subscriptions) unsubscribe?.();
      };
    },
    setMetadata: async (input, mutation) => {
      await writer.setMetadata(input, mutation, options.prepareSetMetadata);
      return get(input.name, mutation.signal);
    },
  };
  return { service, writer };
};

type SpecRecord<Kind extends ResourceKind> = NewRecord & { readonly spec: z.output<Kind['createSchema']>['spec'] };
/** A creation or an update. `fields` has the requested spec, and all other fields of `current` if there is one. */
export type SpecChange<Kind extends ResourceKind, R> = {
  readonly fields: SpecRecord<Kind>;
  readonly current: Resource<R> | null;
};

type ServiceOptions<Kind extends ResourceKind, R> = BasicServiceOptions<Kind, R> & {
  /** Validates a change, and returns the record. It is required if the record has more fields than `fields`. */
  readonly planSave?: (change: SpecChange<Kind, R>, mutation: AuditedMutationContext) => MaybePromise<RecordWrite<R>>;
  /** Throws if the resource is in use, and changes nothing. Returns what keeps that valid in the deletion's transaction. */
  readonly requireUnused?: (name: string, signal: AbortSignal) => Promise<Partial<Txn>>;
  /** Validates a deletion, and returns the rest of its transaction. `current` is null if the record is unreadable. */
  readonly planDelete?: (
    deletion: { readonly name: string; readonly current: Resource<R> | null },
    mutation: AuditedMutationContext,
  ) => MaybePromise<Partial<Txn>>;
  readonly findWarnings?: (saved: ResourceOf<Kind>, signal: AbortSignal) => MaybePromise<Warning[]>;
};

/** Creates the whole service of a kind whose record stores the requested spec in the field `spec`. */
export const createResourceService = <
  Kind extends ResourceKind,
  R extends ResourceRecord & { readonly spec: unknown },
  Report,
  Index extends string,
>(
  context: WriterContext,
  definition: Definition<Kind, R, Report, Index>,
  options: NoInfer<ServiceOptions<Kind, R>>,
): ResourceService<Kind> & DeleteCheck => {
  const { service, writer } = createBasicResourceService(context, definition, options);
  const planSave = (fields: object, current: Resource<R> | null, mutation: AuditedMutationContext) =>
    options.planSave?.({ fields: fields as SpecRecord<Kind>, current }, mutation) ?? { record: fields as R };
  const getSaved = async ({ name }: Resource<R>, signal: AbortSignal) => {
    const saved = await service.get(name, signal);
    const warnings = (await options.findWarnings?.(saved, signal)) ?? [];
    return { ...saved, ...(warnings.length > 0 && { warnings }) } as unknown as z.output<Kind['savedSchema']>;
  };
  return {
    ...service,
    create: async ({ metadata, spec }, mutation) => {
      const plan = (fields: NewRecord) => planSave({ ...fields, spec }, null, mutation);
      return getSaved(await writer.create(metadata, mutation, plan), mutation.signal);
    },
    update: async (input, mutation) => {
      const plan = (current: Resource<R>) => planSave({ ...current.value, spec: input.spec }, current, mutation);
      return getSaved(await writer.update(input, mutation, plan), mutation.signal);
    },
    delete: (input, mutation) =>
      writer.delete(input, mutation, async (current) =>
        joinTxns(
          (await options.requireUnused?.(input.name, mutation.signal)) ?? {},
          (await options.planDelete?.({ name: input.name, current }, mutation)) ?? {},
        ),
      ),
    checkDelete: (name, signal) => writer.checkDelete(name, signal, () => options.requireUnused?.(name, signal)),
  };
};
