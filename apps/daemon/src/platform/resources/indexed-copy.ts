/** The in-memory copy of the records under one prefix, decoded once, sorted by name and indexed. */
import { setImmediate } from 'node:timers/promises';
import type { KeyValue } from '@quorate/etcd/api';
import type { PrefixCopy } from './shared-watch';

type Entry = { readonly name: string; readonly modRevision: bigint };
/** A change of one record. `before` is undefined for a new record, and `after` for a deleted one. */
export type Change<T> = { readonly name: string; readonly before: T | undefined; readonly after: T | undefined };

type CopyOptions<T, Index extends string> = {
  readonly prefix: string;
  /** Returns null for an unreadable record. It must not throw. */
  readonly decode: (kv: KeyValue, name: string) => T | null;
  /** Each index returns the keys under which a record is found. */
  readonly indexes: Readonly<Record<Index, (entry: T) => readonly string[]>>;
  /** Called after each change has been applied. It must not throw. */
  readonly onChange: (change: Change<T>) => void;
};

/** Decoding 10,000 VMs takes seconds, so a full load lets other work, such as lease renewals, run in between. */
const RECORDS_PER_TURN = 50;

/** Creates an empty copy, which the shared watch fills. Callers must not modify the entries. */
export const createIndexedCopy = <T extends Entry, Index extends string>(options: CopyOptions<T, Index>) => {
  const { prefix, decode, onChange } = options;
  const byName = new Map<string, T>();
  const unreadable = new Set<string>();
  const indexes = new Map(Object.keys(options.indexes).map((name) => [name as Index, new Map<string, Set<T>>()]));
  const sorted: T[] = [];
  let snapshot: readonly T[] | null = null;

  const reindex = ({ before, after }: Change<T>): void => {
    for (const [indexName, index] of indexes) {
      const keysOf = (entry: T | undefined) => (entry === undefined ? [] : options.indexes[indexName](entry));
      for (const key of keysOf(before)) {
        index.get(key)?.delete(before as T);
        if (index.get(key)?.size === 0) index.delete(key);
      }
      for (const key of keysOf(after)) index.set(key, (index.get(key) ?? new Set<T>()).add(after as T));
    }
  };
  /** `entry` is null for an unreadable record, and undefined for a deleted one. */
  const update = (name: string, entry: T | null | undefined): Change<T> => {
    const change = { name, before: byName.get(name), after: entry ?? undefined };
    if (entry === null) unreadable.add(name);
    else unreadable.delete(name);
    if (change.after === undefined) byName.delete(name);
    else byName.set(name, change.after);
    const added = change.after === undefined ? [] : [change.after];
    sorted.splice(findPosition(sorted, name), change.before === undefined ? 0 : 1, ...added);
    snapshot = null;
    reindex(change);
    return change;
  };
  const nameOf = ({ key }: KeyValue): string => key.slice(prefix.length);

  const source: PrefixCopy = {
    prefix,
    apply: ({ kind, kv }) => onChange(update(nameOf(kv), kind === 'put' ? decode(kv, nameOf(kv)) : undefined)),
    prepareReset: async (kvs) => {
      const present = new Set(kvs.map(nameOf));
      const deleted = [...byName.keys(), ...unreadable].filter((name) => !present.has(name));
      const written = kvs.filter((kv) => byName.get(nameOf(kv))?.modRevision !== kv.modRevision);
      const entries = new Map<string, T | null | undefined>(deleted.map((name) => [name, undefined]));
      for (const kv of written) {
        entries.set(nameOf(kv), decode(kv, nameOf(kv)));
        if (entries.size % RECORDS_PER_TURN === 0) await setImmediate();
      }
      return () => {
        const changes = [...entries].map(([name, entry]) => update(name, entry));
        for (const change of changes) onChange(change);
      };
    },
  };
  return {
    source,
    get: (name: string): T | undefined => byName.get(name),
    /** Returns all readable records, sorted by name. The same array is returned until a record changes. */
    all: (): readonly T[] => {
      snapshot ??= [...sorted];
      return snapshot;
    },
    /** Returns the records that an index has under a key, in no particular order. */
    find: (index: Index, key: string): readonly T[] => [...(indexes.get(index)?.get(key) ?? [])],
    /** Returns the names of the unreadable records. */
    unreadable: (): readonly string[] => [...unreadable].sort(),
  };
};

/** Returns the index of the first entry whose name is not less than `name`, by binary search. */
const findPosition = (sorted: readonly { readonly name: string }[], name: string): number => {
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle]?.name ?? '') < name) low = middle + 1;
    else high = middle;
  }
  return low;
};
