/**
 * The network service. It manages the networks, and assigns the MAC address, IP address and port forwards of each NIC.
 * It never configures a host's networking, which is the job of the node's agent. See DESIGN.md.
 */

import { randomBytes } from 'node:crypto';
import type {
  CreateNetworkInput,
  ListNetworksOutput,
  Network,
  NetworkTopology,
  SetNetworkRulesInput,
} from '@quorate/core/api/networks';
import type { NicRequest } from '@quorate/core/api/vms';
import { DEFAULT_NETWORK, getDefaultNetwork, type NetworkPlan, planNics } from '@quorate/core/compute/network';
import { networkCalls } from '@quorate/core/compute/network-calls';
import { NO_RULES } from '@quorate/core/compute/network-rules';
import type { NodeBridges } from '@quorate/core/compute/nic-options';
import { AppError } from '@quorate/core/errors/app-error';
import { getLocalName, getProjectOf, isSameProject, toFullName } from '@quorate/core/resources/names';
import { resolveNetworkName } from '@quorate/core/resources/references';
import type { Op } from '@quorate/etcd/api';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import { admitToProject, requireFreeShare } from '../admission/admission';
import { createLoadBalancersStore } from '../definitions/load-balancer';
import { createNetworksStore, type NetworkRecord } from '../definitions/network';
import { createNetworkRulesStore } from '../definitions/network-rules';
import { createVmsStore, type VmInventory } from '../definitions/vm';
import { requireNoBalancerConflict, requireNoBalancers, withBalancerAddresses } from '../load-balancers/conflicts';
import { createNodeQueryCache } from '../nodes/query-cache';
import { listAttachedVms, toApiNetwork, toNetworkPlan } from './describe';
import { type FilterSources, type FilterUpdatesContext, startFilterUpdates } from './filter-updates';
import { type OverlayDeps, startOverlayControl } from './overlay-control';
import { listHostRoutes, planNetwork } from './plan-network';
import type { StateUpdatesContext } from './state-updates';
import type { ReportingNode } from './topology';

const MAX_NETWORKS = 200;
const BRIDGES_MAX_AGE_MS = 10_000;

type NetworksContext = FilterUpdatesContext &
  StateUpdatesContext &
  Pick<ServiceContext, 'etcd' | 'resources' | 'events'>;
type NicsRequest = Omit<Parameters<typeof planNics>[0], 'newMac' | 'requests'> & {
  readonly requests: readonly (NicRequest & { readonly slot?: number })[];
};

