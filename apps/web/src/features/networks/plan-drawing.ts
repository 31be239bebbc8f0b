/** Decides what the drawing of a network shows, and in which order. */
import type { Network, NetworkTopology } from '@quorate/core/api/networks';
import { capitalizeSentence, formatList } from '../../lib/format';

const MAX_NAMED_ITEMS = 3;

type TopologyNode = NetworkTopology['nodes'][number];
export type DrawnNode = TopologyNode & { readonly vms: Network['status']['vms']; readonly warnings: readonly string[] };
type DrawingFilter = {
  /** Matches names, nodes and addresses. */
  readonly search: string;
  /** The name of the load balancer whose backends are shown, or null for all VMs. */
  readonly balancer: string | null;
};

/** Returns whether one of the texts contains the search text, ignoring case. */
export const containsText = (search: string, texts: readonly (string | null | undefined)[]): boolean =>
  texts.some((text) => text?.toLowerCase().includes(search.toLowerCase()));

/**
 * Filters the NICs of a network and groups them by node. Nodes with warnings come first and nodes without VMs last,
 * because the drawing of a large network initially shows only the first nodes.
 */
export const planDrawing = (
  { network, nodes, loadBalancers }: NetworkTopology,
  { search, balancer }: DrawingFilter,
) => {
  const selected = loadBalancers.find(({ name }) => name === balancer);
  const backends = selected && new Set(selected.backends);
  const vms = network.status.vms
    .filter((vm) => backends?.has(vm.name) ?? true)
    .filter((vm) => containsText(search, [vm.name, vm.node, vm.address, vm.ipv6Address, vm.mac]));
  const vmsByNode = new Map<string, Network['status']['vms']>(nodes.map(({ name }) => [name, []]));
  for (const vm of vms) vmsByNode.get(vm.node)?.push(vm);
  const drawnNodes = nodes
    .map((node): DrawnNode => ({ ...node, vms: vmsByNode.get(node.name) ?? [], warnings: listWarnings(node) }))
    .filter((node) => node.vms.length > 0 || (!selected && containsText(search, [node.name])))
    .sort(
      (a, b) =>
        Math.sign(b.warnings.length) - Math.sign(a.warnings.length) ||
        Math.sign(b.vms.length) - Math.sign(a.vms.length),
    );
  return { vms, nodes: drawnNodes };
};

/** Formats the first few names, followed by the number of remaining names. */
export const formatFirstNames = (names: readonly string[]): string =>
  formatList(
    names.length > MAX_NAMED_ITEMS
      ? [...names.slice(0, MAX_NAMED_ITEMS), `${names.length - MAX_NAMED_ITEMS} more`]
      : names,
  );

const listWarnings = ({ isAlive, mode, probes, problems, vmsNeedingRestart }: TopologyNode): string[] => {
  if (!isAlive) return ['The host is not responding.'];
  const formatPeers = (result: TopologyNode['probes'][number]['result']): string =>
    formatFirstNames(probes.filter((probe) => probe.result === result).map(({ node }) => node));
  const unreachable = formatPeers('unreachable');
  const smallMtu = formatPeers('small-mtu');
  return [
    mode === 'user' ? 'VMs on this host cannot reach other VMs.' : '',
    unreachable && `Cannot reach ${unreachable}. Check that firewalls allow the WireGuard UDP port.`,
    smallMtu && `Full-size packets do not reach ${smallMtu}. The path MTU is too small.`,
    vmsNeedingRestart.length > 0 ? `Not connected until the next reboot: ${formatFirstNames(vmsNeedingRestart)}.` : '',
    ...problems.map(capitalizeSentence),
  ].filter((warning) => warning !== '');
};
