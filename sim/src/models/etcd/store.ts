/**
 * etcd's data model: revisions, ranges, transactions, leases and the history that watches read. It has no clock and no
 * I/O. Keys are Latin-1 strings of their bytes, so they sort as in etcd.
 */

/** A failed call, with etcd's own text and its gRPC status code. */
export class EtcdError extends Error {
  readonly status: number;

  constructor(text: string, status: number) {
    super(`etcdserver: ${text}`);
    this.status = status;
  }
}

export const STATUS = { invalid: 3, notFound: 5, precondition: 9, outOfRange: 11, unavailable: 14 } as const;

/** One version of a key. A `createRevision` of 0 marks a deletion. */
export type Version = {
  readonly key: string;
  readonly value: Uint8Array;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly lease: bigint;
};

/** One key if `end` is empty, all keys from `key` on if `end` is a zero byte, and otherwise the keys before `end`. */
export type KeyRange = { readonly key: string; readonly end: string };

export type RangeRequest = KeyRange & {
  readonly limit: number;
  readonly revision: number;
  readonly isDescending: boolean;
  readonly isSerializable: boolean;
  readonly isKeysOnly: boolean;
  readonly minModRevision: number;
};
export type RangeResult = { readonly versions: readonly Version[]; readonly more: boolean; readonly count: number };

export type Compare = KeyRange & {
  readonly field: 'createRevision' | 'modRevision';
  readonly isLess: boolean;
  readonly revision: number;
};
export type Operation =
  | { readonly kind: 'range'; readonly range: RangeRequest }
  | { readonly kind: 'delete'; readonly range: KeyRange }
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array; readonly lease: bigint };
export type Txn = {
  readonly compares: readonly Compare[];
  readonly success: readonly Operation[];
  readonly failure: readonly Operation[];
};
/** `results` has one entry for each operation that ran. It is null for a write. */
export type TxnResult = {
  readonly succeeded: boolean;
  readonly revision: number;
  readonly results: readonly (RangeResult | null)[];
};

export type StoreData = {
  readonly revision: number;
  readonly compactRevision: number;
  /** The versions that were not compacted, oldest first. */
  readonly history: readonly Version[];
  /** The TTL of each lease in seconds. */
  readonly leases: ReadonlyMap<bigint, number>;
};

export const EMPTY_STORE: StoreData = { revision: 1, compactRevision: 0, history: [], leases: new Map() };
const NO_VALUE = new Uint8Array();

export const isInRange = ({ key, end }: KeyRange, candidate: string): boolean =>
  end === '' ? candidate === key : candidate >= key && (end === '\0' || candidate < end);

