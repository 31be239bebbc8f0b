/** Reads the network filters that stay in force while a review is pending. The networks module applies them. */
import type { KeyValue } from '@quorate/etcd/api';
import { memoizeByObject } from '@quorate/kit/memoize';
import { z } from 'zod';
import { createIndexedCopy } from '../../../platform/resources/indexed-copy';
import type { Resources } from '../../../platform/resources/resource-store';
import { keys, keysForKind, keysForResource } from '../../../platform/store/keys';
import { tryDecode } from '../../../platform/store/records';
import { pathToKey } from '../../../platform/store/walk-records';
import { parseRecord } from './data-sets';
import { reviewCodec } from './store';

export type HeldFilters = {
  /** The ID of the pending review. */
  readonly id: string;
  /** False if the state before the restore is not fully known. Only the nodes then know their last filters. */
  readonly isComplete: boolean;
  /** True for the moments until the data has been compared. `isComplete` is then false. */
  readonly isProvisional: boolean;
  readonly createdAt: string;
  /** The names of the keys below `keys.reviewReleased`. */
  readonly released: ReadonlySet<string>;
  /**
   * The security groups, networks, load balancers and VMs that differed before the restore, by their own etcd keys.
   * Null means that the record did not exist. The filters in force are the live records, overlaid with these.
   * A project's record is included if its ID differed, and only identifies the owner of the filters.
   */
  readonly records: ReadonlyMap<string, KeyValue | null>;
};

/** The stored value for a record that did not exist. */
export const ABSENT_RECORD = Buffer.from('null');

/** The kinds whose spec is a filter, with the names that release markers and the network state use for them. */
export const FILTER_KINDS: Readonly<Record<string, string>> = {
  'security-groups': 'group',
  networks: 'network',
  'load-balancers': 'balancer',
};
const VmIdSchema = z.object({ spec: z.object({ id: z.string() }) });

/** Returns the name of the marker that releases a held record, or null if no marker can. */
const getSubject = (key: string, held: KeyValue): string | null => {
  for (const [plural, kind] of Object.entries(FILTER_KINDS)) {
    const { prefix } = keysForResource(plural);
    if (key.startsWith(prefix)) return `${kind}/${key.slice(prefix.length)}`;
  }
  const vm = parseRecord(VmIdSchema, held);
  return vm && `vm/${vm.spec.id}`;
};

/**
 * Converts the stored filters of a review to `HeldFilters.records`. Keys outside that review are ignored. So is a
 * record with a release marker, because the review can store the record after a user has changed the resource.
 */
export const toHeldRecords = (id: string, kvs: Iterable<KeyValue>): HeldFilters['records'] => {
  const prefix = keys.reviewFilters(id);
  const records = new Map<string, KeyValue | null>();
  const stored = [...kvs].filter(({ key }) => key.startsWith(prefix));
  const markerPrefix = keys.reviewReleased(id);
  const markers = new Set(stored.map(({ key }) => key).filter((key) => key.startsWith(markerPrefix)));
  for (const kv of stored) {
    if (markers.has(kv.key)) continue;
    const key = pathToKey(kv.key.slice(prefix.length));
    const subject = markers.size === 0 ? null : getSubject(key, kv);
    if (subject !== null && markers.has(`${markerPrefix}${subject}`)) continue;
    records.set(key, ABSENT_RECORD.equals(kv.value) ? null : { ...kv, key });
  }
  return records;
};

/**
 * Returns a replica's cache of the held filters, which are null if no review is pending. The cache shares the watch of
 * the resources, so a transaction that changes both is seen as a whole.
 */
export const getHeldFiltersCache = memoizeByObject((resources: Pick<Resources, 'sync'>) => {
  const listeners: (() => void)[] = [];
  let latest: HeldFilters | null | undefined;
  const onChange = (): void => {
    latest = undefined;
    for (const listener of listeners) listener();
  };
  const createCopy = (prefix: string) =>
    createIndexedCopy({ prefix, decode: (kv, name) => ({ ...kv, name }), indexes: {}, onChange });
  const state = createCopy(keys.reviewState);
  const filters = createCopy(keysForKind('restore-review/filters').prefix);
  const build = (): HeldFilters | null => {
    const [kv] = state.all();
    const review = kv && tryDecode(reviewCodec, kv);
    if (review?.state !== 'pending') return null;
    const { id, createdAt, newerState, isProvisional = false } = review;
    const prefix = keys.reviewReleased(id);
    const released = new Set(
      filters.all().flatMap(({ key }) => (key.startsWith(prefix) ? key.slice(prefix.length) : [])),
    );
    const records = toHeldRecords(id, filters.all());
    return { id, createdAt, isComplete: newerState === 'known', isProvisional, released, records };
  };
  const get = (): HeldFilters | null => {
    if (latest === undefined) latest = build();
    return latest;
  };
  return {
    /** Returns the same object until the review or its filters change. Call `read` first. */
    get,
    /** The read is linearizable. The state is loaded first, because a review writes its filters before its state. */
    read: (signal: AbortSignal) => resources.sync([state.source, filters.source], signal).then(get),
    subscribe: (listener: () => void): void => void listeners.push(listener),
  };
});
