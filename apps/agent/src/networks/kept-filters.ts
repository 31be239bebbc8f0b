/**
 * Combines the filters that a node had before a restore with the restored state of one network. The node's version
 * wins, and a user's change since then can only restrict it. See "Filters after a restore" in DESIGN.md.
 */
import { isDenyingAll, type NetworkRules } from '@quorate/core/networks/network-rules';
import type { Member, ResolvedGroup, StateEntry } from '@quorate/core/networks/network-state';

type Entry<Type extends StateEntry['type']> = Extract<StateEntry, { type: Type }>;
type States = {
  readonly kept: readonly StateEntry[];
  readonly restored: readonly StateEntry[];
  readonly isReleased: (kind: 'network' | 'group' | 'balancer' | 'vm', name: string) => boolean;
};
/**
 * - `kept`: the node knows the NIC or its VM, and ignores the restored labels.
 * - `suspect`: the node knows the address from another VM, so the record may be that of a deleted VM.
 */
type MergedMember = { readonly entry: Entry<'member'>; readonly origin: 'kept' | 'restored' | 'suspect' };

/** Returns the entries of one type. */
export const select = <Type extends StateEntry['type']>(entries: readonly StateEntry[], type: Type) =>
  entries.filter((entry): entry is Entry<Type> => entry.type === type);
const listPeerSelectors = ({ inbound, outbound }: ResolvedGroup): string[] =>
  [...(inbound ?? []), ...(outbound ?? [])].flatMap(({ selector }) => selector ?? []);
const listSelectors = (group: ResolvedGroup): string[] => [group.selector, ...listPeerSelectors(group)];
const getNicKey = ({ shortId, mac }: Member): string => `${shortId}/${mac}`;
const collectSelectors = (members: readonly Member[]) => new Set(members.flatMap(({ selectors }) => selectors));

/**
 * Returns true if `state` belongs to another project than `earlier`, with the same name. The marker in the entry `hold`
 * exists only during an incomplete hold, but does not need an earlier ID.
 */
export const isOfOtherProject = (state: readonly StateEntry[], earlier: readonly StateEntry[]): boolean =>
  select(state, 'hold').some(({ released }) => released.some((subject) => subject.startsWith('project/'))) ||
  select(state, 'project').some(({ id }) => select(earlier, 'project').some((project) => project.id !== id));

/**
 * Returns the entries to enforce. An empty restored state still removes the network.
 *
 * @param kept - The entries from before the restore. There are none if the node did not have the network.
 */
export const mergeKeptFilters = (kept: readonly StateEntry[], restored: readonly StateEntry[]): StateEntry[] => {
  if (restored.length === 0) return [];
  const holds = select(restored, 'hold');
  const released = new Set(holds.flatMap((hold) => hold.released));
  const keptNics = new Set(select(kept, 'member').map(getNicKey));
  const isOtherProject = isOfOtherProject(restored, kept);
  // What the node has kept belongs to another project with the same name, and is needed only for that project's VMs.
  if (kept.length > 0 && isOtherProject && !select(restored, 'member').some((nic) => keptNics.has(getNicKey(nic))))
    return mergeKeptFilters([], restored);
  for (const { id } of select(kept, 'group')) released.delete(`group/${id}`);
  const states: States = { kept, restored, isReleased: (kind, name) => released.has(`${kind}/${name}`) };
  const members = mergeMembers(states);
  const groups = mergeGroups(states, members);
  const peers = new Set(groups.flatMap(listPeerSelectors));
  const admitted = members.filter(
    ({ entry, origin }) => origin !== 'suspect' || !entry.selectors.some((selector) => peers.has(selector)),
  );
  const [keptOverlay] = select(kept, 'overlay');
  const overlays = select(restored, 'overlay').map((overlay) =>
    keptOverlay === undefined ||
    (states.isReleased('network', overlay.name) && isAtLeastAsStrict(overlay.rules, keptOverlay.rules))
      ? overlay
      : { ...overlay, rules: keptOverlay.rules },
  );
  const balancers = mergeBalancers(states, admitted);
  const projects = select(restored, 'project');
  return [...overlays, ...groups, ...balancers, ...admitted.map(({ entry }) => entry), ...projects, ...holds];
};

const isAtLeastAsStrict = (rules: NetworkRules, kept: NetworkRules): boolean =>
  isDenyingAll(rules) ||
  (rules.allow.every((rule) => kept.allow.includes(rule)) && kept.deny.every((rule) => rules.deny.includes(rule)));

/** Leaves out floating addresses, because one from the backup must not get the access that a NIC's selectors have. */
const limitFloatingAddresses = (entry: Entry<'member'>, isKept: (address: string) => boolean): Entry<'member'> =>
  entry.floatingAddresses === undefined
    ? entry
    : { ...entry, floatingAddresses: entry.floatingAddresses.filter(isKept) };

