// The health checks about overlay networks and load balancers.

import { pluralize } from '../../text/format';
import { BUTTONS, definePublishedCheck, type PublishedFactsOf } from '../declaration';
import { describeFirst, shorten } from '../format-list';

/** The nodes whose probes of `node` fail. `endpoint` is the WireGuard socket of `node`. */
type FailedPath = { readonly node: string; readonly endpoint: string; readonly from: readonly string[] };

type FailedNetwork = Readonly<Record<'network' | 'project' | 'node' | 'reason', string>>;

type NodeProblem = { readonly node: string; readonly reason: string };

export const networkChecks = {
  VM_FIREWALL_NOT_ENFORCED: definePublishedCheck<{ readonly vm: string; readonly reason: string }>({
    guide: 'guides/security-groups#nodes-that-cannot-enforce-rules',
    example: [{ vm: 'db1', reason: "Node host-4 cannot enforce the VM's rules." }],
    describe: (vms) => ({
      severity: 'warning',
      title: `The firewall rules of ${vms.length === 1 ? `VM ${vms[0]?.vm}` : `${vms.length} VMs`} are not enforced.`,
      impact: 'The VM was already running when the rules began to apply to it, and its node cannot filter its traffic.',
      evidence: describeFirst(vms, ({ vm, reason }) => `${vm}: ${reason}`),
      remedy: 'Restart the VM on a node that can enforce security groups, or stop the VM.',
    }),
  }),
  NETWORK_PEER_UNREACHABLE: definePublishedCheck<FailedPath>({
    guide: 'guides/vm-networking#health-checks',
    button: BUTTONS.networks,
    example: [{ node: 'host-4', endpoint: '192.0.2.4:61820', from: ['host-5'] }],
    describe: (paths) => ({
      severity: 'warning',
      title: `Overlay traffic does not reach ${nameNodes(paths)}.`,
      impact:
        'The nodes are running, but probes through their WireGuard tunnel get no response. VMs on these nodes cannot reach each other. The usual cause is a blocked UDP port.',
      evidence: describePaths(paths),
      remedy:
        'Allow the UDP port in both directions, in the firewalls of the hosts and in any firewall between them. If other nodes cannot reach the address, set node.network.address.',
    }),
  }),
  NETWORK_PATH_MTU_LOW: definePublishedCheck<FailedPath>({
    guide: 'guides/vm-networking#health-checks',
    button: BUTTONS.networks,
    example: [{ node: 'host-4', endpoint: '192.0.2.4:61820', from: ['host-5'] }],
    describe: (paths) => ({
      severity: 'warning',
      title: `The path MTU to ${nameNodes(paths)} is too small for overlay networks.`,
      impact:
        'Small probes arrive, but full-size probes do not. Connections between VMs on these nodes hang when they send large packets.',
      evidence: describePaths(paths),
      remedy:
        'Raise the MTU between the hosts to 1500 bytes, or allow IP fragments between them. Alternatively, move the VMs to a network with a smaller MTU ("quorate network create NAME --mtu 1280").',
    }),
  }),
  NETWORK_OUTBOUND_BLOCKED: definePublishedCheck<{ readonly node: string; readonly reason: string }>({
    guide: 'guides/vm-networking#host-firewalls-and-docker',
    button: BUTTONS.hosts,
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
  NETWORK_SERVICE_FAILED: definePublishedCheck<NodeProblem>({
    guide: 'guides/vm-networking#health-checks',
    button: BUTTONS.hosts,
    example: [{ node: 'host-4', reason: 'the network service does not respond' }],
    describe: (nodes) => ({
      severity: 'warning',
      title: `The network configuration is not applied on ${nameNodes(nodes)}.`,
      impact:
        'The network service is down, failed to apply a part that all networks share, or did not receive that part from a replica. The previous configuration stays in effect, so VMs may fail to start and changed rules may not be enforced.',
      evidence: describeReasons(nodes),
      remedy:
        'On the node, run "systemctl status quorate-network" and "journalctl -u quorate-network", and fix the cause. If the unit is not installed, run "sudo quorated node enable". The node retries automatically.',
    }),
  }),
  NETWORK_APPLY_FAILED: definePublishedCheck<FailedNetwork>({
    guide: 'guides/vm-networking#health-checks',
    button: BUTTONS.networks,
    example: [
      { network: 'backend.shop', project: 'shop', node: 'host-4', reason: 'failed to load the firewall rules' },
    ],
    describe: (failures) => ({
      severity: 'warning',
      title: `The configuration of ${nameNetworks(failures)} is not applied on ${nameNodes(failures)}.`,
      impact:
        'VMs in the network may fail to start on the node, and changed rules may not be enforced. If the firewall rules cannot be loaded, the node blocks the NICs in the network. Other networks are not affected.',
      evidence: describeFirst(
        failures,
        ({ network, project, node, reason }) => `network ${network} of project ${project} on ${node}: ${reason}`,
      ),
      remedy:
        'Fix the cause that the evidence names, or undo the last change of the network\'s security groups, load balancers or port forwards. "journalctl -u quorate-network" on the node has details. The node retries automatically.',
    }),
  }),
  NETWORK_FALLBACK: definePublishedCheck<{
    readonly node: string;
    readonly mode: 'wireguard-go' | 'user';
    readonly missing: readonly string[];
  }>({
    guide: 'guides/vm-networking#health-checks',
    button: BUTTONS.hosts,
    example: [{ node: 'host-4', mode: 'user', missing: ['dnsmasq'] }],
    describe: (nodes) => ({
      severity: 'warning',
      title: `VM networking is limited on ${nameNodes(nodes)}.`,
      impact:
        'With wireguard-go, traffic between nodes is slow and uses much CPU time. With user networking, VMs have only their forwarded ports and cannot reach other VMs or outside hosts.',
      evidence: describeFirst(
        nodes,
        ({ node, mode, missing }) =>
          `${node} uses ${mode === 'user' ? 'user networking' : mode}${missing.length > 0 ? ` (missing: ${missing.slice(0, 8).join(', ')})` : ''}`,
      ),
      remedy:
        'Run "sudo quorated node enable" on the node, and use a kernel that has the wireguard module. To accept the limitation, set node.network.allow_fallback.',
    }),
  }),
  NETWORK_RANGE_CONFLICT: definePublishedCheck<Readonly<Record<'network' | 'cidr' | 'node' | 'route', string>>>({
    guide: 'guides/vm-networking#health-checks',
    button: BUTTONS.networks,
    example: [{ network: 'default', cidr: '10.92.0.0/16', node: 'host-4', route: '10.92.7.0/24' }],
    describe: (conflicts) => ({
      severity: 'warning',
      title: 'The subnet of an overlay network hides a route of a host.',
      impact:
        'Guests treat every address in their subnet as local, so they cannot reach outside hosts that have these addresses.',
      evidence: describeFirst(
        conflicts,
        ({ network, cidr, node, route }) => `network ${network} (${cidr}) overlaps with ${route} on ${node}`,
      ),
      remedy:
        'Create a network with another subnet ("quorate network create NAME"), and move the VMs to that network with "quorate vm nic set".',
    }),
  }),
  NETWORK_PROXY_CONFLICT: definePublishedCheck<{
    readonly vm: string;
    readonly node: string;
    readonly networks: readonly string[];
  }>({
    guide: 'guides/vm-networking#client-addresses',
    button: BUTTONS.networks,
    example: [{ vm: 'web', node: 'host-4', networks: ['default', 'backend'] }],
    describe: (conflicts) => ({
      severity: 'warning',
      title: 'A VM has NICs in overlay networks that share their proxy addresses.',
      impact: 'Port forwards, load balancers and tunnels can reach the VM in only one of these networks.',
      evidence: describeFirst(conflicts, ({ vm, networks }) => `${vm} in ${networks.join(' and ')}`),
      remedy:
        'Move one of the NICs to another network with "quorate vm nic set". A new network gets its own proxy addresses if its project has fewer than 16 overlay networks.',
    }),
  }),
  VM_NETWORK_RESTART_NEEDED: definePublishedCheck<{ readonly vm: string; readonly node: string }>({
    guide: 'guides/vm-networking#health-checks',
    button: BUTTONS.networks,
    example: [{ vm: 'web', node: 'host-4' }],
    describe: (vms) => ({
      severity: 'warning',
      title:
        vms.length === 1
          ? `VM ${vms[0]?.vm} must restart to join its overlay network.`
          : `${vms.length} VMs must restart to join their overlay networks.`,
      impact:
        'A VM that was started before its node had overlay networks keeps its previous connection. The VM cannot reach the VMs in the overlay network, and security groups and load balancers do not apply to it.',
      evidence: describeFirst(vms, ({ vm, node }) => `${vm} on ${node}`),
      remedy:
        'Run "quorate vm reboot NAME" for each VM. A reboot from inside the guest is not enough. The VM keeps its addresses.',
    }),
  }),
  LOAD_BALANCER_UNHEALTHY: definePublishedCheck<{ readonly name: string; readonly reason: string }>({
    guide: 'guides/vm-load-balancers#health-checks',
    example: [{ name: 'shop', reason: 'All backends are down.' }],
    describe: (balancers) => ({
      severity: 'warning',
      title: `${balancers.length === 1 ? `Load balancer ${balancers[0]?.name} is` : `${balancers.length} load balancers are`} unhealthy.`,
      impact: 'Connections fail if a load balancer has no healthy backend, or if a node cannot listen on its port.',
      evidence: describeFirst(balancers, ({ name, reason }) => `${name}: ${shorten(reason)}`),
      remedy:
        'Run "quorate load-balancer show NAME". Check that the backend VMs run, have matching labels and accept connections on the target port. If another process uses the published port, stop that process or publish a different port.',
    }),
  }),
};

export type NetworkFacts = Omit<
  PublishedFactsOf<typeof networkChecks>,
  'LOAD_BALANCER_UNHEALTHY' | 'VM_FIREWALL_NOT_ENFORCED'
>;

const nameNodes = (items: readonly { readonly node: string }[]): string => {
  const { size } = new Set(items.map(({ node }) => node));
  return size === 1 ? `node ${items[0]?.node}` : `${size} nodes`;
};

const nameNetworks = (items: readonly FailedNetwork[]): string => {
  const { size } = new Set(items.map(({ network, project }) => `${network}/${project}`));
  return size === 1 ? `network ${items[0]?.network} of project ${items[0]?.project}` : `${size} networks`;
};

const describeReasons = (items: readonly NodeProblem[]): string =>
  describeFirst(items, ({ node, reason }) => `${node}: ${reason}`);

const describePaths = (items: readonly FailedPath[]): string =>
  describeFirst(
    items,
    ({ node, endpoint, from }) =>
      `from ${from[0]}${from.length > 1 ? ` and ${pluralize(from.length - 1, 'other node')}` : ''} to ${node} (UDP ${endpoint})`,
  );
