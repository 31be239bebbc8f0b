/**
 * Keeps the NICs and the security groups of VMs that ran on this node during a restore, and that the cluster has not
 * confirmed on this node since. See "Unmanaged VMs" in DESIGN.md.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { EnforcementProblem } from '@quorate/core/networks/network-report';
import {
  isBridgeId,
  type LocalPort,
  type Member,
  type ResolvedGroup,
  type StateEntry,
  type StateUpdate,
  type StateVersion,
  toShortVmId,
} from '@quorate/core/networks/network-state';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Logger } from '@quorate/kit/logger';
import { shareNextRun } from '@quorate/kit/mutex';
import type { StateCopies } from '@quorate/network/state/copies';
import { z } from 'zod';
import { isOfOtherProject, select } from './kept-filters';

export type UnmanagedDeps = {
  readonly logger: Pick<Logger, 'warn'>;
  readonly listPorts: () => readonly LocalPort[];
  /** Returns the IDs of the VMs that the cluster had confirmed on this node at `revision`. It must not throw. */
  readonly fetchManagedVms: (revision: string) => Promise<readonly string[]>;
};
type KeepInput = {
  readonly network: string;
  readonly nodeIndex: number;
  /** The network's ports of the unconfirmed VMs. */
  readonly ports: readonly LocalPort[];
  /** The state that the cluster has sent. */
  readonly state: readonly StateEntry[];
  /** The entries that would be enforced if the network had no such ports. They include `state`. */
  readonly entries: readonly StateEntry[];
};
type MemberEntry = Extract<StateEntry, { type: 'member' }>;

// @stored node/networks/unconfirmed-vms.json
export const UnconfirmedSchema = z.object({
  v: z.literal(1),
  clusterId: z.string(),
  /** The generation of the latest update. */
  generation: z.number().int(),
  vmIds: z.array(z.string()),
});
type Unconfirmed = z.infer<typeof UnconfirmedSchema>;

const UNMANAGED_VM: EnforcementProblem = {
  reason: 'UnmanagedVm',
  message: 'keeps the earlier security groups of a VM that the cluster has not adopted on this node since a restore',
  affectsAllRules: true,
};

const readUnconfirmed = async (file: string, logger: UnmanagedDeps['logger']): Promise<Unconfirmed | null> => {
  try {
    const text = await readFileIfExists(file);
    return text === null ? null : UnconfirmedSchema.parse(JSON.parse(text));
  } catch (err) {
    logger.warn({ file, err }, 'ignoring the unreadable list of unconfirmed VMs');
    return null;
  }
};

/**
 * Loads the list of unconfirmed VMs. The returned function updates the list for a replica's update, and returns the ports
 * of these VMs in the update's network.
 */
export const openUnconfirmedVms = async (dir: string, { logger, listPorts, fetchManagedVms }: UnmanagedDeps) => {
  const file = join(dir, 'unconfirmed-vms.json');
  let current = await readUnconfirmed(file, logger);
  let saved = Promise.resolve();
  const save = shareNextRun(() =>
    writeFileAtomic(file, JSON.stringify(current)).catch((err: unknown) =>
      logger.warn({ file, err }, 'failed to store the list of unconfirmed VMs'),
    ),
  );
  const listRunning = () => new Set(listPorts().map(({ vmId }) => vmId));
  const observe = ({ clusterId, generation }: StateVersion): void => {
    if (current?.clusterId === clusterId && current.generation === generation) return;
    current = { v: 1, clusterId, generation, vmIds: current?.clusterId === clusterId ? [...listRunning()] : [] };
    saved = save();
  };
  const retain = (test: (vmId: string) => boolean): void => {
    if (current === null || current.vmIds.every(test)) return;
    current = { ...current, vmIds: current.vmIds.filter(test) };
    saved = save();
  };

  return async ({ network, version }: StateUpdate): Promise<LocalPort[]> => {
    const listUnconfirmed = () =>
      listPorts().filter((port) => port.network === network && current?.vmIds.includes(port.vmId));
    observe(version);
    const running = listRunning();
    retain((vmId) => running.has(vmId));
    if (listUnconfirmed().length > 0) {
      const managed = new Set(await fetchManagedVms(version.revision));
      if (current?.generation === version.generation) retain((vmId) => !managed.has(vmId));
    }
    await saved;
    return listUnconfirmed();
  };
};

