/**
 * The generic store for resources: records with metadata and a spec, a separate status, and a watch cache with indexes.
 * A kind of resource supplies a `ResourceDefinition`. See DESIGN.md.
 */
import { createHash } from 'node:crypto';
import type { ResourceKind } from '@quorate/core/api/resources';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError, isAppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import type { Metadata } from '@quorate/core/resources/metadata';
import { getLocalName, isFullNameIn, parseFullName } from '@quorate/core/resources/names';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';
import { confirmedRead } from '../store/confirmed-read';
import { keysForResource } from '../store/keys';
import { createCodec, tryDecode } from '../store/records';
import { RETRY, retryOnConflict } from '../store/retry-on-conflict';
import { commit, type Txn } from '../store/txn';
import { createIndexedCopy } from './indexed-copy';
import { createStatusStore } from './resource-status';
import { createSharedWatch, type SharedWatch, type SharedWatchDeps } from './shared-watch';

/** The `metadata` field of a resource's record. A writer may omit it, and the store adds the defaults. */
export const StoredMetadataSchema = z
  .object({
    labels: z.record(z.string(), z.string()),
    description: z.string(),
    generation: z.number().int().positive(),
    /** The digest of the spec that `generation` belongs to. */
    specDigest: z.string(),
    /** The manifest set that created the resource and may prune it. A copy of the resource must not inherit this. */
    createdBySet: z.string(),
    /** Identifies a retry of the request that last changed the resource. It is derived from the idempotency key. */
    requestId: z.string(),
  })
  .partial()
  .optional();
export type ResourceRecord = { readonly metadata?: z.infer<typeof StoredMetadataSchema> };

const IdentitySchema = z.object({
  id: z.string(),
  /** The full name, which is also the end of the record's key. */
  name: z.string(),
  /** Absent for a resource of the cluster. */
  project: z.string().optional(),
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
});
export type Identity = z.infer<typeof IdentitySchema>;

/** The base of the record schema of a resource of the cluster. */
export const ClusterRecordSchema = IdentitySchema.omit({ project: true }).extend({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
});
/** The base of the record schema of a resource in a project. */
export const ProjectRecordSchema = ClusterRecordSchema.extend({ project: z.string() });

export type ResourceDefinition<R extends ResourceRecord, Report, Index extends string> = {
  readonly kind: ResourceKind;
  /** The schema of the stored record. It must have the field `metadata: StoredMetadataSchema`. */
  readonly schema: z.ZodType<R>;
  /** The schema of what is observed about the resource. */
  readonly reportSchema: z.ZodType<Report>;
  /** Returns the record itself if its schema extends one of the base schemas. */
  readonly getIdentity: (record: R) => Identity;
  /** Returns the desired state as a JSON value. The generation increases whenever that value changes. */
  readonly getSpec: (record: R) => unknown;
  /** Each index returns the keys under which a record is found. */
  readonly indexes: Readonly<Record<Index, (record: R) => readonly string[]>>;
};

/** A resource's record with its etcd revisions. `metadata` is complete even if the record has none. */
export type Resource<R> = {
  /** The full name. */
  readonly name: string;
  readonly value: R;
  readonly metadata: Metadata;
  readonly modRevision: bigint;
  readonly createRevision: bigint;
};
/** A change of a resource or of its status. For a status change, `before` and `after` are the same object. */
export type ResourceChange<R> = {
  readonly name: string;
  readonly before: Resource<R> | undefined;
  readonly after: Resource<R> | undefined;
};

/**
 * One write of a resource, with further comparisons and operations of the same transaction. Null in `record` deletes
 * the resource. A record with another name renames the resource, provided that the name is free.
 */
export type ResourceWrite<R> = Partial<Txn> & {
  readonly record: R | null;
  /**
   * Commits the write in place of the store, for example together with a new job, and returns false after a conflict.
   * `toTxn` accepts the fields of the record that are known only then, such as the job's ID.
   */
  readonly commit?: (toTxn: (fields?: Partial<R>) => Txn) => Promise<boolean>;
};
/** Returns a write, or null to leave the resource as it is. The function runs again after each conflict. */
export type PlanWrite<R> = (
  current: Resource<R> | null,
  state: { readonly isUnreadable: boolean },
) => ResourceWrite<R> | null | Promise<ResourceWrite<R> | null>;

