/** Derives the status and the metrics of load balancers from their records and reports. */
import type { LoadBalancer } from '@quorate/core/api/load-balancers';
import {
  BackendHealthSchema,
  type BackendVm,
  findAddressHolder,
  listBackends,
  listIsolatedBackends,
} from '@quorate/core/networks/load-balancer';
import type { NodeInfo } from '@quorate/core/nodes/node';
import { memoizeByObject } from '@quorate/kit/memoize';
import { Registry } from 'prom-client';
import { createGauge } from '../../../platform/metrics/registry';
import type { Resource } from '../../../platform/resources/resource-store';
import type { LoadBalancerRecord, LoadBalancerReport } from '../../resources/definitions/load-balancer';
import { canServe } from './owner';

export type ClusterView = {
  readonly vms: readonly BackendVm[];
  readonly nodes: readonly NodeInfo[];
  readonly virtualIps: readonly string[];
};

type Status = Omit<LoadBalancer['status'], 'conditions' | 'observedGeneration'>;

const MAX_ENDPOINTS = 16;

const summarize = (
  { owner, spec }: LoadBalancerRecord,
  selected: Status['backends'],
  report: LoadBalancerReport | null,
): Pick<Status, 'message' | 'state'> => {
  const backends = selected.filter(({ health }) => health !== 'isolated');
  const count = (health: string): number => backends.filter((backend) => backend.health === health).length;
  if (owner === null) return { state: 'unavailable', message: 'No ready host supports overlay networks.' };
  if (backends.length === 0 && selected.length > 0)
    return { state: 'unavailable', message: `All VMs that match ${spec.selector} are isolated.` };
  if (backends.length === 0)
    return { state: 'unavailable', message: `No VM in network ${spec.network} matches ${spec.selector}.` };
  if (count('down') === backends.length) return { state: 'unavailable', message: 'All backends are down.' };
  const [error] = report?.nodeErrors ?? [];
  if (error !== undefined) return { state: 'degraded', message: `Host ${error.node}: ${error.message}.` };
  if (count('down') > 0)
    return { state: 'degraded', message: `Backends down: ${count('down')} of ${backends.length}.` };
  if (count('up') === 0) return { state: 'pending', message: 'The backends have not been checked yet.' };
  return { state: 'healthy', message: '' };
};

const summarizeConflict = (address: string, vm: BackendVm): Pick<Status, 'message' | 'state'> => ({
  state: 'unavailable',
  message: `VM ${vm.name} has the address ${address}. Give the load balancer another address, or delete it.`,
});

const listEndpoints = (port: number, { nodes, virtualIps }: ClusterView): string[] => {
  const serving = nodes.filter(canServe);
  const hosts = [
    ...(serving.some(({ isReplica }) => isReplica) ? virtualIps.filter((ip) => !ip.includes(':')) : []),
    ...serving.map(({ forwardHost, name }) => forwardHost ?? name),
  ];
  return hosts.slice(0, MAX_ENDPOINTS).map((host) => `${host}:${port}`);
};

/** Every load balancer of a round is described with the same list, and needs only the VMs of its own network. */
const groupByNetwork = memoizeByObject((vms: readonly BackendVm[]) => {
  const groups = new Map<string, BackendVm[]>();
  for (const vm of vms)
    for (const { network } of vm.value.spec.nics) {
      const members = groups.get(network.name) ?? [];
      if (members.at(-1) !== vm) members.push(vm);
      groups.set(network.name, members);
    }
  return groups;
});

/** Returns a load balancer's status. A backend that is missing from the report has unknown health. */
export const describeLoadBalancer = (
  balancer: Resource<LoadBalancerRecord>,
  report: LoadBalancerReport | null,
  cluster: ClusterView,
): Status => {
  const { spec, address, owner } = balancer.value;
  const reported = new Map(report?.backends.map((backend) => [`${backend.address}:${backend.port}`, backend]));
  const vms = groupByNetwork(cluster.vms).get(spec.network) ?? [];
  const serving = listBackends(balancer, vms).map((backend) => ({
    ...backend,
    ...(reported.get(`${backend.address}:${backend.port}`) ?? { health: 'unknown' as const, detail: '' }),
  }));
  const isolated = listIsolatedBackends(balancer, vms).map((backend) => ({
    ...backend,
    health: 'isolated' as const,
    detail: 'Receives no connections',
  }));
  const backends = [...serving, ...isolated];
  const holder = findAddressHolder(balancer, vms);
  return {
    address,
    node: owner,
    ...(holder === undefined ? summarize(balancer.value, backends, report) : summarizeConflict(address, holder)),
    backends,
    endpoints: spec.published === null ? [] : listEndpoints(spec.published.port, cluster),
  };
};

/** Returns the metrics of load balancers in the Prometheus text format. */
export const renderLoadBalancerMetrics = async (
  balancers: readonly (Status & { readonly name: string })[],
): Promise<string> => {
  const registry = new Registry();
  const gauge = createGauge(registry, 'quorate_load_balancer_backends');
  for (const { name, backends } of balancers)
    for (const health of [...BackendHealthSchema.options, 'isolated'])
      gauge.labels(name, health).set(backends.filter((backend) => backend.health === health).length);
  return `\n${await registry.metrics()}`;
};