/** Returns the index of the first item for which `isBefore` is false. */
const bisect = <T>(items: readonly T[], isBefore: (item: T) => boolean): number => {
  let low = 0;
  for (let high = items.length; low < high;) {
    const middle = (low + high) >> 1;
    if (isBefore(items[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
};

export class Store {
  revision: number;
  compactRevision: number;
  history: Version[] = [];
  readonly leases: Map<bigint, number>;
  /** The approximate size of the history. */
  sizeBytes = 0;
  readonly #versions = new Map<string, Version[]>();
  #sortedKeys: string[] = [];

  constructor({ revision, compactRevision, history, leases }: StoreData) {
    this.revision = revision;
    this.compactRevision = compactRevision;
    this.leases = new Map(leases);
    for (const version of history) this.#append(version);
  }

  export(): StoreData {
    const { revision, compactRevision } = this;
    return { revision, compactRevision, history: [...this.history], leases: new Map(this.leases) };
  }

  range(request: RangeRequest): RangeResult {
    this.requireRevision(request.revision);
    const all = this.#select(request, request.revision || undefined);
    const matching = all.filter(({ modRevision }) => modRevision >= request.minModRevision);
    if (request.isDescending) matching.reverse();
    const page = matching.slice(0, request.limit || undefined);
    const versions = request.isKeysOnly ? page.map((version) => ({ ...version, value: NO_VALUE })) : page;
    return { versions, more: page.length < matching.length, count: all.length };
  }

  txn({ compares, success, failure }: Txn): TxnResult {
    const succeeded = compares.every((compare) => this.#holds(compare));
    const operations = succeeded ? success : failure;
    for (const operation of operations)
      if (operation.kind === 'put' && operation.lease !== 0n) this.#requireLease(operation.lease);
    const results = this.#inRevision(() => operations.map((operation) => this.#run(operation)));
    return { succeeded, revision: this.revision, results };
  }

  grantLease(id: bigint, ttlSeconds: number): void {
    if (this.leases.has(id)) throw new EtcdError('lease already exists', STATUS.precondition);
    this.leases.set(id, ttlSeconds);
  }

  revokeLease(id: bigint): void {
    this.#requireLease(id);
    this.leases.delete(id);
    this.#inRevision(() => this.#delete(this.#select({ key: '', end: '\0' }).filter(({ lease }) => lease === id)));
  }

  compact(revision: number): void {
    this.requireRevision(revision);
    if (revision <= this.compactRevision)
      throw new EtcdError('mvcc: required revision has been compacted', STATUS.outOfRange);
    const kept = this.history.filter(
      (version) => version.modRevision >= revision || this.#read(version.key, revision) === version,
    );
    Object.assign(this, { compactRevision: revision, history: [], sizeBytes: 0 });
    this.#versions.clear();
    this.#sortedKeys = [];
    for (const version of kept) this.#append(version);
  }

  /** Returns the changes from a revision on. */
  listChanges(fromRevision: number): readonly Version[] {
    return this.history.slice(bisect(this.history, ({ modRevision }) => modRevision < fromRevision));
  }

  /** Throws unless the revision can be read. 0 is the current revision. */
  requireRevision(revision: number): void {
    if (revision > this.revision)
      throw new EtcdError('mvcc: required revision is a future revision', STATUS.outOfRange);
    if (revision > 0 && revision < this.compactRevision)
      throw new EtcdError('mvcc: required revision has been compacted', STATUS.outOfRange);
  }

  #requireLease(id: bigint): void {
    if (!this.leases.has(id)) throw new EtcdError('requested lease not found', STATUS.notFound);
  }

  /** Runs writes as one revision. The revision advances only if a key has changed. */
  #inRevision<T>(write: () => T): T {
    const { length } = this.history;
    const result = write();
    if (this.history.length > length) this.revision += 1;
    return result;
  }

  #holds({ field, isLess, revision, ...range }: Compare): boolean {
    const actual = this.#select(range).map((version) => version[field]);
    return (actual.length === 0 ? [0] : actual).every((value) => (isLess ? value < revision : value === revision));
  }

  #run(operation: Operation): RangeResult | null {
    if (operation.kind === 'range') return this.range(operation.range);
    if (operation.kind === 'delete') this.#delete(this.#select(operation.range));
    else {
      const { key, value, lease } = operation;
      const modRevision = this.revision + 1;
      this.#append({ key, value, lease, modRevision, createRevision: this.#read(key)?.createRevision ?? modRevision });
    }
    return null;
  }

  #delete(versions: readonly Version[]): void {
    for (const { key } of versions)
      this.#append({ key, value: NO_VALUE, createRevision: 0, modRevision: this.revision + 1, lease: 0n });
  }

  #read(key: string, revision = Number.POSITIVE_INFINITY): Version | undefined {
    const version = this.#versions.get(key)?.findLast(({ modRevision }) => modRevision <= revision);
    return version?.createRevision ? version : undefined;
  }

  #select(range: KeyRange, revision?: number): Version[] {
    const found: Version[] = [];
    for (let index = bisect(this.#sortedKeys, (key) => key < range.key); ; index += 1) {
      const key = this.#sortedKeys[index];
      if (key === undefined || !isInRange(range, key)) return found;
      const version = this.#read(key, revision);
      if (version !== undefined) found.push(version);
    }
  }

  #append(version: Version): void {
    const { key, value } = version;
    const versions = this.#versions.get(key) ?? [];
    if (versions.length === 0)
      this.#sortedKeys.splice(
        bisect(this.#sortedKeys, (other) => other < key),
        0,
        key,
      );
    versions.push(version);
    this.#versions.set(key, versions);
    this.history.push(version);
    this.sizeBytes += key.length + value.length + 64;
  }
}
