/** Builds the topology of a network from the watch caches and the nodes' latest reports. */
import type { Network, NetworkTopology } from '@quorate/core/api/networks';
import { type BackendVm, type BalancerResource, listBackends } from '@quorate/core/networks/load-balancer';
import type { NetworkReport } from '@quorate/core/networks/network-report';
import type { Peer } from '@quorate/core/networks/network-state';
import type { NodeTrust } from '@quorate/core/nodes/node-trust';
import { getLocalName } from '@quorate/core/resources/names';
import { isIpv6 } from '@quorate/core/text/ip-ranges';
import type { NodeRecord } from '../resources/definitions/node';

/** A node with its latest network report. A node that is not alive has no report. */
export type ReportingNode = Pick<NodeRecord, 'name' | 'isAlive' | 'overlay'> &
  NodeTrust & {
    readonly report: NetworkReport | undefined;
    /** Why this replica repeatedly fails to send the node its peers or the protected endpoints. */
    readonly sendError?: string | undefined;
    /** The networks that the node has failed to apply, or that this replica repeatedly fails to send. */
    readonly failedNetworks?: readonly Readonly<Record<'network' | 'project' | 'reason', string>>[];
  };
type TopologyInput = {
  readonly nodes: readonly ReportingNode[];
  readonly vms: readonly BackendVm[];
  /** The load balancers of the network. */
  readonly balancers: readonly BalancerResource[];
};

const MAX_PROBES = 32;

/** Formats a WireGuard endpoint as HOST:PORT. */
export const formatEndpoint = ({ host, port }: Peer['endpoint']): string =>
  `${isIpv6(host) ? `[${host}]` : host}:${port}`;

/** Describes why a node's network service does not enforce the whole desired state. */
export const listServiceFailures = ({ report, overlay, sendError }: ReportingNode): string[] => {
  if (report === undefined) return [];
  if (report.serviceError !== null) return [report.serviceError];
  if (sendError !== undefined)
    return [`failed to send the network state to the host: ${sendError}`, ...report.failures];
  const isRegistered = report.identity === null || report.identity.publicKey === overlay?.identity?.publicKey;
  return isRegistered
    ? report.failures
    : ['the WireGuard key is not registered, possibly because another host has the same key', ...report.failures];
};

/** Describes all networking failures of a node, for display. */
export const listNodeProblems = (node: ReportingNode): string[] => {
  const blocker = node.report?.outboundBlocker;
  const networks = (node.failedNetworks ?? []).map(({ network, reason }) => `network ${network}: ${reason}`);
  return [...listServiceFailures(node), ...networks, ...(blocker ? [`outbound traffic is blocked: ${blocker}`] : [])];
};

/** Returns the network with the nodes that it spans and its load balancers. */
export const describeTopology = (network: Network, { nodes, vms, balancers }: TopologyInput): NetworkTopology => {
  const loadBalancers = balancers.map((balancer) => {
    const { address, owner, spec } = balancer.value;
    return {
      name: balancer.name,
      dnsName: `${getLocalName(balancer.name)}.${network.status.domain}`,
      address,
      port: spec.port,
      publishedPort: spec.published?.port ?? null,
      node: owner,
      backends: listBackends(balancer, vms).map(({ vm }) => vm),
    };
  });
  const isOnAllNodes = loadBalancers.some(({ publishedPort }) => publishedPort !== null);
  const spanned = new Set(
    isOnAllNodes ? nodes.map(({ name }) => name) : [...network.status.vms, ...loadBalancers].map(({ node }) => node),
  );
  const attached = new Set(network.status.vms.map(({ name }) => name));
  const describeNode = (node: ReportingNode): NetworkTopology['nodes'][number] => {
    const report = network.spec.type === 'overlay' ? node.report : undefined;
    const failedNetworks = (node.failedNetworks ?? []).filter((entry) => entry.network === network.metadata.fullName);
    return {
      name: node.name,
      isAlive: node.isAlive,
      mode: report?.mode ?? null,
      endpoint: report?.identity ? formatEndpoint(report.identity.endpoint) : null,
      missing: report?.missing ?? [],
      problems: listNodeProblems({ ...node, report, failedNetworks }),
      probes: (report?.probes ?? [])
        .filter((probe) => spanned.has(probe.node))
        .sort((a, b) => Number(a.result === 'ok') - Number(b.result === 'ok'))
        .slice(0, MAX_PROBES),
      vmsNeedingRestart: report?.vmsNeedingRestart.filter((vm) => attached.has(vm)) ?? [],
    };
  };
  return { network, nodes: nodes.filter(({ name }) => spanned.has(name)).map(describeNode), loadBalancers };
};
