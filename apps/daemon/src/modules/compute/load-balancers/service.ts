/** The load balancer service: the API operations, the health check and the metrics. See DESIGN.md. */
import type { NodeLinks } from '@quorate/agent/client/links';
import type { CreateLoadBalancerInput, LoadBalancer, UpdateLoadBalancerInput } from '@quorate/core/api/load-balancers';
import type { NetworkPlan } from '@quorate/core/compute/network';
import type { NodeInfo } from '@quorate/core/compute/node';
import { getVirtualIpAddresses } from '@quorate/core/config/virtual-ip';
import { AppError } from '@quorate/core/errors/app-error';
import type { ComputeFacts } from '@quorate/core/health/compute-messages';
import { getLabelFields } from '@quorate/core/resources/metadata';
import { getProjectOf } from '@quorate/core/resources/names';
import { resolveNetworkName } from '@quorate/core/resources/references';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { type AuditedMutationContext, commit } from '../../../platform/store/txn';
import { admitToProject, requireFreeShare } from '../admission/admission';
import {
  createLoadBalancersStore,
  type LoadBalancerRecord,
  type LoadBalancersStore,
} from '../definitions/load-balancer';
import { createVmsStore } from '../definitions/vm';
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
  readonly publishProblems: (problems: Partial<ComputeFacts>) => void;
  /** Names the replicas that should hold the virtual IP. An empty list means any replica. */
  readonly preferVirtualIpHolders: (replicas: readonly string[]) => void;
};
/** Returns the fields that a change does not compute, or null if an earlier attempt has written the change. */
type Prepare = (cache: LoadBalancersStore['cache']) => Omit<LoadBalancerRecord, 'address' | 'spec'> | null;

const MAX_LOAD_BALANCERS = 200;
const MONITOR_INTERVAL_MS = 2_000;

/** Creates the service and starts its loop, which runs until the replica stops. */
export const startLoadBalancersService = (context: Context, deps: Deps) => {
  const { config, gate, logger, observer } = context;
  const store = createLoadBalancersStore(context.resources);
  const vms = createVmsStore(context.resources);
  const monitor = createMonitor(context, deps.links);
  const virtualIps = getVirtualIpAddresses(config.virtual_ip);
  const getCluster = (): ClusterView => ({ vms: vms.cache.all(), nodes: deps.nodes(), virtualIps });
  const readCaches = (signal: AbortSignal) => Promise.all([store.read(signal), vms.read(signal)]);
  const describe = (name: string): LoadBalancer =>
    describeLoadBalancer(requireBalancer(store.cache, name), store.cache.status(name).report, getCluster());
  const describeAll = (): LoadBalancer[] => store.cache.all().map(({ name }) => describe(name));
  const get = (name: string, signal: AbortSignal) => readCaches(signal).then(() => describe(name));

  let isLoaded = false;
  const run = async (signal: AbortSignal): Promise<void> => {
    await context.untilServing(signal);
    if (!isLoaded) {
      // A cluster without nodes does not need the caches, whose watch receives every write.
      if (deps.nodes().length === 0) return;
      await readCaches(signal);
      isLoaded = true;
    }
    const balancers = store.cache.all();
    const hasPublishedPort = balancers.some(({ value }) => value.spec.published !== null);
    const holders = hasPublishedPort ? deps.nodes().filter((node) => node.isReplica && node.isAlive) : [];
    deps.preferVirtualIpHolders(holders.map(({ name }) => name));
    deps.publishProblems({ LOAD_BALANCER_UNHEALTHY: findProblems(store.cache) });
    const isLeader = observer.feed.get().members.some((member) => member.isSelf && member.isLeader);
    if (balancers.length > 0 && isLeader && gate.isOpen()) await monitor(getCluster(), signal);
  };
  runLoop({ name: 'load-balancers', everyMs: MONITOR_INTERVAL_MS, signal: context.signal, logger, run });

  return {
    api: {
      list: (signal: AbortSignal) => readCaches(signal).then(describeAll),
      /** Returns one load balancer. Throws `NOT_FOUND`. */
      get,
      ...createMutations(context, deps, get),
    },
    metricsText: () => renderLoadBalancerMetrics(describeAll()),
  };
};
export type LoadBalancersApi = ReturnType<typeof startLoadBalancersService>['api'];

