/**
 * The state of one network as the service applies it, with indexes of its members. The model changes only between two
 * passes, whereas the copy that it follows can change at any time.
 */
import {
  type LocalPort,
  type Member,
  type Overlay,
  type ResolvedBalancer,
  type ResolvedGroup,
  type StateEntry,
  toShortVmId,
} from '@quorate/core/networks/network-state';
import type { StateCopy } from './state/copy';

/** The changed members by key. `before` is undefined for a new member, and `after` for a removed one. */
export type MemberChanges = Map<string, { readonly before: Member | undefined; readonly after: Member | undefined }>;
export type NetworkModel = ReturnType<typeof createNetworkModel>;
type Index = 'mac' | 'address' | 'floating' | 'selector';

/** Creates the model. The lists that it returns stay the same objects until their content changes. */
export const createNetworkModel = (copy: StateCopy) => {
  const takeChanges = copy.track();
  const members = new Map<string, Member>();
  const others = new Map<string, StateEntry>();
  const index = new Map<string, Set<Member>>();
  const trackers = new Map<string, MemberChanges>();
  let groups: readonly ResolvedGroup[] = [];
  let balancers: readonly ResolvedBalancer[] = [];

  const setMember = (key: string, after: Member | undefined): void => {
    const before = members.get(key);
    for (const name of listIndexKeys(before)) {
      index.get(name)?.delete(before as Member);
      if (index.get(name)?.size === 0) index.delete(name);
    }
    for (const name of listIndexKeys(after)) index.set(name, (index.get(name) ?? new Set()).add(after as Member));
    if (after === undefined) members.delete(key);
    else members.set(key, after);
    for (const changes of trackers.values()) changes.set(key, { before, ...changes.get(key), after });
  };
  const apply = (changes: ReadonlyMap<string, StateEntry | undefined>): void => {
    const changedTypes = new Set<StateEntry['type'] | undefined>();
    for (const [key, entry] of changes) {
      changedTypes.add((entry ?? others.get(key))?.type);
      if (entry?.type === 'member') setMember(key, entry);
      else if (entry !== undefined) others.set(key, entry);
      else if (!others.delete(key) && members.has(key)) setMember(key, undefined);
    }
    if (changedTypes.has('group'))
      groups = [...others.values()].filter((entry) => entry.type === 'group').sort((a, b) => compare(a.id, b.id));
    if (changedTypes.has('balancer') || changedTypes.has('backend')) balancers = listBalancers([...others.values()]);
  };
  const findMembers = (name: Index, value: string): Member[] => [...(index.get(`${name}/${value}`) ?? [])];
  apply(copy.entries);

  return {
    /** Takes over the changes of the copy. */
    update: (): void => apply(takeChanges()),
    /** Returns null for a bridge network, and for a network that has been removed or has not been received. */
    getOverlay: (): Overlay | null => {
      const entry = others.get('overlay');
      return entry?.type === 'overlay' ? entry : null;
    },
    getGroups: () => groups,
    getBalancers: () => balancers,
    findMembers,
    /** Returns a port's own entries. After a restore, another VM can have the MAC address of an unmanaged VM. */
    findPortMembers: ({ vmId, mac }: Pick<LocalPort, 'vmId' | 'mac'>): Member[] =>
      findMembers('mac', mac).filter(
        ({ shortId, predecessorShortId }) =>
          shortId === undefined || [shortId, predecessorShortId].includes(toShortVmId(vmId)),
      ),
    /**
     * Returns a function that returns the changes since its last call. The first call returns all members. The function
     * replaces an earlier one with the same name.
     */
    trackMembers: (name: string): (() => MemberChanges) => {
      const changes: MemberChanges = new Map([...members].map(([key, after]) => [key, { before: undefined, after }]));
      trackers.set(name, changes);
      return () => {
        const taken = new Map(changes);
        changes.clear();
        return taken;
      };
    },
  };
};

const compare = (a: string, b: string): number => Number(a > b) - Number(a < b);

const listIndexKeys = (member: Member | undefined): string[] =>
  member === undefined
    ? []
    : [
        `mac/${member.mac}`,
        `address/${member.address}`,
        ...(member.floatingAddresses ?? []).map((address) => `floating/${address}`),
        ...member.selectors.map((id) => `selector/${id}`),
      ];

/** The order does not depend on the order of the updates, so a restart does not reload HAProxy. */
const listBalancers = (entries: readonly StateEntry[]): ResolvedBalancer[] => {
  const balancers = new Map<string, ResolvedBalancer>();
  for (const entry of entries) if (entry.type === 'balancer') balancers.set(entry.id, { ...entry, backends: [] });
  for (const backend of entries.filter((entry) => entry.type === 'backend').sort((a, b) => compare(a.vm, b.vm)))
    balancers.get(backend.balancer)?.backends.push(backend);
  return [...balancers.values()].sort((a, b) => compare(a.name, b.name));
};
