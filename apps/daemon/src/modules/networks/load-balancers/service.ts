/** The load balancer service: the API operations, the health check and the metrics. See DESIGN.md. */

import type { NodeLinks } from '@quorate/agent/client/links';
import type { loadBalancerKind, PlanBackendsInput } from '@quorate/core/api/load-balancers';
import { networkKind } from '@quorate/core/api/networks';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import { AppError } from '@quorate/core/errors/app-error';
import type { PublishedFacts } from '@quorate/core/health/catalog';
import { type LoadBalancerSpec, listBackends, planBackends } from '@quorate/core/networks/load-balancer';
import type { NetworkPlan } from '@quorate/core/networks/network';
import type { NodeInfo } from '@quorate/core/nodes/node';
import type { Condition, Metadata } from '@quorate/core/resources/metadata';
import { resolveNetworkName } from '@quorate/core/resources/references';
import { advice, step } from '@quorate/core/steps/advice';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import type { Resource } from '../../../platform/resources/resource-store';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import { admitToProject } from '../../resources/admission/admission';
import { createResourceService, type SpecChange } from '../../resources/api/service';
import { notFoundError } from '../../resources/api/writer';
import {
  createLoadBalancersStore,
  type LoadBalancerRecord,
  type LoadBalancersStore,
  loadBalancerResource,
} from '../../resources/definitions/load-balancer';
import { createVmsStore, type VmResource } from '../../resources/definitions/vm';
import { planAddress, requireFreeNameAndPort } from './conflicts';
import { type ClusterView, describeLoadBalancer, renderLoadBalancerMetrics } from './describe';
import { createMonitor, type MonitorContext } from './monitor';
import { chooseOwner } from './owner';
import { requirePublishablePort } from './published-port';

type Context = MonitorContext & Pick<ServiceContext, 'config' | 'gate' | 'observer' | 'signal' | 'untilServing'>;
type Deps = {
  readonly links: Pick<NodeLinks, 'call' | 'statusTimeoutMs'>;
  /** Returns the nodes from the watch cache. */
  readonly nodes: () => readonly NodeInfo[];
  readonly listNetworks: (signal: AbortSignal) => Promise<readonly NetworkPlan[]>;
  /** Says whether the nodes enforce a load balancer's settings. See `../enforcement.ts`. */
  readonly enforcement: {
    readonly prepareStatus: (
      kind: 'balancer',
      awaited: readonly Metadata[],
      signal: AbortSignal,
    ) => Promise<(target: Metadata) => { condition: Condition; observedGeneration: number }>;
    readonly subscribe: (kind: 'balancer', listener: (change: { readonly name: string }) => void) => () => void;
  };
  readonly publishProblems: (problems: Partial<PublishedFacts>) => void;
  /** Names the replicas that should hold the virtual IP. An empty list means any replica. */
  readonly preferVirtualIpHolders: (replicas: readonly string[]) => void;
};

const MAX_LOAD_BALANCERS = 1_000;
const MONITOR_INTERVAL_MS = 2_000;

/** Creates the service and starts its loop, which runs until the replica stops. */
export const startLoadBalancersService = (context: Context, deps: Deps) => {
  const { config, gate, logger, observer } = context;
  const store = createLoadBalancersStore(context.resources);
  const vms = createVmsStore(context.resources);
  const monitor = createMonitor(context, deps.links);
  const getCluster = (): ClusterView => ({
    vms: vms.cache.all(),
    nodes: deps.nodes(),
    virtualIps: getVirtualIpAddresses(config.virtual_ip),
  });
  const describe = (balancer: Resource<LoadBalancerRecord>) =>
    describeLoadBalancer(balancer, store.cache.status(balancer.name).report, getCluster());

  let isLoaded = false;
  const run = async (signal: AbortSignal): Promise<void> => {
    await context.untilServing(signal);
    if (!isLoaded) {
      // A cluster without nodes does not need the caches, whose watch receives every write.
      if (deps.nodes().length === 0) return;
      await Promise.all([store.read(signal), vms.read(signal)]);
      isLoaded = true;
    }
    const balancers = store.cache.all();
    const hasPublishedPort = balancers.some(({ value }) => value.spec.published !== null);
    const holders = hasPublishedPort ? deps.nodes().filter((node) => node.isReplica && node.isAlive) : [];
    deps.preferVirtualIpHolders(holders.map(({ name }) => name));
    deps.publishProblems({ LOAD_BALANCER_UNHEALTHY: findProblems(store.cache, vms.cache.all()) });
    const isLeader = observer.feed.get().members.some((member) => member.isSelf && member.isLeader);
    if (balancers.length > 0 && isLeader && gate.isOpen()) await monitor(getCluster(), signal);
  };
  const pause = { until: observer.changes, unless: () => store.cache.all().length > 0 };
  runLoop({ name: 'load-balancers', everyMs: MONITOR_INTERVAL_MS, pause, signal: context.signal, logger, run });

  const resourceApi = createResourceService(context, loadBalancerResource, {
    maxCount: MAX_LOAD_BALANCERS,
    getAuditedSpec: ({ spec, address }) => ({ ...spec, address }),
    planSave: createSavePlanner(context, deps),
    prepareDescribe: async (balancers, signal, operation) => {
      const awaited = operation === 'get' ? balancers.map(({ metadata }) => metadata) : [];
      const [getEnforcement] = await Promise.all([
        deps.enforcement.prepareStatus('balancer', awaited, signal),
        vms.read(signal),
      ]);
      return (balancer) => {
        const { condition, observedGeneration } = getEnforcement(balancer.metadata);
        const conditions = [condition, ...store.cache.status(balancer.name).conditions];
        return { status: { ...describe(balancer), conditions, observedGeneration } };
      };
    },
    subscribe: (listener) => deps.enforcement.subscribe('balancer', listener),
  });
  return {
    api: {
      ...resourceApi,
      /** `network` is a full name. Throws `NOT_FOUND`, or `INVALID_INPUT` for a bridge network. */
      planBackends: async ({ network, selector }: PlanBackendsInput, signal: AbortSignal) => {
        const networks = await deps.listNetworks(signal);
        const project = networks.find(({ name }) => name === network)?.project;
        if (project === undefined) throw notFoundError(networkKind, network);
        requireOverlay(networks, network, project);
        return planBackends({ project, network, selector }, (await vms.read(signal)).all());
      },
    },
    metricsText: () =>
      renderLoadBalancerMetrics(store.cache.all().map((balancer) => ({ name: balancer.name, ...describe(balancer) }))),
  };
};

