/**
 * Combines the filters that a node had before a restore with the restored state of one network. The node's version
 * wins, unless a user has changed the resource since. See "Filters after a restore" in DESIGN.md.
 */
import type { Member, ResolvedGroup, StateEntry } from '@quorate/core/compute/network-state';

type Entry<Type extends StateEntry['type']> = Extract<StateEntry, { type: Type }>;
type States = {
  readonly kept: readonly StateEntry[];
  readonly restored: readonly StateEntry[];
  readonly isReleased: (kind: 'network' | 'group' | 'balancer' | 'vm', name: string) => boolean;
};
/**
 * - `kept`: the node knows the NIC, and ignores its restored labels.
 * - `suspect`: the node knows the address from another NIC, so the record may be that of a deleted VM.
 */
type MergedMember = { readonly entry: Entry<'member'>; readonly origin: 'kept' | 'restored' | 'suspect' };

const select = <Type extends StateEntry['type']>(entries: readonly StateEntry[], type: Type) =>
  entries.filter((entry): entry is Entry<Type> => entry.type === type);
const listPeerSelectors = ({ inbound, outbound }: ResolvedGroup): string[] =>
  [...(inbound ?? []), ...(outbound ?? [])].flatMap(({ selector }) => selector ?? []);
const listSelectors = (group: ResolvedGroup): string[] => [group.selector, ...listPeerSelectors(group)];
const collectSelectors = (members: readonly Member[]) => new Set(members.flatMap(({ selectors }) => selectors));

/**
 * Returns the entries to enforce. An empty restored state still removes the network.
 *
 * @param kept - The entries from before the restore. There are none if the node did not have the network.
 */
export const mergeKeptFilters = (kept: readonly StateEntry[], restored: readonly StateEntry[]): StateEntry[] => {
  if (restored.length === 0) return [];
  const holds = select(restored, 'hold');
  const released = new Set(holds.flatMap((hold) => hold.released));
  // What the node has kept belongs to an earlier project with the same name.
  if (kept.length > 0 && [...released].some((subject) => subject.startsWith('project/')))
    return mergeKeptFilters([], restored);
  const states: States = { kept, restored, isReleased: (kind, name) => released.has(`${kind}/${name}`) };
  const members = mergeMembers(states);
  const groups = mergeGroups(states, members);
  const peers = new Set(groups.flatMap(listPeerSelectors));
  const admitted = members.filter(
    ({ entry, origin }) => origin !== 'suspect' || !entry.selectors.some((selector) => peers.has(selector)),
  );
  const [keptOverlay] = select(kept, 'overlay');
  const overlays = select(restored, 'overlay').map((overlay) =>
    keptOverlay === undefined || states.isReleased('network', overlay.name)
      ? overlay
      : { ...overlay, rules: keptOverlay.rules },
  );
  return [...overlays, ...groups, ...mergeBalancers(states, admitted), ...admitted.map(({ entry }) => entry), ...holds];
};

const mergeMembers = ({ kept, restored, isReleased }: States): MergedMember[] => {
  const keptMembers = select(kept, 'member');
  const byMac = new Map(keptMembers.map((member) => [member.mac, member]));
  const addresses = new Set(keptMembers.map(({ address }) => address));
  const known = new Set([...collectSelectors(keptMembers), ...select(kept, 'group').flatMap(listSelectors)]);
  const evaluated = new Set(select(restored, 'hold').flatMap(({ selectors }) => selectors));
  const edited = new Set(
    select(restored, 'group').flatMap((group) => (isReleased('group', group.id) ? listSelectors(group) : [])),
  );
  return select(restored, 'member').map((entry): MergedMember => {
    const old = byMac.get(entry.mac);
    const withSelectors = (selectors: readonly string[]) => ({ ...entry, selectors: [...new Set(selectors)].sort() });
    if (isReleased('vm', entry.vm)) {
      // The cluster cannot evaluate the selector of a group that it has lost.
      const lost = old?.selectors.filter((selector) => !evaluated.has(selector)) ?? [];
      return { entry: withSelectors([...entry.selectors, ...lost]), origin: 'restored' };
    }
    if (old === undefined)
      return { entry, origin: entry.address !== null && addresses.has(entry.address) ? 'suspect' : 'restored' };
    const added = entry.selectors.filter((selector) => edited.has(selector) && !known.has(selector));
    return { entry: withSelectors([...old.selectors, ...added]), origin: 'kept' };
  });
};

/** Every group adds allow rules, so a group that the node would have known must not return from the backup. */
const mergeGroups = ({ kept, restored, isReleased }: States, members: readonly MergedMember[]): Entry<'group'>[] => {
  const keptGroups = select(kept, 'group').filter(({ id }) => !isReleased('group', id));
  const keptIds = new Set(keptGroups.map(({ id }) => id));
  const ofKeptMembers = collectSelectors([
    ...select(kept, 'member'),
    ...members.flatMap(({ entry, origin }) => (origin === 'kept' ? entry : [])),
  ]);
  const others = select(restored, 'group').filter(
    ({ id, selector }) => isReleased('group', id) || (!keptIds.has(id) && !ofKeptMembers.has(selector)),
  );
  const used = collectSelectors(members.map(({ entry }) => entry));
  return [...keptGroups, ...others].filter(({ selector }) => used.has(selector));
};

const mergeBalancers = ({ kept, restored, isReleased }: States, members: readonly MergedMember[]): StateEntry[] => {
  const byAddress = new Map(members.map((member) => [member.entry.address, member]));
  const listBackends = (entries: readonly StateEntry[], id: string) =>
    select(entries, 'backend').filter(({ balancer }) => balancer === id);
  const listKeptBackends = (old: Entry<'balancer'>, balancer: string) =>
    listBackends(kept, old.id).flatMap((backend) => {
      const member = byAddress.get(backend.address);
      return member?.origin === 'kept' ? { ...backend, balancer, vm: member.entry.vm } : [];
    });
  const keptBalancers = select(kept, 'balancer').filter(({ name }) => !isReleased('balancer', name));
  const restoredBalancers = select(restored, 'balancer');
  const merged = restoredBalancers.flatMap((balancer): StateEntry[] => {
    const backends = listBackends(restored, balancer.id);
    if (isReleased('balancer', balancer.name)) return [balancer, ...backends];
    const old = keptBalancers.find(({ name }) => name === balancer.name);
    // A node has every load balancer of its networks, and the network of every published load balancer.
    if (old === undefined) return kept.length > 0 ? [] : [{ ...balancer, published: null }, ...backends];
    return [
      { ...balancer, port: old.port, published: old.published },
      ...listKeptBackends(old, balancer.id),
      ...backends.filter(({ address }) => byAddress.get(address)?.origin === 'restored'),
    ];
  });
  const isReplaced = ({ name, address, published }: Entry<'balancer'>): boolean =>
    byAddress.has(address) ||
    select(merged, 'balancer').some(
      (other) =>
        other.name === name ||
        other.address === address ||
        (published !== null && other.published?.port === published.port),
    );
  const lost = keptBalancers.filter((old) => !isReplaced(old));
  return [...merged, ...lost.flatMap((old): StateEntry[] => [old, ...listKeptBackends(old, old.id)])];
};