/** The result of reading one key. `current` is null if the record is missing or unreadable. */
type ReadRecord<R> = { readonly name: string; readonly kv: KeyValue | null; readonly current: Resource<R> | null };
type ResourcesEtcd = Pick<EtcdClient, 'txn' | 'status' | 'range' | 'get' | 'watch'>;
type StoreDeps = { readonly etcd: ResourcesEtcd; readonly clock: Pick<Clock, 'now'>; readonly watch: SharedWatch };

/**
 * Returns the stored metadata that matches a record's current spec. The generation follows from a digest, so no writer
 * has to increase it.
 */
const getCurrentMetadata = ({ metadata = {} }: ResourceRecord, spec: unknown) => {
  const specDigest = createHash('sha256').update(canonicalJson(spec)).digest('hex').slice(0, 16);
  const { labels = {}, description = '', generation: stored = 1 } = metadata;
  const generation = (metadata.specDigest ?? specDigest) === specDigest ? stored : stored + 1;
  return { ...metadata, labels, description, generation, specDigest };
};

/** Converts a record to a resource. A record that is not stored has the revisions 0. */
export const toResource = <R extends ResourceRecord>(
  { kind, getIdentity, getSpec }: Pick<ResourceDefinition<R, unknown, never>, 'kind' | 'getIdentity' | 'getSpec'>,
  record: R,
  { modRevision, createRevision }: Pick<KeyValue, 'modRevision' | 'createRevision'>,
): Resource<R> => {
  const stored = getCurrentMetadata(record, getSpec(record));
  const { id, name, project, createdAt, createdBy } = getIdentity(record);
  const metadata = {
    id,
    name: kind.scope === 'project' ? getLocalName(name, kind.plural) : name,
    ...(project !== undefined && { project }),
    fullName: name,
    labels: stored.labels,
    description: stored.description,
    generation: stored.generation,
    resourceVersion: String(modRevision),
    createdAt,
    createdBy,
  };
  // The record carries its digest, so that the next write notices a change of the spec.
  return { name, value: { ...record, metadata: stored }, metadata, modRevision, createRevision };
};

/** Requests are authorized by the project in a full name, and lists are filtered by the field, so both must agree. */
const requireValidName = ({ scope, noun, plural }: ResourceKind, { name, project }: Identity): string => {
  if (scope === 'cluster' || (project !== undefined && isFullNameIn(name, project, plural))) return name;
  throw new AppError('INTERNAL', { message: `${noun} ${name} cannot be stored in project ${project}` });
};

const joinTxns = (parts: readonly Partial<Txn>[]): Txn => ({
  compares: parts.flatMap((part) => part.compares ?? []),
  then: parts.flatMap((part) => part.then ?? []),
});