const mergeMembers = ({ kept, restored, isReleased }: States): MergedMember[] => {
  const keptMembers = select(kept, 'member');
  const byMac = new Map(keptMembers.map((member) => [member.mac, member]));
  const byVm = new Map(keptMembers.map((member) => [member.vm, member]));
  const addressOwners = new Map<string, string>(
    keptMembers.flatMap(({ address, vm }) => (address === null ? [] : [[address, vm] as const])),
  );
  const known = new Set([...collectSelectors(keptMembers), ...select(kept, 'group').flatMap(listSelectors)]);
  const evaluated = new Set(select(restored, 'hold').flatMap(({ selectors }) => selectors));
  const edited = new Set(
    select(restored, 'group').flatMap((group) => (isReleased('group', group.id) ? listSelectors(group) : [])),
  );
  return select(restored, 'member').map((member): MergedMember => {
    const old = byMac.get(member.mac);
    const entry = limitFloatingAddresses(member, (address) =>
      old === undefined ? !addressOwners.has(address) : old.floatingAddresses?.includes(address) === true,
    );
    const { shortId, keptGroups } = old ?? byVm.get(entry.vm) ?? {};
    const own = keptGroups !== undefined && shortId === entry.shortId ? { ...entry, keptGroups } : entry;
    const withSelectors = (selectors: readonly string[]) => ({ ...own, selectors: [...new Set(selectors)].sort() });
    if (isReleased('vm', entry.vm)) {
      // The cluster cannot evaluate the selector of a group that it has lost.
      const lost = old?.selectors.filter((selector) => !evaluated.has(selector)) ?? [];
      return { entry: withSelectors([...entry.selectors, ...lost]), origin: 'restored' };
    }
    const owner = entry.address === null ? undefined : addressOwners.get(entry.address);
    // A VM must not leave its groups by getting a new NIC.
    const keptSelectors = (old ?? byVm.get(entry.vm))?.selectors;
    if (old === undefined && owner !== undefined && owner !== entry.vm)
      return { entry: withSelectors([...entry.selectors, ...(keptSelectors ?? [])]), origin: 'suspect' };
    if (keptSelectors === undefined) return { entry, origin: 'restored' };
    const added = entry.selectors.filter((selector) => edited.has(selector) && !known.has(selector));
    return { entry: withSelectors([...keptSelectors, ...added]), origin: 'kept' };
  });
};

/** Every group adds allow rules, so a group that the node would have known must not return from the backup. */
const mergeGroups = ({ kept, restored, isReleased }: States, members: readonly MergedMember[]): Entry<'group'>[] => {
  const keptGroups = select(kept, 'group');
  const keptIds = new Set(keptGroups.map(({ id }) => id));
  const keptMembers = members.flatMap(({ entry, origin }) => (origin === 'kept' ? entry : []));
  // The node may lack the groups that select an unmanaged VM, because that VM has its own.
  const ofKeptMembers = collectSelectors(
    [...select(kept, 'member'), ...keptMembers].filter((member) => member.keptGroups === undefined),
  );
  const others = select(restored, 'group').filter(
    ({ id, selector }) => isReleased('group', id) || (!keptIds.has(id) && !ofKeptMembers.has(selector)),
  );
  const used = collectSelectors(members.map(({ entry }) => entry));
  // This includes a NIC that waits for its adoption, and a known VM's new NIC with a suspect address.
  const knownMembers = [
    ...select(kept, 'member'),
    ...members.flatMap(({ entry, origin }) => (origin === 'restored' ? [] : entry)),
  ];
  /** A new group gets no allow rules for a direction in which the node restricts one of the group's NICs. */
  const limitRules = (direction: 'inbound' | 'outbound') => {
    const restricting = new Set(keptGroups.flatMap((group) => (group[direction] === null ? [] : group.selector)));
    const restricted = collectSelectors(
      knownMembers.filter(({ selectors }) => selectors.some((id) => restricting.has(id))),
    );
    return (group: ResolvedGroup) =>
      group[direction] !== null && restricted.has(group.selector) ? [] : group[direction];
  };
  const limitInbound = limitRules('inbound');
  const limitOutbound = limitRules('outbound');
  const limited = others.map((group) => ({ ...group, inbound: limitInbound(group), outbound: limitOutbound(group) }));
  return [...keptGroups, ...limited].filter(({ selector }) => used.has(selector));
};

/** Returns the published port of a user's new load balancer, which must not admit more than one that it replaces. */
const limitPublished = ({ name, published }: Entry<'balancer'>, kept: readonly Entry<'balancer'>[]) => {
  if (published === null) return null;
  const sources = published.allowedSources;
  const isStricter = ({ published: old }: Entry<'balancer'>): boolean => {
    if (old === null) return true;
    // An empty list admits all clients.
    if (old.allowedSources.length === 0) return false;
    return sources.length === 0 || sources.some((source) => !old.allowedSources.includes(source));
  };
  const stricter =
    kept.find((old) => old.name === name && isStricter(old)) ??
    kept.find((old) => old.published?.port === published.port && isStricter(old));
  return stricter === undefined ? published : stricter.published;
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
    if (isReleased('balancer', balancer.name))
      return [{ ...balancer, published: limitPublished(balancer, select(kept, 'balancer')) }, ...backends];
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