/** Creates the network service, and starts sending the filters and the network state to the nodes. */
export const startNetworksService = (context: NetworksContext, sources: FilterSources & OverlayDeps) => {
  const { etcd } = context;
  const { getBridges, fetchAllBridges } = createBridgeQueries(context, sources);
  const rulesStore = createNetworkRulesStore(etcd);
  const { listNodes, getTopology, ...nodeQueries } = startOverlayControl(context, sources);
  const { updateFilters, readFilter } = startFilterUpdates(context, { ...sources, store: rulesStore, listNodes });
  const store = createNetworksStore(context.resources);
  const vms = createVmsStore(context.resources);

  const describeAll = async (
    networks: readonly (NetworkPlan | NetworkRecord)[],
    signal: AbortSignal,
  ): Promise<Network[]> => {
    const [inventory, nodeBridges, { byNetwork }] = await Promise.all([
      vms.inventory(signal),
      fetchAllBridges(networks, 0),
      rulesStore.all({ signal }),
    ]);
    return networks.map((network) =>
      toApiNetwork(network, { inventory, nodeBridges, rules: byNetwork.get(network.name) ?? NO_RULES }),
    );
  };
  const get = async (name: string, signal: AbortSignal): Promise<Network> =>
    (await describeAll([requireNetwork(name, (await store.all(signal)).networks)], signal))[0] as Network;

  return {
    list: async (signal: AbortSignal): Promise<ListNetworksOutput> => ({
      networks: await describeAll((await store.all(signal)).networks, signal),
    }),
    /** Returns one network. Throws `NOT_FOUND`. */
    get,
    /** Returns a network with its nodes and load balancers. Throws `NOT_FOUND`. */
    topology: async (name: string, signal: AbortSignal): Promise<NetworkTopology> =>
      getTopology(await get(name, signal), signal),
    ...nodeQueries,
    readFilter,
    ...createNetworkMutations(context, { store, rulesStore, vms, describeAll, updateFilters, listNodes }),

    /**
     * Returns a function that lists a node's networks. A bridge network counts only if the node has recently reported the
     * bridge.
     */
    getNetworksByNode: async (signal: AbortSignal): Promise<(node: string) => readonly string[]> => {
      const { networks } = await store.all(signal);
      const answers = await fetchAllBridges(networks, BRIDGES_MAX_AGE_MS);
      const bridgesByNode = new Map(answers.map(({ node, bridges }) => [node, bridges]));
      const has = (node: string, { bridge }: NetworkPlan) =>
        bridge === null || bridgesByNode.get(node)?.includes(bridge);
      return (node) => networks.filter((network) => has(node, network)).map(({ name }) => name);
    },
    /**
     * Assigns addresses to NICs. Call it after reading the inventory, and write the result with that inventory's
     * allocation guard. Throws `NOT_FOUND`, `INVALID_INPUT`, `IN_USE` or `QUOTA_EXCEEDED`.
     */
    planNics: async ({ requests, ...vm }: NicsRequest, signal: AbortSignal) => {
      const [{ records }, balancers] = await Promise.all([
        store.all(signal),
        createLoadBalancersStore(context.resources).read(signal),
      ]);
      const project = getProjectOf(vm.name);
      const networks = [getDefaultNetwork(project), ...records];
      const findType = (name: string) => store.cache.get(name)?.value.type;
      const named = requests.map((nic) => ({ ...nic, network: resolveNetworkName(nic.network, project, findType) }));
      const resolved = named.map((nic) => ({ ...nic, network: toNetworkPlan(requireNetwork(nic.network, networks)) }));
      requireNoBalancerConflict(vm.name, named, balancers);
      return planNics({ ...vm, addresses: withBalancerAddresses(vm.addresses, balancers), requests: resolved, newMac });
    },
    getBridges,
    /** Lists all networks, including the default networks. */
    places: async (signal: AbortSignal): Promise<readonly NetworkPlan[]> => (await store.all(signal)).networks,
  };
};
export type NetworksService = ReturnType<typeof startNetworksService>;

type MutationDeps = {
  readonly store: ReturnType<typeof createNetworksStore>;
  readonly rulesStore: ReturnType<typeof createNetworkRulesStore>;
  readonly vms: ReturnType<typeof createVmsStore>;
  readonly describeAll: (networks: readonly NetworkPlan[], signal: AbortSignal) => Promise<Network[]>;
  readonly listNodes: () => readonly ReportingNode[];
  readonly updateFilters: () => void;
};

/** Commits operations with the inventory's allocation guard. Returns false after a concurrent change. */
const commitGuarded = async (
  context: Pick<ServiceContext, 'etcd'>,
  { inventory, ops }: { readonly inventory: VmInventory; readonly ops: readonly Op[] },
  signal: AbortSignal,
): Promise<boolean> => {
  const { compares, then } = inventory.allocationGuard;
  return (await commit({ etcd: context.etcd }, { compares, then: [...then, ...ops] }, { signal })).ok;
};