/** Creates the operations that read and write single records in etcd, without the cache. */
const createRecordAccess = <R extends ResourceRecord, Report, Index extends string>(
  definition: ResourceDefinition<R, Report, Index>,
  etcd: ResourcesEtcd,
  statuses: Pick<ReturnType<typeof createStatusStore<Resource<R>, Report>>, 'remove' | 'planCopy'>,
) => {
  const { getKey } = keysForResource(definition.kind.plural);
  const codec = createCodec(definition.schema);
  const readKey = (name: string, signal: AbortSignal) => confirmedRead(etcd, () => etcd.get(getKey(name), { signal }));
  const unchanged = (name: string, equals: bigint): Compare => ({ kind: 'mod-revision', key: getKey(name), equals });
  const put = (record: R): Op => ({
    kind: 'put',
    key: getKey(requireValidName(definition.kind, definition.getIdentity(record))),
    value: codec.encode({ ...record, metadata: getCurrentMetadata(record, definition.getSpec(record)) }),
  });
  const remove = (name: string): readonly Op[] => [{ kind: 'delete', key: getKey(name) }, statuses.remove(name)];
  const toTxn = (name: string, record: R | null): Txn => {
    if (record === null) return { compares: [], then: remove(name) };
    const newName = definition.getIdentity(record).name;
    if (newName === name) return { compares: [], then: [put(record)] };
    return { compares: [unchanged(newName, 0n)], then: [put(record), ...remove(name)] };
  };
  const prepareWrite = async ({ name, kv, current }: ReadRecord<R>, write: ResourceWrite<R>, signal: AbortSignal) => {
    const { record } = write;
    const { name: newName, project } = record === null ? { name, project: undefined } : definition.getIdentity(record);
    if (newName !== name && (await readKey(newName, signal)) !== null)
      throw new AppError('CONFLICT', {
        message: `${definition.kind.noun} ${newName} already exists`,
        hint: 'Choose a different name.',
        data: { reason: NAME_TAKEN },
      });
    // A status does not follow its resource to another project, because its messages can name other resources.
    const copiesStatus = newName !== name && current !== null && current.metadata.project === project;
    const status = copiesStatus ? await statuses.planCopy(current, newName, signal) : {};
    const guard = { compares: [unchanged(name, kv?.modRevision ?? 0n)] };
    const buildTxn = (fields?: Partial<R>): Txn =>
      joinTxns([guard, toTxn(name, record && { ...record, ...fields }), status, write]);
    return { newName, buildTxn };
  };
  /** A plan can fail because of a concurrent write of the same record, such as another attempt of the same request. */
  const planUnlessOutdated = async ({ name, kv, current }: ReadRecord<R>, plan: PlanWrite<R>, signal: AbortSignal) => {
    try {
      return await plan(current, { isUnreadable: kv !== null && current === null });
    } catch (error) {
      if (!isAppError(error, 'QUOTA_EXCEEDED') && !isAppError(error, 'IN_USE')) throw error;
      if ((await readKey(name, signal))?.modRevision === kv?.modRevision) throw error;
      return 'outdated';
    }
  };
  const decode = (kv: KeyValue, acceptsUnreadable = false): Resource<R> | null => {
    const record = acceptsUnreadable ? tryDecode(codec, kv) : codec.decode(kv).value;
    return record && toResource(definition, record, kv);
  };
  const get = async (name: string, signal: AbortSignal): Promise<Resource<R> | null> => {
    const kv = await readKey(name, signal);
    return kv && decode(kv);
  };
  return {
    /** Reads one resource from etcd. Throws `RECORD_UNREADABLE`. */
    get,
    /**
     * Reads a resource, plans a write, and commits the write if the resource is unchanged. After a conflict, all three
     * steps are repeated. The model is `UpdateWithConflicts` of COSI (`pkg/state/wrap.go`).
     *
     * @param options.acceptsUnreadable - Passes an unreadable record to `plan` as null, so that it can be deleted.
     * @returns The resource as it was written or left, or null if it does not exist. After a write with its own
     *   `commit`, the resource is read again.
     * @throws The errors of `plan` and `commit`, or AppError `RECORD_UNREADABLE`, or `CONFLICT` for a taken name.
     */
    modify: (
      name: string,
      plan: PlanWrite<R>,
      { signal, acceptsUnreadable }: { readonly signal: AbortSignal; readonly acceptsUnreadable?: boolean },
    ): Promise<Resource<R> | null> =>
      retryOnConflict({ signal }, async () => {
        const kv = await readKey(name, signal);
        const current = kv && decode(kv, acceptsUnreadable);
        const write = await planUnlessOutdated({ name, kv, current }, plan, signal);
        if (write === 'outdated') return RETRY;
        if (write === null) return current;
        const { newName, buildTxn } = await prepareWrite({ name, kv, current }, write, signal);
        if (write.commit !== undefined) {
          if (await write.commit(buildTxn)) return get(newName, signal);
          return RETRY;
        }
        const result = await commit({ etcd }, buildTxn(), { signal });
        if (!result.ok) return RETRY;
        const createRevision = newName === name && kv !== null ? kv.createRevision : result.revision;
        return write.record && toResource(definition, write.record, { modRevision: result.revision, createRevision });
      }),
    /** Compares a record's revision. A revision of 0 means that the record must not exist. */
    unchanged,
    /**
     * Builds the operation that writes a record. The generation increases if the spec has changed.
     *
     * @throws AppError `INTERNAL` if the record's full name does not match its project.
     */
    put,
    /** Builds the two operations that delete a record and its status. */
    remove,
    /** Builds the operation that deletes only a status, for a name that passes to another resource. */
    removeStatus: statuses.remove,
  };
};

