/**
 * The network service. It manages the networks, and assigns the MAC address, IP address and port forwards of each NIC.
 * It never configures a host's networking, which is the job of the node's agent. See DESIGN.md.
 */

import { randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { type NetworkTopology, networkKind, type UpdateNetworkInput } from '@quorate/core/api/networks';
import type { NicRequest } from '@quorate/core/api/vm-spec';
import { AppError } from '@quorate/core/errors/app-error';
import type { EventType, NewEvent } from '@quorate/core/events/event';
import { getDefaultNetwork, type NetworkPlan, planNics } from '@quorate/core/networks/network';
import { networkCalls } from '@quorate/core/networks/network-calls';
import type { NodeBridges } from '@quorate/core/networks/nic-options';
import { DEFAULT_PROJECT, getLabelFields } from '@quorate/core/resources/metadata';
import { resolveNetworkName } from '@quorate/core/resources/references';
import { advice, step } from '@quorate/core/steps/advice';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../platform/context';
import type { Txn } from '../../platform/store/txn';
import { createNodeQueryCache } from '../nodes/query-cache';
import { createBasicResourceService, type ResourceService } from '../resources/api/service';
import { builtInError, getBuiltInFields, notFoundError, type ResourceWriter } from '../resources/api/writer';
import { createLoadBalancersStore } from '../resources/definitions/load-balancer';
import {
  createNetworksStore,
  isDefaultNetwork,
  type NetworkRecord,
  networkResource,
  omitEmptyRules,
} from '../resources/definitions/network';
import { createProjectsStore } from '../resources/definitions/project';
import { createVmsStore, type VmInventory } from '../resources/definitions/vm';
import { type BridgeReports, requireMtuFits, withBridgeMtu } from './bridge-mtu';
import { describeNetwork, listAttachedVms, toNetworkPlan } from './describe';
import { type FilterSources, type FilterUpdatesContext, startFilterUpdates } from './filter-updates';
import { requireNoBalancerConflict, requireNoBalancers, withBalancerAddresses } from './load-balancers/conflicts';
import { type OverlayDeps, startOverlayControl } from './overlay-control';
import { listHostRoutes, planNetwork, planNetworkSettings, warnAboutOverlaps } from './plan-network';
import { startNetworkReports } from './reports';
import type { StateUpdatesContext } from './state-updates';
import type { ReportingNode } from './topology';

const MAX_NETWORKS = 500;
const BRIDGES_MAX_AGE_MS = 10_000;

type NetworksContext = FilterUpdatesContext &
  StateUpdatesContext &
  Pick<ServiceContext, 'etcd' | 'resources' | 'events'>;
type NicsRequest = Omit<Parameters<typeof planNics>[0], 'newMac' | 'requests'> & {
  readonly requests: readonly (NicRequest & { readonly slot?: number })[];
};

/** Creates the network service, and starts sending the filters and the network state to the nodes. */
export const startNetworksService = (context: NetworksContext, sources: FilterSources & OverlayDeps) => {
  const { getBridges, fetchAllBridges, readBridgeReports } = createBridgeQueries(context, sources);
  const reports = startNetworkReports(context, sources.links);
  const { readProtection, getFilterError } = startFilterUpdates(context, sources, reports);
  const { listNodes, getTopology, ...nodeQueries } = startOverlayControl(context, {
    ...sources,
    reports,
    getFilterError,
  });
  const { enforcement } = nodeQueries;
  const store = createNetworksStore(context.resources);
  const startedAt = new Date(context.clock.now()).toISOString();
  // The creation of the default project is not stored, so its network is known only since this replica has started.
  const getProjectCreation = (project: string): string =>
    createProjectsStore(context.resources).cache.get(project)?.metadata.createdAt ?? startedAt;
  const { service, writer } = createBasicResourceService(context, networkResource, {
    maxCount: MAX_NETWORKS,
    canUpdateBuiltIn: true,
    listBuiltIn: async (signal) =>
      (await store.all(signal))
        .filter(({ name }) => isDefaultNetwork(name))
        .map((network) => ({ ...network, ...getBuiltInFields(networkKind, network.name) })),
    prepareSetMetadata: ({ name, value }) =>
      isDefaultNetwork(name) ? Promise.reject(builtInError(networkKind, name)) : value,
    prepareDescribe: async (networks, signal, operation) => {
      const records = networks.map(({ value }) => value);
      const awaited = operation === 'get' ? networks.map(({ metadata }) => metadata) : [];
      const [vms, nodeBridges, getEnforcement] = await Promise.all([
        createVmsStore(context.resources).read(signal),
        fetchAllBridges(records, 0),
        enforcement.prepareStatus('network', awaited, signal),
      ]);
      return (network) => describeNetwork(network, { vms: vms.all(), nodeBridges, getEnforcement, getProjectCreation });
    },
    subscribe: (listener) => {
      const subscriptions = [enforcement.subscribe('network', listener), subscribeToProjects(context, listener)];
      return () => subscriptions.forEach((unsubscribe) => void unsubscribe());
    },
  });

  return {
    ...service,
    ...createNetworkMutations(context, { writer, get: service.get, listNodes, readBridgeReports }),
    /** Returns a network with its nodes and load balancers. Throws `NOT_FOUND`. */
    topology: async (name: string, signal: AbortSignal): Promise<NetworkTopology> =>
      getTopology(await service.get(name, signal), signal),
    ...nodeQueries,
    readProtection,

    /**
     * Returns a function that lists a node's networks. A bridge network counts only if the node has recently reported the
     * bridge.
     */
    getNetworksByNode: async (signal: AbortSignal): Promise<(node: string) => readonly string[]> => {
      const networks = await store.all(signal);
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
      const [all, balancers] = await Promise.all([
        store.all(signal),
        createLoadBalancersStore(context.resources).read(signal),
      ]);
      const { project } = vm;
      const networks = [...all, getDefaultNetwork(project)];
      const findType = (name: string) => store.cache.get(name)?.value.type;
      const named = requests.map((nic) => ({ ...nic, network: resolveNetworkName(nic.network, project, findType) }));
      const resolved = named.map((nic) => ({ ...nic, network: toNetworkPlan(requireNetwork(nic.network, networks)) }));
      requireNoBalancerConflict(vm, named, balancers);
      return planNics({ ...vm, addresses: withBalancerAddresses(vm.addresses, balancers), requests: resolved, newMac });
    },
    getBridges,
    /** Lists all networks, including the default networks. */
    places: (signal: AbortSignal): Promise<readonly NetworkPlan[]> => store.all(signal),
  };
};
export type NetworksService = ReturnType<typeof startNetworksService>;

/** A project has a default network, and decides which bridge networks its members see. */
const subscribeToProjects = ({ resources }: NetworksContext, listener: (change: { readonly name: string }) => void) =>
  createProjectsStore(resources).subscribe(({ name, before, after }) => {
    if (before === undefined || after === undefined) listener(getDefaultNetwork(name));
    if (isDeepStrictEqual(before?.value.spec.bridges ?? [], after?.value.spec.bridges ?? [])) return;
    for (const network of createNetworksStore(resources).cache.all())
      if (network.value.type === 'bridge') listener(network);
  });

type Service = ResourceService<typeof networkKind>;
type CreateInput = Parameters<Service['create']>[0];
type MutationDeps = Pick<Service, 'get'> & {
  readonly writer: ResourceWriter<NetworkRecord>;
  readonly listNodes: () => readonly ReportingNode[];
  readonly readBridgeReports: (network: NetworkPlan) => Promise<BridgeReports>;
};

/** Creates the API operations that change networks. Each plan reads the allocation guard before the other networks. */
export const createNetworkMutations = (
  { events, resources }: NetworksContext,
  { writer, get, listNodes, readBridgeReports }: MutationDeps,
) => {
  const store = createNetworksStore(resources);
  const vms = createVmsStore(resources);
  const withEvent = async (guard: Txn, event: NewEvent, signal: AbortSignal): Promise<Txn> => ({
    compares: guard.compares,
    then: [...guard.then, await events.toPut(event, signal)],
  });
  const planCreation = async (
    { metadata: { name, project = DEFAULT_PROJECT }, spec }: CreateInput,
    signal: AbortSignal,
  ) => {
    const requested = planNetwork({ ...spec, name, project }, await store.all(signal), listHostRoutes(listNodes()));
    return withBridgeMtu(requested, await readBridgeReports(requested));
  };
  const changeSettings = async (
    current: NetworkRecord,
    changes: UpdateNetworkInput['spec'],
    inventory: VmInventory,
  ) => {
    const requested = planNetworkSettings(current, changes);
    const reports = changes.mtu === undefined ? [] : await readBridgeReports(requested);
    const plan = withBridgeMtu(requested, reports);
    requireMtuFits(plan, reports, listAttachedVms(current.name, inventory.vms));
    const { dns: _dns, searchDomains: _searchDomains, mtu: _mtu, ...kept } = current;
    return { ...kept, ...plan };
  };
  const mutations: Pick<Service, 'create' | 'update' | 'delete'> = {
    create: async (input, mutation) => {
      const { metadata, spec } = input;
      const { signal } = mutation;
      const { name, value } = await writer.create(metadata, mutation, async (fields) => {
        const { allocationGuard } = await vms.inventory(signal);
        const plan = await planCreation(input, signal);
        // Without the deny rules of the default network, a developer could avoid those rules by creating a network.
        const deny = plan.type === 'overlay' ? (store.getBuiltIn(fields.project).rules?.deny ?? []) : [];
        const rules = omitEmptyRules(spec.rules ?? { allow: [], deny });
        if (rules !== undefined) requireOverlay(plan);
        const event = toEvent('network.created', { ...fields, ...plan }, summarizeNetwork(plan));
        return { record: { ...fields, ...plan, rules }, ...(await withEvent(allocationGuard, event, signal)) };
      });
      const warnings = warnAboutOverlaps(value, await store.all(signal));
      return { ...(await get(name, signal)), ...(warnings.length > 0 && { warnings }) };
    },
    update: async (input, mutation) => {
      const { actor, signal } = mutation;
      if ((await store.read(signal)).unreadable().includes(input.name)) throw unreadableError(input.name);
      await writer.update(input, mutation, async ({ name, value, metadata }) => {
        const { rules, ...settings } = input.spec;
        if (rules !== undefined) requireOverlay(value);
        if (isDefaultNetwork(name) && !isDeepStrictEqual(getLabelFields(value.metadata), getLabelFields(metadata)))
          throw builtInError(networkKind, name);
        const inventory = await vms.inventory(signal);
        const hasSettings = Object.values(settings).some((setting) => setting !== undefined);
        const changed = hasSettings ? await changeSettings(value, settings, inventory) : value;
        const type = hasSettings ? 'network.updated' : 'network.rules-changed';
        const event = toEvent(type, value, `Changed by ${actor.name}`);
        const record = { ...changed, rules: omitEmptyRules(rules ?? value.rules) };
        return { record, ...(await withEvent(inventory.allocationGuard, event, signal)) };
      });
      return get(input.name, signal);
    },
    delete: async (input, mutation) => {
      const { name } = input;
      const { actor, signal } = mutation;
      await writer.delete(input, mutation, async (current) => {
        const guard = await requireUnused(resources, { name, project: current?.value.project }, signal);
        const event = isDefaultNetwork(name)
          ? toEvent('network.rules-changed', { name }, `Reset by ${actor.name}`)
          : toEvent('network.deleted', current?.value ?? { name }, `Deleted by ${actor.name}`);
        return withEvent(guard, event, signal);
      });
      return { name };
    },
  };
  return {
    ...mutations,
    /** Returns the warnings of `create`, or throws the errors of `planNetwork`. It changes nothing. */
    planCreate: async (input: CreateInput, signal: AbortSignal) => ({
      warnings: warnAboutOverlaps(await planCreation(input, signal), await store.all(signal)),
    }),
    checkDelete: (name: string, signal: AbortSignal): Promise<void> =>
      writer.checkDelete(name, signal, (current) =>
        requireUnused(resources, { name, project: current?.value.project }, signal),
      ),
  };
};

const unreadableError = (name: string): AppError =>
  new AppError('RECORD_UNREADABLE', {
    message: `the record of network ${name} cannot be read`,
    hint: isDefaultNetwork(name)
      ? advice`Reset the network with ${step('delete-network', name)}, and then set its rules again. Its VMs stay attached, and have no deny rules in between.`
      : advice`Remove its NICs and load balancers, run ${step('delete-network', name)}, and create the network again.`,
    data: { name },
  });

/** The events of a bridge network, or of a network whose record is unreadable, belong to the cluster. */
const toEvent = (
  type: EventType,
  network: { readonly name: string; readonly type?: string; readonly project?: string },
  detail: string,
): NewEvent => ({
  type,
  subject: network.name,
  project: network.type === 'overlay' ? (network.project ?? null) : null,
  detail,
});

/** Throws `IN_USE` if a VM or a load balancer is in the network. Returns the guard that keeps the check valid. */
const requireUnused = async (
  resources: NetworksContext['resources'],
  { name, project }: { readonly name: string; readonly project: string | undefined },
  signal: AbortSignal,
): Promise<Txn> => {
  const store = createVmsStore(resources);
  const { vms, allocationGuard } = await store.inventory(signal);
  // A default network exists without its record, so its VMs and load balancers are not affected.
  if (isDefaultNetwork(name)) return allocationGuard;
  requireNoBalancers(name, await createLoadBalancersStore(resources).read(signal));
  const unreadable = store.cache
    .unreadableWithProjects()
    .map((vm) => `possibly ${vm.project === project ? vm.name : 'a VM of another project'}`);
  const users = [...new Set(listAttachedVms(name, vms).map((vm) => vm.name)), ...unreadable];
  if (users.length === 0) return allocationGuard;
  throw new AppError('IN_USE', {
    message: `network ${name} is in use by these VMs: ${users.slice(0, 10).join(', ')}`,
    data: { name },
  });
};

const createBridgeQueries = ({ clock, signal: serviceSignal }: NetworksContext, { links, nodes }: FilterSources) => {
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

  /** Asks all nodes for their bridges. The result is empty for an overlay network. */
  const readBridgeReports = async ({ bridge }: NetworkPlan): Promise<BridgeReports> => {
    if (bridge === null) return [];
    const responses = await readBridges(0);
    return (await nodes(serviceSignal)).map((info) => ({
      ...info,
      node: info.name,
      details: responses.get(info.name)?.details ?? [],
    }));
  };

  return { getBridges, fetchAllBridges, readBridgeReports };
};

const requireOverlay = (network: NetworkPlan): void => {
  if (network.type === 'overlay') return;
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
  throw notFoundError(networkKind, name);
};

const summarizeNetwork = ({ bridge, cidr }: NetworkPlan): string =>
  bridge === null ? `Overlay network with subnet ${cidr}` : `Bridge network on ${bridge}`;