/** Creates the API operations that change networks. Each one retries after a concurrent change. */
const createNetworkMutations = (context: NetworksContext, deps: MutationDeps) => {
  const { clock, events } = context;
  const { store, rulesStore, vms, describeAll, updateFilters } = deps;
  const write = (inventory: VmInventory, ops: readonly Op[], signal: AbortSignal) =>
    commitGuarded(context, { inventory, ops }, signal);
  return {
    /** Creates a network. Throws `INVALID_INPUT`, `IN_USE` or `QUOTA_EXCEEDED`. */
    create: async (
      input: CreateNetworkInput,
      { actor, audit, idempotency, signal }: AuditedMutationContext,
    ): Promise<Network> => {
      const { name } = input;
      const id = idempotency.seed('network').toString('hex', 0, 12);
      audit.change({ target: name });
      for (;;) {
        const inventory = await vms.inventory(signal);
        const { records, networks, unreadable } = await store.all(signal);
        const existing = records.find((record) => record.id === id);
        if (existing) return (await describeAll([existing], signal))[0] as Network;
        if ([...networks.map((network) => network.name), ...unreadable].includes(name))
          throw new AppError('IN_USE', { message: `network ${name} already exists`, hint: 'Choose a different name.' });
        if (records.length >= MAX_NETWORKS) throw tooManyNetworksError();
        const project = getProjectOf(name);
        requireFreeShare(store.cache.all(), { project, clusterLimit: MAX_NETWORKS, nouns: 'networks' });
        const allocationGuard = await admitToProject(
          context.resources,
          { project, allocationGuard: inventory.allocationGuard },
          signal,
        );
        const plan = planNetwork(input, networks, listHostRoutes(deps.listNodes()));
        audit.change({ after: plan });
        const record: NetworkRecord = {
          ...plan,
          v: 1,
          id,
          metadata: { createdBySet: actor.manifestSet },
          createdAt: new Date(clock.now()).toISOString(),
          createdBy: actor.name,
        };
        const event = await events.toPut(
          { type: 'network.created', subject: name, detail: describeNetwork(plan) },
          signal,
        );
        const rules = await copyDenyRules(rulesStore, record, signal);
        if (!(await write({ ...inventory, allocationGuard }, [store.put(record), ...rules, event], signal))) continue;
        if (rules.length > 0) updateFilters();
        return (await describeAll([record], signal))[0] as Network;
      }
    },
    /** Replaces the rules of an overlay network. Throws `NOT_FOUND`, or `INVALID_INPUT` for a bridge network. */
    setRules: async (
      { name, ...rules }: SetNetworkRulesInput,
      { actor, audit, signal }: AuditedMutationContext,
    ): Promise<Network> => {
      audit.change({ target: name });
      for (;;) {
        const inventory = await vms.inventory(signal);
        const network = requireOverlay(requireNetwork(name, (await store.all(signal)).networks));
        audit.change({ before: (await rulesStore.all({ signal })).byNetwork.get(name) ?? NO_RULES, after: rules });
        const event = await events.toPut(
          { type: 'network.rules-changed', subject: name, detail: `Changed by ${actor.name}` },
          signal,
        );
        if (!(await write(inventory, [rulesStore.put(name, rules), event], signal))) continue;
        updateFilters();
        return (await describeAll([network], signal))[0] as Network;
      }
    },
    /** Deletes a network that no VM uses. Throws `NOT_FOUND`, `IN_USE` or `INVALID_INPUT`. */
    remove: async (
      { name }: { readonly name: string },
      { actor, audit, idempotency, signal }: AuditedMutationContext,
    ) => {
      audit.change({ target: name });
      if (getLocalName(name) === DEFAULT_NETWORK.name)
        throw new AppError('INVALID_INPUT', { message: `network ${name} is built in and cannot be deleted` });
      for (;;) {
        const inventory = await vms.inventory(signal);
        const { records, unreadable } = await store.all(signal);
        if (idempotency.isRetry && !unreadable.includes(name) && !records.some((record) => record.name === name))
          return { name };
        if (!unreadable.includes(name)) audit.change({ before: requireNetwork(name, records) });
        requireNoBalancers(name, await createLoadBalancersStore(context.resources).read(signal));
        const users = [
          ...new Set(listAttachedVms(name, inventory).map((vm) => vm.name)),
          ...inventory.unreadable.map((vm) => `possibly ${isSameProject(vm, name) ? vm : 'a VM of another project'}`),
        ];
        if (users.length > 0)
          throw new AppError('IN_USE', {
            message: `network ${name} is in use by these VMs: ${users.slice(0, 10).join(', ')}`,
            data: { name },
          });
        const event = await events.toPut(
          { type: 'network.deleted', subject: name, detail: `Deleted by ${actor.name}` },
          signal,
        );
        if (await write(inventory, [...store.remove(name), rulesStore.remove(name), event], signal)) return { name };
      }
    },
  };
};

