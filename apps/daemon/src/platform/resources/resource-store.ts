/**
 * The generic store for resources: records with metadata and a spec, a separate status, and a watch cache with indexes.
 * A kind of resource supplies a `ResourceDefinition`. See DESIGN.md.
 */
import { createHash } from 'node:crypto';
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import type { Metadata } from '@quorate/core/resources/metadata';
import { getProjectOf } from '@quorate/core/resources/names';
import type { Compare, EtcdClient, KeyValue, Op } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { z } from 'zod';
import { confirmedRead } from '../store/confirmed-read';
import { keysForResource, type ResourceKind } from '../store/keys';
import { createCodec, tryDecode } from '../store/records';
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
  })
  .partial()
  .optional();
export type ResourceRecord = { readonly metadata?: z.infer<typeof StoredMetadataSchema> };

export type ResourceDefinition<R extends ResourceRecord, Report, Index extends string> = {
  readonly kind: ResourceKind;
  /** The schema of the stored record. It must have the field `metadata: StoredMetadataSchema`. */
  readonly schema: z.ZodType<R>;
  /** The schema of what is observed about the resource. */
  readonly reportSchema: z.ZodType<Report>;
  readonly getName: (record: R) => string;
  /** Returns the desired state as a JSON value. The generation increases whenever that value changes. */
  readonly getSpec: (record: R) => unknown;
  /** Each index returns the keys under which a record is found. */
  readonly indexes: Readonly<Record<Index, (record: R) => readonly string[]>>;
};

/** A resource's record with its etcd revisions. `metadata` is complete even if the record has none. */
export type Resource<R> = {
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

const createResourceStore = <R extends ResourceRecord, Report, Index extends string>(
  definition: ResourceDefinition<R, Report, Index>,
  { etcd, clock, watch }: StoreDeps,
) => {
  const { prefix, getKey } = keysForResource(definition.kind);
  const codec = createCodec(definition.schema);
  const listeners = new Set<(change: ResourceChange<R>) => void>();
  const notify = (change: ResourceChange<R>): void => {
    for (const listener of listeners) listener(change);
  };
  const toResource = (record: R, { modRevision, createRevision }: KeyValue, name: string): Resource<R> => {
    const stored = getCurrentMetadata(record, definition.getSpec(record));
    const { labels, description, generation } = stored;
    const project = getProjectOf(name, definition.kind);
    const metadata = { name, project, labels, description, generation, resourceVersion: String(modRevision) };
    // The record carries its digest, so that the next write notices a change of the spec.
    return { name, value: { ...record, metadata: stored }, metadata, modRevision, createRevision };
  };
  const indexes = Object.entries<(record: R) => readonly string[]>(definition.indexes).map(
    ([name, getKeys]) => [name, ({ value }: Resource<R>) => getKeys(value)] as const,
  );
  const records = createIndexedCopy<Resource<R>, Index>({
    prefix,
    decode: (kv, name) => {
      const record = tryDecode(codec, kv);
      return record && toResource(record, kv, name);
    },
    indexes: Object.fromEntries(indexes) as Record<Index, (typeof indexes)[number][1]>,
    onChange: notify,
  });
  const statuses = createStatusStore(definition, {
    etcd,
    clock,
    getResource: records.get,
    sync: (signal) => sync(signal),
    onChange: (name) => notify({ name, before: records.get(name), after: records.get(name) }),
  });
  const sync = (signal: AbortSignal): Promise<void> => watch.sync([records.source, statuses.source], signal);
  const cache = {
    get: records.get,
    all: records.all,
    find: records.find,
    unreadable: records.unreadable,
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
    /** Reads one resource from etcd. Throws `RECORD_UNREADABLE`. */
    get: async (name: string, signal: AbortSignal): Promise<Resource<R> | null> => {
      const kv = await confirmedRead(etcd, () => etcd.get(getKey(name), { signal }));
      return kv && toResource(codec.decode(kv).value, kv, name);
    },
    /** Calls `listener` after each change of the cache, until the returned function is called. It must not throw. */
    subscribe: (listener: (change: ResourceChange<R>) => void): (() => void) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    updateStatuses: statuses.update,
    /** Compares a record's revision. A revision of 0 means that the record must not exist. */
    unchanged: (name: string, equals: bigint): Compare => ({ kind: 'mod-revision', key: getKey(name), equals }),
    /** Builds the operation that writes a record. The generation increases if the spec has changed. */
    put: (record: R): Op => ({
      kind: 'put',
      key: getKey(definition.getName(record)),
      value: codec.encode({ ...record, metadata: getCurrentMetadata(record, definition.getSpec(record)) }),
    }),
    /** Builds the two operations that delete a record and its status. */
    remove: (name: string): readonly Op[] => [{ kind: 'delete', key: getKey(name) }, statuses.remove(name)],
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
  const stores = new Map<ResourceKind, unknown>();
  return {
    etcd,
    /** Keeps copies of other records current with the same watch. See `SharedWatch`. */
    sync: watch.sync,
    /** Returns the store for a kind of resource. */
    of: <R extends ResourceRecord, Report, Index extends string>(definition: ResourceDefinition<R, Report, Index>) => {
      if (!stores.has(definition.kind))
        stores.set(definition.kind, createResourceStore(definition, { etcd, clock, watch }));
      return stores.get(definition.kind) as ResourceStore<R, Report, Index>;
    },
  };
};
export type Resources = ReturnType<typeof createResources>;
