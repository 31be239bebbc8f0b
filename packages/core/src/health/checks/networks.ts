// The health checks about overlay networks and load balancers.

import type { NetworkFault } from '../../nodes/network-faults';
import { advice, joinAdvice, step } from '../../steps/advice';
import { joinWithAnd, pluralize } from '../../text/format';
import { definePublishedCheck, type PublishedFactsOf } from '../declaration';
import { describeFirst, formatList, shorten } from '../format-list';
import { type Placement, toPart, toSymptom } from '../parts';

/** The nodes whose probes of `node` fail. `endpoint` is the WireGuard socket of `node`. */
type FailedPath = {
  readonly node: string;
  readonly endpoint: string;
  readonly from: readonly string[];
  readonly result: keyof typeof PATH_REMEDIES;
};

type NodeProblem = { readonly node: string; readonly reason: string };

/** `vms` are the backends that should run, and `hosts` are their hosts and those that do not serve the load balancer. */
type UnhealthyBalancer = Readonly<
  Record<'name' | 'reason', string> & Partial<Record<'vms' | 'hosts', readonly string[]>>
>;

const PATH_REMEDIES = {
  unreachable:
    'Allow the UDP port in both directions, in the firewalls of the hosts and in any firewall between them. If other hosts cannot reach the address, set node.network.address.',
  'small-mtu': advice`Raise the MTU between the hosts to 1500 bytes, or allow IP fragments between them. Alternatively, move the VMs to a network with a smaller MTU (${step('create-network', null, 'NAME --mtu 1280')}).`,
};