const listGroups = ({ keptGroups, selectors }: Member, entries: readonly StateEntry[]): ResolvedGroup[] =>
  keptGroups ??
  select(entries, 'group')
    .filter(({ selector }) => selectors.includes(selector))
    .map(({ id, selector, inbound, outbound }) => ({ id, selector, inbound, outbound }))
    .sort((a, b) => (a.id < b.id ? -1 : 1));

/** Returns the entry that a port needs to keep its groups, or nothing if it needs none or must stay blocked. */
const keepMember = (port: LocalPort, before: readonly StateEntry[], state: readonly StateEntry[]): MemberEntry[] => {
  const shortId = toShortVmId(port.vmId);
  const isOwn = (member: Member): boolean => member.mac === port.mac && member.shortId === shortId;
  const old = select(before, 'member').find(isOwn);
  if (old === undefined) return [];
  const keptGroups = listGroups(old, before);
  const members = select(state, 'member');
  // The VM has a record on another node, whose labels can be older than the VM's.
  const listed = members.find(isOwn);
  if (listed !== undefined)
    return isDeepStrictEqual(listGroups(listed, state), keptGroups) ? [] : [{ ...listed, keptGroups }];
  const balancers = select(state, 'balancer');
  const isAddressTaken =
    old.address !== null && [...members, ...balancers].some(({ address }) => address === old.address);
  if (isAddressTaken || members.some(({ mac }) => mac === old.mac)) return [];
  // The name of another VM or of a load balancer must not resolve to this NIC.
  const isNameTaken =
    members.some((member) => member.vm === old.vm && member.shortId !== shortId) ||
    balancers.some(({ name }) => name === old.vm);
  return [{ ...old, vm: isNameTaken ? `unmanaged-${shortId}` : old.vm, keptGroups }];
};

/** Returns true if `state` belongs to another project or subnet than `before`, with the same name. */
const isOtherNetwork = (state: readonly StateEntry[], before: readonly StateEntry[]): boolean =>
  isOfOtherProject(state, before) ||
  select(state, 'overlay').some(({ project, cidr }) =>
    select(before, 'overlay').some((old) => old.project !== project || old.cidr !== cidr),
  );

/** Returns the entries of a network that the cluster has removed from this node, or null if it cannot stay. */
const keepNetwork = (copies: StateCopies, { network, nodeIndex }: KeepInput, before: readonly StateEntry[]) => {
  // The other members define whom the rules admit, as on a node that cannot reach a replica.
  if (isBridgeId(network)) return [...select(before, 'group'), ...select(before, 'member')];
  const [overlay] = select(before, 'overlay');
  const isVniTaken = [...copies.all].some(([id, { entries }]) => {
    const other = entries.get('overlay');
    return id !== network && other?.type === 'overlay' && other.vni === overlay?.vni;
  });
  // Other nodes may use the VNI for another network, and the addresses for other VMs.
  return overlay === undefined || isVniTaken ? null : [{ ...overlay, nodeIndexes: [nodeIndex] }];
};

/**
 * Returns the entries to enforce. The stored copy has what the ports had last, so nothing else needs to be stored. A
 * later entry replaces an earlier one with the same key.
 *
 * @returns `problem` is set if a NIC keeps other groups than those that the cluster has sent for it.
 */
export const keepUnmanagedNics = (copies: StateCopies, input: KeepInput) => {
  const { network, ports, state, entries } = input;
  const before = [...copies.open(network).entries.values()];
  const members = isOtherNetwork(state, before) ? [] : ports.flatMap((port) => keepMember(port, before, state));
  const base = state.length === 0 ? keepNetwork(copies, input, before) : [];
  if (members.length === 0 || base === null) return { entries, problem: null };
  const isReplaced = (entry: StateEntry): boolean =>
    entry.type === 'member' && members.some(({ mac, shortId }) => mac === entry.mac && shortId === entry.shortId);
  // Without the project's ID, a later project with the same name would get the NICs.
  const others = [...select(before, 'project'), ...base, ...entries].filter((entry) => !isReplaced(entry));
  return { entries: [...others, ...members], problem: state.some(isReplaced) ? UNMANAGED_VM : null };
};
