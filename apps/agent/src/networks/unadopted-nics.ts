/**
 * Keeps the NICs of VMs that are newer than a restored backup connected. A NIC that the state lacks is blocked, and the
 * first state can arrive before the cluster has adopted the VM.
 */
import type { StateEntry } from '@quorate/core/networks/network-state';
import { isOfOtherProject } from './kept-filters';

/** Returns the entries to add to a network's new state. */
export type UnadoptedNics = (network: string, state: readonly StateEntry[]) => StateEntry[];

const listMembers = (entries: readonly StateEntry[]) => entries.filter((entry) => entry.type === 'member');

/**
 * A NIC keeps its earlier entry and groups until a state lists its MAC address or uses its IP address.
 *
 * @param networks - The entries from before the restore, by network.
 */
export const createUnadoptedNics = (networks: Iterable<readonly [string, readonly StateEntry[]]>): UnadoptedNics => {
  const earlier = new Map(networks);
  const received = new Set<string>();
  return (network, state) => {
    // The cluster knows this network, and the node no longer needs it.
    if (state.length === 0 && received.has(network)) earlier.delete(network);
    if (state.length > 0) received.add(network);
    // Another project has the name of the lost one, whose VMs cannot be adopted and must not get the new rules.
    if (isOfOtherProject(state, earlier.get(network) ?? [])) earlier.delete(network);
    const taken = new Set([
      ...listMembers(state).flatMap(({ mac, address }) => (address === null ? [mac] : [mac, address])),
      ...state.flatMap((entry) => (entry.type === 'balancer' ? [entry.address] : [])),
    ]);
    const entries = (earlier.get(network) ?? []).filter(
      (entry) => entry.type !== 'member' || !(taken.has(entry.mac) || taken.has(entry.address ?? '')),
    );
    earlier.set(network, entries);
    const members = listMembers(entries);
    if (members.length === 0) return [];
    const own = new Set(members.flatMap(({ selectors }) => selectors));
    // The state has only the groups that select its members, and an earlier group must not apply to those.
    const shared = new Set(listMembers(state).flatMap(({ selectors }) => selectors));
    const ids = new Set(state.flatMap((entry) => (entry.type === 'group' ? [entry.id] : [])));
    const groups = entries.filter((entry) => entry.type === 'group').filter(({ selector }) => own.has(selector));
    const isUnchanged = ({ id, selector }: (typeof groups)[number]): boolean =>
      state.some((entry) => entry.type === 'group' && entry.id === id && entry.selector === selector);
    const missing = groups.filter((group) => !isUnchanged(group));
    // A NIC that would lose a group stays blocked.
    if (missing.some(({ id, selector }) => ids.has(id) || shared.has(selector))) return [];
    const identity = state.length === 0 ? entries.filter(({ type }) => type === 'overlay' || type === 'project') : [];
    return [...identity, ...missing, ...members];
  };
};