/** A single backend that is down is not a problem, because a load balancer exists to tolerate that. */
const findProblems = (cache: LoadBalancersStore['cache']): ComputeFacts['LOAD_BALANCER_UNHEALTHY'] =>
  cache.all().flatMap(({ name }) => {
    const { conditions, report } = cache.status(name);
    const ready = conditions.find(({ type }) => type === 'Ready');
    return ready && (ready.status === 'false' || report?.nodeErrors.length) ? [{ name, reason: ready.message }] : [];
  });

const toDemand = ({ published }: CreateLoadBalancerInput['spec']) => ({
  publishedPorts: published === null ? [] : [published.port],
});

/** Returns the function that validates and writes a spec. That function retries after a concurrent change. */
const createSave = ({ clock, config, etcd, resources }: Context, deps: Deps) => {
  const store = createLoadBalancersStore(resources);
  const vms = createVmsStore(resources);
  return async (input: CreateLoadBalancerInput, { audit, signal }: AuditedMutationContext, prepare: Prepare) => {
    const { name } = input;
    audit.change({ target: name });
    let checkedPort: number | undefined;
    for (;;) {
      const { allocationGuard, vms: records } = await vms.inventory(signal);
      const [balancers, networks] = await Promise.all([store.read(signal), deps.listNetworks(signal)]);
      const current = balancers.get(name);
      const base = prepare(balancers);
      if (base === null) return;
      const project = getProjectOf(name);
      if (current === undefined)
        requireFreeShare(balancers.all(), { project, clusterLimit: MAX_LOAD_BALANCERS, nouns: 'load balancers' });
      const change = { before: current && toDemand(current.value.spec), after: toDemand(input.spec) };
      const guard = await admitToProject(resources, { project, ...change, allocationGuard }, signal);
      const network = requireOverlay(networks, input);
      const spec = { ...input.spec, network: network.name };
      const cluster = { network, balancers, vms: records.map(({ value }) => value.spec) };
      requireFreeNameAndPort({ name, spec }, cluster);
      const address = planAddress({ name, spec }, cluster);
      const port = spec.published?.port;
      if (port !== undefined && port !== checkedPort && port !== current?.value.spec.published?.port) {
        await requirePublishablePort({ clock, config, links: deps.links, nodes: deps.nodes() }, port, signal);
        checkedPort = port;
      }
      const { labels = base.metadata?.labels ?? {}, description = base.metadata?.description ?? '' } = input;
      const record = { ...base, spec, address, metadata: { ...base.metadata, labels, description } };
      audit.change({ ...(current && { before: toAuditState(current.value) }), after: toAuditState(record) });
      const compares = [...guard.compares, store.unchanged(name, current?.modRevision ?? 0n)];
      if ((await commit({ etcd }, { compares, then: [...guard.then, store.put(record)] }, { signal })).ok) return;
    }
  };
};