/** A single backend that is down is not a problem, because a load balancer exists to tolerate that. */
const findProblems = (cache: LoadBalancersStore['cache'], vms: readonly VmResource[]) =>
  cache.all().flatMap((balancer): PublishedFacts['LOAD_BALANCER_UNHEALTHY'] => {
    const { conditions, report } = cache.status(balancer.name);
    const ready = conditions.find(({ type }) => type === 'Ready');
    if (ready === undefined || (ready.status !== 'false' && !report?.nodeErrors.length)) return [];
    const selected = new Set(listBackends(balancer, vms).map(({ vm }) => vm));
    const backends = vms.filter(({ name, value }) => selected.has(name) && value.desired === 'running');
    const hosts = new Set(
      [...backends.map(({ value }) => value), ...(report?.nodeErrors ?? [])].map(({ node }) => node),
    );
    return [{ name: balancer.name, reason: ready.message, vms: backends.map(({ name }) => name), hosts: [...hosts] }];
  });

const toDemand = ({ published }: LoadBalancerSpec) => ({
  publishedPorts: published === null ? [] : [published.port],
});

/** Returns the function that validates a spec, and chooses the address and the first owner. */
const createSavePlanner = ({ clock, config, resources }: Context, deps: Deps) => {
  const store = createLoadBalancersStore(resources);
  const vms = createVmsStore(resources);
  /** A request checks its port only once, because a slow check makes another conflict more likely. */
  const withCheckedPort = new WeakSet<AuditedMutationContext>();
  return async (
    { fields, current }: SpecChange<typeof loadBalancerKind, LoadBalancerRecord>,
    mutation: AuditedMutationContext,
  ) => {
    const { name, project } = fields;
    const { signal } = mutation;
    const { allocationGuard, vms: records } = await vms.inventory(signal);
    const [balancers, networks] = await Promise.all([store.read(signal), deps.listNetworks(signal)]);
    const change = { before: current ? toDemand(current.value.spec) : undefined, after: toDemand(fields.spec) };
    const guard = await admitToProject(resources, { project, ...change, allocationGuard }, signal);
    const network = requireOverlay(networks, fields.spec.network, project);
    const spec = { ...fields.spec, network: network.name };
    const cluster = { network, balancers, vms: records.map(({ value }) => value.spec) };
    requireFreeNameAndPort({ name, project, spec }, cluster);
    const address = planAddress({ name, project, spec }, cluster);
    const port = spec.published?.port;
    if (port !== undefined && port !== current?.value.spec.published?.port && !withCheckedPort.has(mutation)) {
      await requirePublishablePort({ clock, config, links: deps.links, nodes: deps.nodes() }, port, signal);
      withCheckedPort.add(mutation);
    }
    const owners = balancers.all().map(({ value }) => value.owner);
    const owner = current
      ? current.value.owner
      : chooseOwner(null, { nodes: deps.nodes(), owners, nowMs: clock.now() });
    return { record: { ...fields, spec, address, owner }, ...guard };
  };
};

const requireOverlay = (networks: readonly NetworkPlan[], reference: string, project: string): NetworkPlan => {
  const find = (fullName: string) => networks.find((candidate) => candidate.name === fullName);
  const name = resolveNetworkName(reference, project, (other) => find(other)?.type);
  const network = find(name);
  if (network === undefined) throw notFoundError(networkKind, name);
  if (network.type !== 'bridge') return network;
  throw new AppError('INVALID_INPUT', {
    message: `a load balancer requires an overlay network, but ${name} is a bridge network`,
    hint: advice`Run ${step('list-networks')} to list the networks.`,
  });
};
