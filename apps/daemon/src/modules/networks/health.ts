/** Derives the health checks and the metrics of overlay networks from the nodes' reports. */

import type { NetworkFacts } from '@quorate/core/health/checks/networks';
import type { NetworkConfig, VmSpec } from '@quorate/core/vms/vm';
import { Registry } from 'prom-client';
import { createGauge } from '../../platform/metrics/registry';
import { findProxyConflicts, type Vnis } from './assignments';
import { findHiddenRoute, listHostRoutes } from './plan-network';
import { formatEndpoint, listServiceFailures, type ReportingNode } from './topology';

type Inventory = {
  /** The networks that have VMs. An unused network hides no route from any guest. */
  readonly networks: readonly NetworkConfig[];
  readonly vms: readonly { readonly node: string; readonly spec: Pick<VmSpec, 'name' | 'nics'> }[];
  readonly vnis: Vnis;
};

/** A node that starts, joins or fails causes brief problems, so a problem must last for more than two reports. */
const MIN_PROBLEM_DURATION_MS = 25_000;

/** Lists the current problems. */
export const findNetworkProblems = (
  nodes: readonly ReportingNode[],
  { networks, vms, vnis }: Inventory,
): NetworkFacts => {
  const reports = nodes.flatMap(({ name, report }) =>
    report?.serviceError === null ? [{ ...report, node: name }] : [],
  );
  /** A target that is down or has no working service is left out, because another check reports it. */
  const findPaths = (result: 'unreachable' | 'small-mtu') => {
    const sources = new Map(reports.map(({ node }): [string, string[]] => [node, []]));
    for (const { node, probes } of reports)
      for (const probe of probes) if (probe.result === result) sources.get(probe.node)?.push(node);
    return reports.flatMap(({ node, identity }) => {
      const from = sources.get(node) ?? [];
      return identity !== null && from.length > 0
        ? [{ node, endpoint: formatEndpoint(identity.endpoint), from, result }]
        : [];
    });
  };
  const routes = listHostRoutes(nodes);
  const hiddenRoutes = networks.flatMap(({ name, type, cidr }) => {
    if (type !== 'overlay' || cidr === null) return [];
    const hidden = findHiddenRoute(cidr, routes);
    return hidden === undefined ? [] : [{ network: name, cidr, node: hidden.node, route: hidden.route }];
  });
  const proxyConflicts = vms
    .flatMap(({ node, spec }) =>
      findProxyConflicts(spec.nics, vnis).map((names) => ({ vm: spec.name, node, networks: names })),
    )
    .sort((a, b) => a.vm.localeCompare(b.vm));
  return {
    NETWORK_PEER_UNREACHABLE: [...findPaths('unreachable'), ...findPaths('small-mtu')],
    NETWORK_OUTBOUND_BLOCKED: reports.flatMap(({ node, outboundBlocker: reason }) =>
      reason ? [{ node, reason }] : [],
    ),
    NETWORK_SERVICE_FAILED: nodes.flatMap((node) => [
      ...listServiceFailures(node).map((reason) => ({ node: node.name, reason })),
      ...(node.failedNetworks ?? []).map(({ network, project, reason }) => ({
        node: node.name,
        network,
        reason: `network ${network} of project ${project}: ${reason}`,
      })),
    ]),
    NETWORK_FALLBACK: reports.flatMap(({ node, mode, missing, isFallbackAllowed }) =>
      mode === 'kernel' || isFallbackAllowed ? [] : [{ node, mode, missing }],
    ),
    NETWORK_RANGE_CONFLICT: [...hiddenRoutes, ...proxyConflicts],
    // A restart does not help on a node that has no overlay networks.
    VM_NETWORK_RESTART_NEEDED: reports.flatMap(({ node, mode, vmsNeedingRestart }) =>
      mode === 'user' ? [] : [...vmsNeedingRestart].sort().map((vm) => ({ vm, node })),
    ),
  };
};

/** Returns a function that keeps only the problems that a node has had in every call for the minimum duration. */
export const createLastingProblemFilter = () => {
  let firstSeenMs = new Map<string, number>();
  return (problems: NetworkFacts, nowMs: number): Partial<NetworkFacts> => {
    const previous = firstSeenMs;
    firstSeenMs = new Map();
    const hasLasted = (key: string): boolean => {
      const sinceMs = previous.get(key) ?? nowMs;
      firstSeenMs.set(key, sinceMs);
      return nowMs - sinceMs >= MIN_PROBLEM_DURATION_MS;
    };
    return Object.fromEntries(
      Object.entries(problems).map(([code, facts]) => [
        code,
        facts.filter((fact) => hasLasted([code, fact.node, 'network' in fact && fact.network].join('/'))),
      ]),
    );
  };
};

/** Returns the metrics in the Prometheus text format. The number of series grows with the nodes, not with their pairs. */
export const renderNetworkMetrics = (nodes: readonly ReportingNode[]): Promise<string> => {
  const registry = new Registry();
  const mode = createGauge(registry, 'quorate_network_mode');
  const failures = createGauge(registry, 'quorate_network_failures');
  const peers = createGauge(registry, 'quorate_network_peers');
  const restarts = createGauge(registry, 'quorate_network_vms_needing_restart');
  for (const entry of nodes) {
    const { name: node, report } = entry;
    if (report === undefined) continue;
    failures.set({ node }, listServiceFailures(entry).length + (entry.failedNetworks?.length ?? 0));
    if (report.serviceError !== null) continue;
    mode.set({ node, mode: report.mode }, 1);
    restarts.set({ node }, report.vmsNeedingRestart.length);
    for (const result of ['ok', 'unreachable', 'small-mtu'])
      peers.set({ node, result }, report.probes.filter((probe) => probe.result === result).length);
  }
  return registry.metrics();
};