const createMutations = (
  context: Context,
  deps: Deps,
  get: (name: string, signal: AbortSignal) => Promise<LoadBalancer>,
) => {
  const { clock, etcd } = context;
  const store = createLoadBalancersStore(context.resources);
  const save = createSave(context, deps);
  const getRequestId = ({ idempotency }: AuditedMutationContext) =>
    idempotency.seed('load-balancer').toString('hex', 0, 12);
  return {
    /** Creates a load balancer. Throws `INVALID_INPUT`, `NOT_FOUND`, `IN_USE`, `QUOTA_EXCEEDED` or `CONFLICT`. */
    create: async (input: CreateLoadBalancerInput, mutation: AuditedMutationContext): Promise<LoadBalancer> => {
      const { name } = input;
      const id = getRequestId(mutation);
      await save(input, mutation, (cache) => {
        if (cache.get(name)?.value.id === id) return null;
        if (cache.get(name) !== undefined || cache.unreadable().includes(name))
          throw new AppError('IN_USE', {
            message: `load balancer ${name} already exists`,
            hint: 'Choose a different name.',
          });
        if (cache.all().length >= MAX_LOAD_BALANCERS)
          throw new AppError('QUOTA_EXCEEDED', {
            message: `the limit of ${MAX_LOAD_BALANCERS} load balancers has been reached`,
            hint: 'Delete an unused load balancer with "quorate load-balancer delete NAME".',
          });
        const owners = cache.all().map(({ value }) => value.owner);
        const owner = chooseOwner(null, { nodes: deps.nodes(), owners, nowMs: clock.now() });
        return {
          v: 1,
          name,
          id,
          owner,
          metadata: { createdBySet: mutation.actor.manifestSet },
          createdAt: new Date(clock.now()).toISOString(),
          createdBy: mutation.actor.name,
        };
      });
      return get(name, mutation.signal);
    },
    /** Replaces the spec of a load balancer. Throws the same errors as `create`. */
    update: async (input: UpdateLoadBalancerInput, mutation: AuditedMutationContext): Promise<LoadBalancer> => {
      const { name, resourceVersion } = input;
      const changeId = getRequestId(mutation);
      await save(input, mutation, (cache) => {
        const { value, metadata } = requireBalancer(cache, name);
        if (value.changeId === changeId) return null;
        if (resourceVersion !== undefined && resourceVersion !== metadata.resourceVersion)
          throw new AppError('CONFLICT', {
            message: `load balancer ${name} has changed since it was read`,
            hint: 'Read the load balancer again, and retry the change.',
          });
        return { ...value, changeId };
      });
      return get(name, mutation.signal);
    },
    /** Deletes a load balancer, even if its record is unreadable. Throws `NOT_FOUND`. */
    remove: async ({ name }: { readonly name: string }, { audit, idempotency, signal }: AuditedMutationContext) => {
      audit.change({ target: name });
      for (;;) {
        const cache = await store.read(signal);
        const isUnreadable = cache.unreadable().includes(name);
        if (idempotency.isRetry && !isUnreadable && cache.get(name) === undefined) return { name };
        const current = isUnreadable ? null : requireBalancer(cache, name);
        if (current !== null) audit.change({ before: toAuditState(current.value) });
        const compares = current === null ? [] : [store.unchanged(name, current.modRevision)];
        if ((await commit({ etcd }, { compares, then: store.remove(name) }, { signal })).ok) return { name };
      }
    },
  };
};

const toAuditState = ({ spec, address, metadata }: LoadBalancerRecord) => ({
  ...spec,
  address,
  ...getLabelFields(metadata),
});

const requireBalancer = (cache: LoadBalancersStore['cache'], name: string) => {
  const balancer = cache.get(name);
  if (balancer !== undefined) return balancer;
  throw new AppError('NOT_FOUND', {
    message: `load balancer ${name} does not exist`,
    hint: 'Run "quorate load-balancer list" to list the load balancers.',
    data: { name },
  });
};

const requireOverlay = (networks: readonly NetworkPlan[], balancer: CreateLoadBalancerInput): NetworkPlan => {
  const find = (fullName: string) => networks.find((candidate) => candidate.name === fullName);
  const name = resolveNetworkName(balancer.spec.network, getProjectOf(balancer.name), (other) => find(other)?.type);
  const network = find(name);
  const hint = 'Run "quorate network list" to list the networks.';
  if (network === undefined) throw new AppError('NOT_FOUND', { message: `network ${name} does not exist`, hint });
  if (network.type !== 'bridge') return network;
  throw new AppError('INVALID_INPUT', {
    message: `a load balancer requires an overlay network, but ${name} is a bridge network`,
    hint,
  });
};
