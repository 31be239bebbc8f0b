/**
 * The write path of all resources. It repeats a write after a conflict, applies a retried request once, checks
 * `resourceVersion`, admits the resource to its project, asks for consent, and adds the old and new values to the audit entry. A kind
 * supplies only a function that plans its record. See DESIGN.md.
 */
import { createHash, randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { NewMetadata, ResourceKind, SetMetadataInput, UpdateMetadata } from '@quorate/core/api/resources';
import { AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT, getLabelFields, type Labels, MAX_LABELS } from '@quorate/core/resources/metadata';
import { isFullNameIn } from '@quorate/core/resources/names';
import { requireConsent } from '../../../platform/consent/consent';
import type { ServiceContext } from '../../../platform/context';
import {
  type Identity,
  type Resource,
  type ResourceDefinition,
  type ResourceRecord,
  type ResourceWrite,
  toResource,
} from '../../../platform/resources/resource-store';
import { type AuditedMutationContext, joinTxns, type Txn } from '../../../platform/store/txn';
import { admitToProject } from '../admission/admission';
import { measureBytes, requireRecordBytes, requireRecordCount } from '../admission/record-budgets';
import { toProtectionChange } from './protection-changes';

export type WriterContext = Pick<ServiceContext, 'resources'> & {
  readonly clock: Pick<ServiceContext['clock'], 'now'>;
};
/** The fields of a new record that the writer chooses. A resource of the cluster does not store `project`. */
export type NewRecord = Required<ResourceRecord> & {
  readonly v: 1;
  readonly id: string;
  readonly name: string;
  readonly project: string;
  readonly createdAt: string;
  readonly createdBy: string;
};
/** A record to store, with further comparisons and operations of the same transaction. */
export type RecordWrite<R> = ResourceWrite<R> & { readonly record: R };
type MaybePromise<T> = T | Promise<T>;

export type WriterOptions<R> = {
  /** The most resources of the kind in a cluster. The budget `resourcesPerKind` limits a project. */
  readonly maxCount?: number;
  /** Returns the resources that exist without a record. They cannot be deleted. */
  readonly listBuiltIn?: (signal: AbortSignal) => MaybePromise<readonly R[]>;
  /** If true, the first update of a built-in resource stores its record. Otherwise, the update is rejected. */
  readonly canUpdateBuiltIn?: boolean;
  /** If true, `create` passes a stored resource of the same name to its plan, which replaces it, keeps it or throws. */
  readonly canCreateAgain?: boolean;
  /** Returns the spec for the audit entry. Default: `getSpec` of the definition. The audit log redacts secrets. */
  readonly getAuditedSpec?: (record: R) => unknown;
};

/** The conditions under which a client wants a write to be applied. */
type Preconditions = Pick<UpdateMetadata, 'id' | 'resourceVersion'>;
type UpdateRequest = { readonly name: string; readonly metadata?: UpdateMetadata | undefined };
type DeleteRequest = Preconditions & { readonly name: string };

export const UNSTORED = { modRevision: 0n, createRevision: 0n };

/**
 * Formats the first 16 bytes as a version 4 UUID (RFC 9562, section 5.4). The version digit is always 4 and the variant
 * digit is always 8. The mapping must not change, because a retried request must get the same ID on every replica.
 */
export const uuidFromBytes = (bytes: Buffer): string => {
  const hex = bytes.toString('hex', 0, 16);
  return [hex.slice(0, 8), hex.slice(8, 12), `4${hex.slice(13, 16)}`, `8${hex.slice(17, 20)}`, hex.slice(20)].join('-');
};

/** Returns the common fields of a built-in resource's record. The ID is the same on every replica. */
export const getBuiltInFields = ({ plural }: ResourceKind, name: string) =>
  ({
    v: 1,
    id: uuidFromBytes(createHash('sha256').update(`${plural}/${name}`).digest()),
    name,
    createdAt: null,
    createdBy: null,
  }) as const satisfies Identity & { v: 1 };

export const notFoundError = ({ noun, nouns, command }: ResourceKind, name: string): AppError =>
  new AppError('NOT_FOUND', {
    message: `${noun} ${name} does not exist`,
    hint: `Run "quorate ${command} list" to list the ${nouns}.`,
    data: { name },
  });

export const alreadyExistsError = ({ noun }: ResourceKind, name: string): AppError =>
  new AppError('CONFLICT', {
    message: `${noun} ${name} already exists`,
    hint: 'Choose a different name.',
    data: { name, reason: NAME_TAKEN },
  });

/** For the plan of a deletion that needs the record. Throws `RECORD_UNREADABLE` instead of returning null. */
export const requireReadable = <R>({ noun }: ResourceKind, name: string, current: Resource<R> | null): R => {
  if (current !== null) return current.value;
  throw new AppError('RECORD_UNREADABLE', { message: `the record of ${noun} ${name} cannot be read` });
};

/** Returns the context of a write by a job, which has no audit entry and may repeat the write of an earlier attempt. */
export const toJobMutation = (userName: string, signal: AbortSignal): AuditedMutationContext => ({
  actor: { name: userName },
  audit: { change: () => undefined },
  idempotency: { seed: () => randomBytes(32), isRetry: true },
  signal,
});

export const builtInError = ({ noun }: ResourceKind, name: string): AppError =>
  new AppError('INVALID_INPUT', { message: `${noun} ${name} is built in and cannot be changed` });

/** Throws `CONFLICT` if a resource does not have the ID or the version that the client has read. */
export const requireUnchanged = (
  { noun }: ResourceKind,
  { name, metadata }: Pick<Resource<unknown>, 'name' | 'metadata'>,
  { id = metadata.id, resourceVersion = metadata.resourceVersion }: Preconditions = {},
): void => {
  if (id === metadata.id && resourceVersion === metadata.resourceVersion) return;
  throw new AppError('CONFLICT', {
    message: `${noun} ${name} was ${id === metadata.id ? 'changed' : 'replaced'} by another request`,
    hint: `Review the current ${noun}, and retry your change.`,
    data: { resourceVersion: metadata.resourceVersion },
  });
};

/** Returns a record with the labels and the description of an update. An omitted field keeps its value. */
export const withMetadata = <R extends ResourceRecord>(record: R, update: UpdateMetadata = {}): R => {
  const { labels = record.metadata?.labels, description = record.metadata?.description } = update;
  return { ...record, metadata: { ...record.metadata, labels, description } };
};

/** Throws `INVALID_INPUT` if the metadata of an update names another resource than the request. */
export const requireSameIdentity = ({ name, metadata }: Resource<unknown>, update: UpdateMetadata = {}): void => {
  const { name: newName = name, project = metadata.project } = update;
  if ((newName === name || newName === metadata.name) && project === metadata.project) return;
  throw new AppError('INVALID_INPUT', {
    message: `an update cannot change the name or the project of ${name}`,
    hint: 'Remove metadata.name and metadata.project from the request.',
  });
};

/**
 * Creates the write operations of one kind. All of them throw the errors of their `plan`, which runs again after each
 * conflict and must have no effect that cannot be repeated.
 */
export const createResourceWriter = <R extends ResourceRecord, Report, Index extends string>(
  context: WriterContext,
  definition: ResourceDefinition<R, Report, Index>,
  options: WriterOptions<R> = {},
) => {
  const steps = createSteps(context, definition, options);
  const { kind } = definition;
  const { modify, findBuiltIn, admit, toAudited, change } = steps;
  return {
    /** Throws `CONFLICT` if the name is taken, `QUOTA_EXCEEDED`, or `NOT_FOUND` for the project. */
    create: async (
      metadata: NewMetadata,
      mutation: AuditedMutationContext,
      plan: (fields: NewRecord, current: Resource<R> | null) => MaybePromise<RecordWrite<R> | null>,
    ): Promise<Resource<R>> => {
      const { audit, signal } = mutation;
      audit.change({ target: metadata.name });
      const fields = buildNewRecord(context, kind, { metadata, mutation });
      const { name, project = DEFAULT_PROJECT } = fields;
      const planCreation = async (current: Resource<R> | null) => {
        if (current?.metadata.id === fields.id) {
          audit.change({ before: null, after: toAudited(current.value) });
          return null;
        }
        const admission = await admit(kind.scope === 'project' ? project : undefined, signal);
        const isTaken = current !== null && !options.canCreateAgain;
        if (isTaken || (await findBuiltIn(name, signal))) throw alreadyExistsError(kind, name);
        const counted = current === null ? await steps.requireFreeSlot(project, signal) : [];
        const write = await plan(fields, current);
        if (write === null) return null;
        await steps.requireBytes(project, measureBytes(write.record), signal);
        audit.change({ before: null, after: toAudited(write.record) });
        return { ...write, compares: [...admission, ...counted, ...(write.compares ?? [])] };
      };
      return (await modify(name, planCreation, { signal })) as Resource<R>;
    },
    /**
     * `plan` receives the current resource, whose record already has the new labels and description.
     *
     * @throws AppError `NOT_FOUND`, `CONFLICT` for an outdated version, or `INVALID_INPUT` for a built-in resource.
     */
    update: (
      { name, metadata }: UpdateRequest,
      mutation: AuditedMutationContext,
      plan: (current: Resource<R>) => MaybePromise<RecordWrite<R>>,
    ): Promise<Resource<R>> =>
      change({ ...metadata, name }, mutation, async (current) => {
        requireSameIdentity(current, metadata);
        const admission = await admit(current.metadata.project, mutation.signal);
        const write = await plan({ ...current, value: withMetadata(current.value, metadata) });
        return { ...write, compares: [...admission, ...(write.compares ?? [])] };
      }),
    /**
     * Merges labels and sets the description. This is also possible while a job owns the resource. Throws like `update`.
     *
     * @param prepare - Returns the record into which the metadata is written. Default: the stored record.
     */
    setMetadata: (
      input: SetMetadataInput,
      mutation: AuditedMutationContext,
      prepare: (current: Resource<R>, signal: AbortSignal) => MaybePromise<R> = ({ value }) => value,
    ): Promise<Resource<R>> =>
      change(input, mutation, async (current) => {
        const before = getLabelFields(current.metadata);
        const after = {
          labels: mergeLabels(before.labels, input.labels),
          description: input.description ?? before.description,
        };
        if (isDeepStrictEqual(before, after)) return null;
        return { record: withMetadata(await prepare(current, mutation.signal), after) };
      }),
    /**
     * Deletes a resource, even if its record is unreadable, in which case `plan` receives null. A plan that returns a
     * record keeps the resource, for example to let a job finish the deletion. Throws like `update`.
     */
    delete: async (
      { name, ...preconditions }: DeleteRequest,
      mutation: AuditedMutationContext,
      plan: (current: Resource<R> | null) => MaybePromise<Partial<ResourceWrite<R>>> = () => ({}),
    ): Promise<{ name: string }> => {
      const { audit, idempotency, signal } = mutation;
      audit.change({ target: name });
      const requestId = idempotency.seed(`delete ${kind.noun} ${name}`).toString('hex', 0, 8);
      let mayBeApplied = idempotency.isRetry;
      const planDeletion = async (current: Resource<R> | null, { isUnreadable }: { isUnreadable: boolean }) => {
        if (!isUnreadable) await steps.requireNotBuiltIn(name, signal);
        if (current === null && !isUnreadable) {
          if (!mayBeApplied) throw notFoundError(kind, name);
          audit.change({ after: null });
          return null;
        }
        // An earlier attempt of this request may have kept the resource and changed its version.
        if (current !== null && current.value.metadata?.requestId !== requestId)
          requireUnchanged(kind, current, preconditions);
        const write = await plan(current);
        const change = toProtectionChange(definition, { name, before: current?.value ?? null, after: null });
        const guarded = joinTxns(write, await requireConsent(mutation, { change }));
        audit.change({ before: current && toAudited(current.value), after: null });
        mayBeApplied = true;
        return { ...write, ...guarded, record: write.record ? withRequestId(write.record, requestId) : null };
      };
      // The preconditions cannot be checked against an unreadable record.
      const acceptsUnreadable = (preconditions.resourceVersion ?? preconditions.id) === undefined;
      await modify(name, planDeletion, { signal, acceptsUnreadable });
      return { name };
    },
    checkDelete: steps.checkDelete,
  };
};
export type ResourceWriter<R extends ResourceRecord> = ReturnType<typeof createResourceWriter<R, unknown, never>>;

/** Creates the steps that the write operations share. */
const createSteps = <R extends ResourceRecord, Report, Index extends string>(
  { resources }: WriterContext,
  definition: ResourceDefinition<R, Report, Index>,
  { maxCount, listBuiltIn, canUpdateBuiltIn, getAuditedSpec = definition.getSpec }: WriterOptions<R>,
) => {
  const { kind } = definition;
  const store = resources.of(definition);
  const toAudited = (record: R) => ({ metadata: getLabelFields(record.metadata), spec: getAuditedSpec(record) });
  const findBuiltIn = async (name: string, signal: AbortSignal): Promise<R | undefined> =>
    (await listBuiltIn?.(signal))?.find((record) => definition.getIdentity(record).name === name);
  const requireBuiltIn = async (name: string, signal: AbortSignal): Promise<Resource<R>> => {
    const record = await findBuiltIn(name, signal);
    if (record === undefined) throw notFoundError(kind, name);
    if (canUpdateBuiltIn) return toResource(definition, record, UNSTORED);
    throw builtInError(kind, name);
  };
  const requireBytes = async (project: string, growthBytes: number, signal: AbortSignal): Promise<void> => {
    if (kind.scope === 'project') await requireRecordBytes(resources, { project, growthBytes }, signal);
  };
  const requireNotBuiltIn = async (name: string, signal: AbortSignal): Promise<void> => {
    if (await findBuiltIn(name, signal))
      throw new AppError('INVALID_INPUT', { message: `${kind.noun} ${name} is built in and cannot be deleted` });
  };
  const { modify } = store;
  return {
    modify,
    requireNotBuiltIn,
    /** Throws what `delete` would throw now, and changes nothing. `check` is the validation in the plan of `delete`. */
    checkDelete: async (name: string, signal: AbortSignal, check: (current: Resource<R> | null) => unknown) => {
      const cache = await store.read(signal);
      const current = cache.get(name) ?? null;
      if (!cache.unreadable().includes(name)) {
        await requireNotBuiltIn(name, signal);
        if (current === null) throw notFoundError(kind, name);
      }
      await check(current);
    },
    toAudited,
    findBuiltIn,
    /** Returns the comparisons that fail if the project is changed or deleted before the write. */
    admit: async (project: string | undefined, signal: AbortSignal): Promise<Txn['compares']> =>
      project === undefined ? [] : (await admitToProject(resources, { project }, signal)).compares,
    requireBytes,
    /**
     * Built-in resources do not count. Concurrent requests can exceed the cluster's limit slightly. The returned
     * comparisons keep the project's budget exact.
     */
    requireFreeSlot: async (project: string, signal: AbortSignal): Promise<Txn['compares']> => {
      if (maxCount === undefined) return [];
      const builtIn = new Set((await listBuiltIn?.(signal))?.map((record) => definition.getIdentity(record).name));
      const existing = (await store.read(signal)).all().filter(({ name }) => !builtIn.has(name));
      if (existing.length >= maxCount)
        throw new AppError('QUOTA_EXCEEDED', {
          message: `the limit of ${maxCount} ${kind.nouns} has been reached`,
          hint: `Delete an unused ${kind.noun} with "quorate ${kind.command} delete NAME".`,
        });
      return requireRecordCount(resources, { project, kind }, signal);
    },
    /** Changes an existing resource once for each request. */
    change: async (
      { name, ...preconditions }: DeleteRequest,
      mutation: AuditedMutationContext,
      plan: (current: Resource<R>) => Promise<RecordWrite<R> | null>,
    ): Promise<Resource<R>> => {
      const { audit, idempotency, signal } = mutation;
      audit.change({ target: name });
      const requestId = idempotency.seed(`update ${kind.noun} ${name}`).toString('hex', 0, 8);
      const planChange = async (stored: Resource<R> | null) => {
        if (stored?.value.metadata?.requestId === requestId) {
          audit.change({ after: toAudited(stored.value) });
          return null;
        }
        const current = stored ?? (await requireBuiltIn(name, signal));
        requireUnchanged(kind, current, preconditions);
        const write = await plan(current);
        const before = toAudited(current.value);
        const after = toAudited(write?.record ?? current.value);
        const { project = DEFAULT_PROJECT } = current.metadata;
        await requireBytes(project, measureBytes(after) - measureBytes(before), signal);
        audit.change({ before, after });
        if (write === null) return null;
        const change = toProtectionChange(definition, { name, before: current.value, after: write.record });
        const guarded = joinTxns(write, await requireConsent(mutation, { change }));
        return { ...write, ...guarded, record: withRequestId(write.record, requestId) };
      };
      return (await modify(name, planChange, { signal })) ?? requireBuiltIn(name, signal);
    },
  };
};

const withRequestId = <R extends ResourceRecord>(record: R, requestId: string): R => ({
  ...record,
  metadata: { ...record.metadata, requestId },
});

/** Every retry of a request gets the same ID. */
const buildNewRecord = (
  { clock }: WriterContext,
  kind: ResourceKind,
  { metadata, mutation }: { readonly metadata: NewMetadata; readonly mutation: AuditedMutationContext },
): NewRecord => {
  const { name, project = DEFAULT_PROJECT, labels, description } = metadata;
  if (kind.scope === 'project' && !isFullNameIn(name, project, kind.plural))
    throw new AppError('INVALID_INPUT', { message: `${kind.noun} ${name} cannot be created in project ${project}` });
  return {
    v: 1,
    id: uuidFromBytes(mutation.idempotency.seed(`create ${kind.noun} ${name}`)),
    name,
    ...((kind.scope === 'project' && { project }) as { project: string }),
    createdAt: new Date(clock.now()).toISOString(),
    createdBy: mutation.actor.name,
    metadata: { labels, description, createdBySet: mutation.actor.manifestSet },
  };
};

const mergeLabels = (current: Labels, changes: SetMetadataInput['labels']): Labels => {
  const entries = Object.entries({ ...current, ...changes }).filter(([, value]) => value !== null);
  if (entries.length <= MAX_LABELS) return Object.fromEntries(entries) as Labels;
  throw new AppError('INVALID_INPUT', {
    message: `a resource can have at most ${MAX_LABELS} labels, but this update would result in ${entries.length}`,
    hint: 'Remove labels that are no longer needed.',
  });
};