/**
 * Returns the operations that give a new overlay network the deny rules of its project's default network. Otherwise, a
 * developer could avoid those rules by creating a network.
 */
const copyDenyRules = async (
  rulesStore: MutationDeps['rulesStore'],
  { name, type }: NetworkRecord,
  signal: AbortSignal,
): Promise<Op[]> => {
  const { byNetwork } = await rulesStore.all({ signal });
  const { deny } = byNetwork.get(toFullName(DEFAULT_NETWORK.name, getProjectOf(name))) ?? NO_RULES;
  return type === 'overlay' && deny.length > 0 ? [rulesStore.put(name, { allow: [], deny })] : [];
};

const createBridgeQueries = ({ clock, signal: serviceSignal }: NetworksContext, { links }: FilterSources) => {
  const cache = new Map<string, { readonly bridges: NodeBridges | null; readonly atMs: number }>();
  /** Returns a node's bridges, or null if the node does not respond. */
  const fetchBridges = (node: string, signal: AbortSignal): Promise<NodeBridges | null> =>
    links
      .call({ node, call: networkCalls.bridges }, {}, { signal: withTimeout(signal, links.statusTimeoutMs(node)) })
      .catch(() => null);

  const readBridges = createNodeQueryCache({ clock, links, signal: serviceSignal }, (node, signal) =>
    links.call({ node, call: networkCalls.bridges }, {}, { signal }),
  );
  const fetchAllBridges = async (networks: readonly NetworkPlan[], maxAgeMs: number) => {
    if (!networks.some(({ type }) => type === 'bridge')) return [];
    const answers = await readBridges(maxAgeMs);
    return [...links.connectedNodes()].sort().map((node) => ({ node, bridges: answers.get(node)?.bridges ?? null }));
  };

  /** Like `fetchBridges`, but reuses a response that is less than `maxAgeMs` old. */
  const getBridges = async (node: string, { maxAgeMs, signal }: { maxAgeMs: number; signal: AbortSignal }) => {
    const cached = cache.get(node);
    if (cached !== undefined && clock.monotonic() - cached.atMs < maxAgeMs) return cached.bridges;
    const bridges = await fetchBridges(node, signal);
    signal.throwIfAborted();
    cache.set(node, { bridges, atMs: clock.monotonic() });
    return bridges;
  };

  return { getBridges, fetchAllBridges };
};

const requireOverlay = (network: NetworkPlan): NetworkPlan => {
  if (network.type === 'overlay') return network;
  throw new AppError('INVALID_INPUT', {
    message: `${network.name} is a bridge network, and outbound rules apply only to overlay networks`,
    hint: 'Enable security groups on the NICs, or use a firewall in the physical network.',
  });
};

/** Generates a locally administered MAC address that starts with 52:54, like QEMU's default addresses. */
const newMac = (): string =>
  ['52', '54', ...[...randomBytes(4)].map((byte) => byte.toString(16).padStart(2, '0'))].join(':');

const requireNetwork = (name: string, networks: readonly NetworkPlan[]): NetworkPlan => {
  const found = networks.find((network) => network.name === name);
  if (found) return found;
  throw new AppError('NOT_FOUND', {
    message: `network ${name} does not exist`,
    hint: 'Run "quorate network list" to list the networks.',
    data: { name },
  });
};

const describeNetwork = ({ bridge, cidr }: NetworkPlan): string =>
  bridge === null ? `Overlay network with subnet ${cidr}` : `Bridge network on ${bridge}`;

const tooManyNetworksError = (): AppError =>
  new AppError('QUOTA_EXCEEDED', {
    message: `the limit of ${MAX_NETWORKS} networks has been reached`,
    hint: 'Delete an unused network with "quorate network delete NAME".',
  });
