/**
 * Replaces failed owners and stores the status of load balancers. Only the replica of the etcd leader runs these
 * rounds, because replicas with different connections to the nodes would overwrite each other.
 */
import type { NodeLinks } from '@quorate/agent/client/links';
import type { BalancerReport } from '@quorate/core/networks/load-balancer';
import { networkCalls } from '@quorate/core/networks/network-calls';
import { withCondition } from '@quorate/core/resources/metadata';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { StatusUpdate } from '../../../platform/resources/resource-status';
import type { Resource } from '../../../platform/resources/resource-store';
import { commit } from '../../../platform/store/txn';
import {
  createLoadBalancersStore,
  type LoadBalancerRecord,
  type LoadBalancerReport,
} from '../../resources/definitions/load-balancer';
import { type ClusterView, describeLoadBalancer } from './describe';
import { canServe, chooseOwner } from './owner';

export type MonitorContext = Pick<ServiceContext, 'clock' | 'etcd' | 'logger' | 'resources'>;
type Balancer = Resource<LoadBalancerRecord>;
/** The last response of each node, or null if the node did not respond. */
type NodeReports = Map<string, readonly BalancerReport[] | null>;

/** Each round queries the owners and this many other nodes, so its cost does not grow with the cluster. */
const NODES_PER_ROUND = 16;
const MAX_NODE_ERRORS = 16;
const READINESS = {
  healthy: { status: 'true', reason: 'Healthy' },
  degraded: { status: 'true', reason: 'Degraded' },
  unavailable: { status: 'false', reason: 'Unavailable' },
  pending: { status: 'unknown', reason: 'Pending' },
} as const;

const buildReport = ({ id, owner }: LoadBalancerRecord, reports: NodeReports): LoadBalancerReport => {
  const getReport = (node: string) => reports.get(node)?.find((report) => report.id === id);
  const nodeErrors = [...reports.keys()].sort().flatMap((node) => {
    const isSilentOwner = node === owner && reports.get(node) === null;
    const message = isSilentOwner ? 'the network service does not respond' : getReport(node)?.error;
    return message ? [{ node, message }] : [];
  });
  return { backends: getReport(owner ?? '')?.backends ?? [], nodeErrors: nodeErrors.slice(0, MAX_NODE_ERRORS) };
};

/** Returns the function that runs one round. A round writes to etcd only if something has changed. */
export const createMonitor = (context: MonitorContext, links: Pick<NodeLinks, 'call' | 'statusTimeoutMs'>) => {
  const { clock, etcd, logger } = context;
  const store = createLoadBalancersStore(context.resources);
  const reports: NodeReports = new Map();
  const listOwners = () => store.cache.all().map(({ value }) => value.owner);
  let waitingNodes: string[] = [];
  let outagesSinceMs = new Map<string, number>();

  const replaceOwners = async ({ nodes }: ClusterView, signal: AbortSignal): Promise<void> => {
    const unable = nodes.filter((node) => !canServe(node));
    outagesSinceMs = new Map(unable.map(({ name }) => [name, outagesSinceMs.get(name) ?? clock.now()]));
    for (const { name, value, modRevision } of store.cache.all()) {
      const owner = chooseOwner(value.owner, { nodes, owners: listOwners(), nowMs: clock.now(), outagesSinceMs });
      if (owner === value.owner) continue;
      const txn = { compares: [store.unchanged(name, modRevision)], then: [store.put({ ...value, owner })] };
      if ((await commit({ etcd }, txn, { signal })).ok)
        logger.info({ loadBalancer: name, from: value.owner, to: owner }, 'a load balancer moved to another node');
      await store.read(signal);
    }
  };

  const queryNodes = async ({ nodes }: ClusterView, signal: AbortSignal): Promise<void> => {
    const serving = new Set(nodes.filter(canServe).map(({ name }) => name));
    for (const node of reports.keys()) if (!serving.has(node)) reports.delete(node);
    if (waitingNodes.length === 0) waitingNodes = [...serving];
    const due = new Set([...listOwners().flatMap((owner) => owner ?? []), ...waitingNodes.splice(0, NODES_PER_ROUND)]);
    await Promise.all(
      [...due].map(async (node) => {
        const options = { signal: withTimeout(signal, links.statusTimeoutMs(node)) };
        const response = await links.call({ node, call: networkCalls.balancers }, {}, options).catch(() => null);
        reports.set(node, response?.balancers ?? null);
      }),
    );
  };

  return async (cluster: ClusterView, signal: AbortSignal): Promise<void> => {
    await replaceOwners(cluster, signal);
    await queryNodes(cluster, signal);
    const update: StatusUpdate<Balancer, LoadBalancerReport> = (status, balancer) => {
      const report = buildReport(balancer.value, reports);
      const { state, message } = describeLoadBalancer(balancer, report, cluster);
      const conditions = withCondition(status.conditions, { type: 'Ready', ...READINESS[state], message }, clock.now());
      return { ...status, report, conditions };
    };
    await store.updateStatuses(new Map(store.cache.all().map(({ name }) => [name, update])), signal);
  };
};
