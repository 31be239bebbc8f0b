/** Adds up what the VMs of one network contribute to its state. A change costs the same however many VMs there are. */
import { isDeepStrictEqual } from 'node:util';
import { getEntryKey, type StateEntry } from '@quorate/core/networks/network-state';
import { EMPTY_SNAPSHOT, type Snapshot, updateSnapshot } from '@quorate/network/state/snapshot';

export type MemberEntry = Extract<StateEntry, { type: 'member' }>;
export type BackendEntry = Extract<StateEntry, { type: 'backend' }>;
/** What one VM contributes to one network. */
export type VmShare = {
  readonly members: readonly MemberEntry[];
  readonly backends: readonly BackendEntry[];
  /** The nodes that need the network for this VM. */
  readonly nodes: readonly string[];
  /** The nodes on which the VM may run. There are none if the VM has no filtered NIC in the network. */
  readonly hosts: readonly string[];
};
export type VmTotals = ReturnType<typeof createVmTotals>;

/** Creates a set that counts how often each key was added. */
export const createCounter = () => {
  const counts = new Map<string, number>();
  return {
    add: (keys: readonly string[], delta: 1 | -1): void => {
      for (const key of keys) {
        const count = (counts.get(key) ?? 0) + delta;
        if (count === 0) counts.delete(key);
        else counts.set(key, count);
      }
    },
    has: (key: string): boolean => counts.has(key),
    keys: (): Iterable<string> => counts.keys(),
  };
};

/** Collects changes, so that each bucket is hashed only once for all of them. */
const createSnapshotBuilder = <Entry extends object>() => {
  const changes = new Map<string, Entry | undefined>();
  let snapshot: Snapshot<Entry> = EMPTY_SNAPSHOT;
  return {
    set: (key: string, entry: Entry | undefined): void => void changes.set(key, entry),
    get: (): Snapshot<Entry> => {
      snapshot = updateSnapshot(snapshot, changes);
      changes.clear();
      return snapshot;
    },
  };
};

const createSelection = () => ({ vmCount: 0, addresses: createSnapshotBuilder<object>(), hosts: createCounter() });

export const createVmTotals = () => {
  const shares = new Map<string, VmShare>();
  const entries = createSnapshotBuilder<StateEntry>();
  const nodes = createCounter();
  const hosts = createCounter();
  /** The VMs that a selector matches, by its ID, and the backends of a load balancer, by `backends/ID`. */
  const selections = new Map<string, ReturnType<typeof createSelection>>();

  const add = (vm: string, share: VmShare, delta: 1 | -1): void => {
    const select = (key: string, addresses: object): void => {
      const selection = selections.get(key) ?? createSelection();
      selection.vmCount += delta;
      selection.addresses.set(vm, delta > 0 ? addresses : undefined);
      selection.hosts.add(share.hosts, delta);
      if (selection.vmCount === 0) selections.delete(key);
      else selections.set(key, selection);
    };
    const { members, backends } = share;
    for (const entry of [...members, ...backends]) entries.set(getEntryKey(entry), delta > 0 ? entry : undefined);
    nodes.add(share.nodes, delta);
    hosts.add(share.hosts, delta);
    const addresses = members.map(({ mac, address, floatingAddresses = [] }) => [mac, address, ...floatingAddresses]);
    // Selectors match the labels of a VM, so all of its members have the same selectors.
    for (const selector of members[0]?.selectors ?? []) select(selector, addresses);
    for (const backend of backends) select(`backends/${backend.balancer}`, backend);
  };

  return {
    /** Replaces the share of a VM, or removes it. */
    set: (vm: string, share: VmShare | undefined): void => {
      const before = shares.get(vm);
      if (isDeepStrictEqual(before, share)) return;
      if (before !== undefined) add(vm, before, -1);
      if (share === undefined) return void shares.delete(vm);
      add(vm, share, 1);
      shares.set(vm, share);
    },
    /** Returns the entries of all members and backends. */
    getSnapshot: entries.get,
    listNodes: nodes.keys,
    listHosts: hosts.keys,
    isSelectorUsed: (selector: string): boolean => selections.has(selector),
    /** Lists the nodes on which the VMs that a selector matches may run. */
    listSelectedHosts: (selector: string): Iterable<string> => selections.get(selector)?.hosts.keys() ?? [],
    /** Returns a digest of the addresses that a selector matches. */
    getSelectorDigest: (selector: string): string => selections.get(selector)?.addresses.get().digest ?? '',
    getBackendsDigest: (balancer: string): string =>
      selections.get(`backends/${balancer}`)?.addresses.get().digest ?? '',
  };
};