export const networkChecks = {
  VM_FIREWALL_NOT_ENFORCED: definePublishedCheck<{ readonly vm: string; readonly reason: string }>({
    guide: 'guides/security-groups#hosts-that-cannot-enforce-rules',
    example: [{ vm: 'db1', reason: "Host host-4 cannot enforce the VM's rules." }],
    describe: (vms) => ({
      severity: 'warning',
      title: `The firewall rules of ${vms.length === 1 ? `VM ${vms[0]?.vm}` : `${vms.length} VMs`} are not enforced.`,
      impact:
        'The VM was already running when its security groups or its isolation began to apply, and its host cannot filter its traffic. The host blocks a VM with security groups, unless the host runs Quorate 0.6.0.',
      evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${reason}`),
      remedy: 'Upgrade the host, restart the VM on a host that can enforce the rules, or stop the VM.',
    }),
  }),
  NETWORK_PEER_UNREACHABLE: definePublishedCheck<FailedPath>({
    guide: 'guides/vm-networking#health-checks',
    action: 'list-networks',
    example: [{ node: 'host-4', endpoint: '192.0.2.4:61820', from: ['host-5'], result: 'unreachable' }],
    aboutItem: ({ node, from }) => toSymptom('tunnel', node, ...[node, ...from].map((host) => toPart('network', host))),
    describe: (paths) => ({
      severity: 'warning',
      title: `Overlay traffic does not reach ${nameNodes(paths)}.`,
      impact:
        'The hosts are running, but probes through their WireGuard tunnel get no response. VMs on these hosts cannot reach each other, or their connections hang when they send large packets.',
      evidence: describeFirst(
        paths,
        ({ node, endpoint, from, result }) =>
          `${result === 'small-mtu' ? 'large packets ' : ''}from ${from[0]}${from.length > 1 ? ` and ${pluralize(from.length - 1, 'other host')}` : ''} to ${node} (UDP ${endpoint})`,
      ),
      remedy: joinAdvice([...new Set(paths.map(({ result }) => PATH_REMEDIES[result]))]),
    }),
  }),
  NETWORK_OUTBOUND_BLOCKED: definePublishedCheck<{ readonly node: string; readonly reason: string }>({
    guide: 'guides/vm-networking#host-firewalls-and-docker',
    action: 'list-hosts',
    example: [{ node: 'host-4', reason: 'Docker (chain FORWARD)' }],
    describe: (nodes) => ({
      severity: 'warning',
      title: `The host blocks the outbound traffic of VMs on ${nameNodes(nodes)}.`,
      impact:
        'Docker and many host firewalls drop forwarded packets. VMs can then reach each other, but nothing outside their network.',
      evidence: describeReasons(nodes),
      remedy:
        "Allow forwarding from and to the interface quorate0 in the host's firewall. The VM networking guide has the rules for Docker, ufw and firewalld.",
    }),
  }),
  NETWORK_SERVICE_FAILED: definePublishedCheck<NodeProblem & { readonly network?: string }>({
    guide: 'guides/vm-networking#health-checks',
    action: 'list-hosts',
    example: [{ node: 'host-4', reason: 'the network service does not respond' }],
    aboutItem: ({ node }) => toSymptom('network-service', node, toPart('node', node)),
    describe: (nodes) => ({
      severity: 'warning',
      title: `The network configuration is not applied on ${nameNodes(nodes)}.`,
      impact:
        'VMs in the affected networks may fail to start, and changed rules may not be enforced. If the firewall rules of a network cannot be loaded, the host blocks its NICs.',
      evidence: describeReasons(nodes),
      remedy:
        'On the host, run "systemctl status quorate-network" and "journalctl -u quorate-network", and fix the cause. If the unit is not installed, run "sudo quorated node enable". If only one network fails, undo the last change of its security groups, load balancers or port forwards. The host retries automatically.',
    }),
  }),
  NETWORK_FALLBACK: definePublishedCheck<{
    readonly node: string;
    readonly mode: 'wireguard-go' | 'user';
    readonly missing: readonly string[];
  }>({
    guide: 'guides/vm-networking#health-checks',
    action: 'list-hosts',
    example: [{ node: 'host-4', mode: 'user', missing: ['dnsmasq'] }],
    describe: (nodes) => ({
      severity: 'info',
      title: `VM networking is limited on ${nameNodes(nodes)}.`,
      impact:
        'With wireguard-go, traffic between hosts is slow and uses much CPU time. With user networking, VMs have only their forwarded ports and cannot reach other VMs or outside hosts.',
      evidence: describeFirst(
        nodes,
        ({ node, mode, missing }) =>
          `${node} uses ${mode === 'user' ? 'user networking' : mode}${missing.length > 0 ? ` (missing: ${missing.slice(0, 8).join(', ')})` : ''}`,
      ),
      remedy:
        'Run "sudo quorated node enable" on the host, and use a kernel that has the wireguard module. To accept the limitation, set node.network.allow_fallback.',
    }),
  }),
  NETWORK_RANGE_CONFLICT: definePublishedCheck<
    | Readonly<Record<'network' | 'cidr' | 'node' | 'route', string>>
    | { readonly vm: string; readonly node: string; readonly networks: readonly string[] }
  >({
    guide: 'guides/vm-networking#health-checks',
    action: 'list-networks',
    example: [{ network: 'default', cidr: '10.92.0.0/16', node: 'host-4', route: '10.92.7.0/24' }],
    describe: (conflicts) => ({
      severity: 'info',
      title: 'The addresses of an overlay network overlap with other addresses.',
      impact:
        'Guests cannot reach outside hosts whose addresses are in their subnet. If two networks of a VM share their proxy addresses, port forwards, load balancers and tunnels reach the VM in only one of them.',
      evidence: describeFirst(conflicts, (entry) =>
        'vm' in entry
          ? `${entry.vm} in ${joinWithAnd(entry.networks)}, which share their proxy addresses`
          : `network ${entry.network} (${entry.cidr}) overlaps with ${entry.route} on ${entry.node}`,
      ),
      remedy: advice`Create another network with ${step('create-network', null, 'NAME')}, and move the NICs there with ${step('edit-vm-nic')}. A new network gets its own proxy addresses if its project has fewer than 16 overlay networks.`,
    }),
  }),
  VM_NETWORK_RESTART_NEEDED: definePublishedCheck<{ readonly vm: string; readonly node: string }>({
    guide: 'guides/vm-networking#health-checks',
    action: 'list-networks',
    example: [{ vm: 'web', node: 'host-4' }],
    describe: (vms) => ({
      severity: 'info',
      title:
        vms.length === 1
          ? `VM ${vms[0]?.vm} must restart to join its overlay network.`
          : `${vms.length} VMs must restart to join their overlay networks.`,
      impact:
        'A VM that was started before its host had overlay networks keeps its previous connection. The VM cannot reach the VMs in the overlay network, and security groups and load balancers do not apply to it.',
      evidence: describeFirst(vms, ({ vm, node }) => `${vm} on ${node}`),
      remedy: advice`Run ${step('reboot-vm', null, 'NAME')} for each VM. A reboot from inside the guest is not enough. The VM keeps its addresses.`,
    }),
  }),
  LOAD_BALANCER_UNHEALTHY: definePublishedCheck<UnhealthyBalancer>({
    guide: 'guides/vm-load-balancers#health-checks',
    example: [{ name: 'shop', reason: 'All backends are down.' }],
    aboutItem: ({ name, vms = [], hosts = [] }) =>
      toSymptom(
        'load-balancer',
        name,
        ...vms.flatMap((vm) => [toPart('vm', vm), toPart('stall', vm)]),
        ...hosts.map((host) => toPart('node', host)),
      ),
    describe: (balancers) => ({
      severity: 'warning',
      title: `${balancers.length === 1 ? `Load balancer ${balancers[0]?.name} is` : `${balancers.length} load balancers are`} unhealthy.`,
      impact: 'Connections fail if a load balancer has no healthy backend, or if a host cannot listen on its port.',
      evidence: describeFirst(balancers, ({ name, reason }) => `${name}: ${shorten(reason)}`),
      remedy: advice`Run ${step('show-load-balancer', null, 'NAME')}. Check that the backend VMs run, have matching labels and accept connections on the target port. If another process uses the published port, stop that process or publish a different port.`,
    }),
  }),
  NETWORK_LINK_FAILED: definePublishedCheck<NetworkFault>({
    guide: 'guides/alerts#causes',
    action: 'list-hosts',
    example: [{ networks: ['storage'], fault: 'down', hosts: ['host-4', 'host-5'] }],
    aboutItem: (fault, faults) => placeNetworkFault(fault, faults),
    describe: (faults) => ({
      severity: 'warning',
      title: `${faults.length === 1 ? 'A network link is' : `${faults.length} network links are`} faulty.`,
      impact: 'The hosts are running, but traffic between them is lost or delayed.',
      evidence: describeFirst(faults, (fault) => describeNetworkFault(fault)),
      remedy: faults.every(({ fault }) => fault === 'large-frames')
        ? 'Set the same MTU on the interfaces of the hosts and on the switch ports.'
        : 'Check the cables, the bonds, the switch ports and the firewalls.',
    }),
  }),
};

export type NetworkFacts = Omit<
  PublishedFactsOf<typeof networkChecks>,
  'NETWORK_LINK_FAILED' | 'LOAD_BALANCER_UNHEALTHY' | 'VM_FIREWALL_NOT_ENFORCED'
>;

const nameNodes = (items: readonly { readonly node: string }[]): string => {
  const { size } = new Set(items.map(({ node }) => node));
  return size === 1 ? `host ${items[0]?.node}` : `${size} hosts`;
};

const describeReasons = (items: readonly NodeProblem[]): string =>
  describeFirst(items, ({ node, reason }) => `${node}: ${reason}`);

const FAULT_TEXTS = {
  down: ['is down', 'are down'],
  loss: ['loses packets', 'lose packets'],
  'large-frames': ['drops large frames', 'drop large frames'],
} as const;

/** Returns a clause such as "The storage link of n1 is down". `owners` are all hosts whose own link has this fault. */
export const describeNetworkFault = (
  { networks, fault, hosts }: NetworkFault,
  owners: readonly string[] = [],
): string => {
  const link = `The ${networks.length === 1 ? networks[0] : 'network'} link`;
  const [singular, plural] = FAULT_TEXTS[fault];
  if (owners.length > 1) return `${link}s of ${formatList(owners)} ${plural}`;
  return `${link} ${hosts.length === 2 ? 'between' : 'of'} ${joinWithAnd(hosts)} ${singular}`;
};

/** If the own links of several hosts have the same fault, the cause is their switch. */
const placeNetworkFault = (fault: NetworkFault, faults: readonly NetworkFault[]): Placement => {
  const getKind = ({ hosts, fault, networks }: NetworkFault) => (hosts.length === 1 ? `${fault} ${networks}` : null);
  const kind = getKind(fault);
  const owners = kind === null ? [] : faults.flatMap((other) => (getKind(other) === kind ? other.hosts : []));
  return {
    part: toPart(kind === null ? 'link' : 'port', fault.networks.join('+'), ...fault.hosts),
    // While a whole switch is down, the pings show no single link. They do when its first ports return.
    needs: fault.networks.includes('storage') ? [toPart('storage')] : [],
    isDirect: true,
    title: `${describeNetworkFault(fault, owners)}.`,
    ...(owners.length > 1 && { cause: { kind: 'link', name: formatList(owners) } }),
  };
};
