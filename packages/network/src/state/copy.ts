/**
 * The receiving side of a network's state, in the agent and in the network service. The cost of an update depends only
 * on its size, although several replicas send the same changes in different batches.
 */
import { isDeepStrictEqual } from 'node:util';
import {
  getEntryKey,
  type StateEntry,
  type StateUpdate,
  type StateVersion,
} from '@quorate/core/networks/network-state';
import { createSnapshot, findDifferingBuckets, listEntries } from './snapshot';

/** The state that one sender has sent, as its differences from the copy. An undefined entry is absent in that state. */
type SenderView = { digest: string; readonly differences: Map<string, StateEntry | undefined> };
export type StateCopy = ReturnType<typeof createStateCopy>;

/** Creates a copy with the stored state, or an empty copy without a version. */
export const createStateCopy = (stored?: { version: StateVersion; entries: Map<string, StateEntry> }) => {
  const entries = stored?.entries ?? new Map<string, StateEntry>();
  const views = new Map<string, SenderView>();
  const trackers: Set<string>[] = [];
  let version = stored?.version ?? null;

  const note = ({ differences }: SenderView, key: string, entry: StateEntry | undefined): void => {
    if (isDeepStrictEqual(entry, entries.get(key))) differences.delete(key);
    else differences.set(key, entry);
  };
  const write = (key: string, entry: StateEntry | undefined): void => {
    const before = entries.get(key);
    if (entry === undefined) entries.delete(key);
    else entries.set(key, entry);
    for (const view of views.values()) note(view, key, view.differences.has(key) ? view.differences.get(key) : before);
    for (const tracker of trackers) tracker.add(key);
  };
  const findView = ({ sender, base }: StateUpdate): SenderView | undefined => {
    if (base === null) return { digest: '', differences: new Map([...entries.keys()].map((key) => [key, undefined])) };
    if (base === version?.digest) return { digest: base, differences: new Map() };
    return views.get(sender)?.digest === base ? views.get(sender) : undefined;
  };

  return {
    entries: entries as ReadonlyMap<string, StateEntry>,
    /** Returns null if no state has been received. */
    getVersion: (): StateVersion | null => version,
    /** Applies a page, and returns false if its base is unknown. A state that is older than the copy has no effect. */
    receive: (update: StateUpdate): boolean => {
      const view = findView(update);
      if (view === undefined) return false;
      views.set(update.sender, view);
      view.digest = update.version.digest;
      for (const key of update.remove) note(view, key, undefined);
      for (const entry of update.put) note(view, getEntryKey(entry), entry);
      if (!update.isLast || (version !== null && isOlder(update.version, version))) return true;
      for (const [key, entry] of [...view.differences]) write(key, entry);
      version = update.version;
      return true;
    },
    /** Applies a page that has `buckets`, and returns the indexes of the buckets that the sender must send. */
    keepBuckets: ({ sender, version: { digest }, buckets = [] }: StateUpdate): number[] => {
      const snapshot = createSnapshot([...entries.values()]);
      const missing = findDifferingBuckets(snapshot, buckets);
      const differences = new Map(listEntries(snapshot, missing).map(([key]) => [key, undefined]));
      views.set(sender, { digest, differences });
      return missing;
    },
    clear: (): void => {
      views.clear();
      for (const key of [...entries.keys()]) write(key, undefined);
      version = null;
    },
    /** Returns a function that returns the entries that have changed since its last call, or undefined if removed. */
    track: () => {
      const keys = new Set<string>();
      trackers.push(keys);
      return (): Map<string, StateEntry | undefined> => {
        const changes = new Map([...keys].map((key) => [key, entries.get(key)]));
        keys.clear();
        return changes;
      };
    },
  };
};

type Revision = Pick<StateVersion, 'clusterId' | 'generation' | 'revision'>;

/**
 * Revisions are comparable only within one generation of one cluster. Even a lower generation is not older, because
 * the agent is connected to one generation at a time, and a restore on a new host can have a lower number.
 */
export const isOlder = (state: Revision, than: Revision): boolean =>
  state.clusterId === than.clusterId &&
  state.generation === than.generation &&
  BigInt(state.revision) < BigInt(than.revision);