const createResourceStore = <R extends ResourceRecord, Report, Index extends string>(
  definition: ResourceDefinition<R, Report, Index>,
  { etcd, clock, watch }: StoreDeps,
) => {
  const { plural } = definition.kind;
  const { prefix } = keysForResource(plural);
  const codec = createCodec(definition.schema);
  const listeners = new Set<(change: ResourceChange<R>) => void>();
  const notify = (change: ResourceChange<R>): void => {
    for (const listener of listeners) listener(change);
  };
  const indexes = Object.entries<(record: R) => readonly string[]>(definition.indexes).map(
    ([name, getKeys]) => [name, ({ value }: Resource<R>) => getKeys(value)] as const,
  );
  const records = createIndexedCopy<Resource<R>, Index>({
    prefix,
    decode: (kv) => {
      const record = tryDecode(codec, kv);
      return record && toResource(definition, record, kv);
    },
    indexes: Object.fromEntries(indexes) as Record<Index, (typeof indexes)[number][1]>,
    onChange: notify,
  });
  const statuses = createStatusStore(
    { ...definition, plural },
    {
      etcd,
      clock,
      getResource: records.get,
      sync: (signal) => sync(signal),
      onChange: (name) => notify({ name, before: records.get(name), after: records.get(name) }),
    },
  );
  const sync = (signal: AbortSignal): Promise<void> => watch.sync([records.source, statuses.source], signal);
  const cache = {
    get: records.get,
    all: records.all,
    find: records.find,
    unreadable: records.unreadable,
    /** For a kind in projects. Only the key of an unreadable record shows its project. */
    unreadableWithProjects: () =>
      records.unreadable().map((name) => ({ name, project: parseFullName(name, plural).project })),
    status: statuses.get,
    revision: (): bigint => watch.revisionOf(records.source),
  };

  return {
    /**
     * The watch cache. It is empty before the first `read`, and it can lag behind etcd. It also changes during every
     * `await`, except for the array that `all` has returned.
     */
    cache,
    /**
     * Returns the cache once it includes every write that was acknowledged before the call. This costs one small read.
     *
     * @throws The errors of `confirmedRead`, or AppError `TIMEOUT`.
     */
    read: (signal: AbortSignal) => sync(signal).then(() => cache),
    /** Calls `listener` after each change of the cache, until the returned function is called. It must not throw. */
    subscribe: (listener: (change: ResourceChange<R>) => void): (() => void) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    updateStatuses: statuses.update,
    ...createRecordAccess(definition, etcd, statuses),
  };
};
export type ResourceStore<R extends ResourceRecord, Report, Index extends string> = ReturnType<
  typeof createResourceStore<R, Report, Index>
>;

/** Creates the resource stores of one replica. They share one watch, and each kind has one cache. */
export const createResources = (
  deps: SharedWatchDeps & { readonly etcd: ResourcesEtcd; readonly clock?: StoreDeps['clock'] },
) => {
  const { etcd, clock = { now: Date.now } } = deps;
  const watch = createSharedWatch(deps);
  const stores = new Map<string, unknown>();
  return {
    etcd,
    /** Keeps copies of other records current with the same watch. See `SharedWatch`. */
    sync: watch.sync,
    onReload: watch.onReload,
    onNextWrite: watch.onNextWrite,
    /** Returns the store for a kind of resource. */
    of: <R extends ResourceRecord, Report, Index extends string>(definition: ResourceDefinition<R, Report, Index>) => {
      const { plural } = definition.kind;
      if (!stores.has(plural)) stores.set(plural, createResourceStore(definition, { etcd, clock, watch }));
      return stores.get(plural) as ResourceStore<R, Report, Index>;
    },
  };
};
export type Resources = ReturnType<typeof createResources>;
