// Implements `quorate network`, which manages the overlay and bridge networks that VMs connect to.

import {
  CreateNetworkInputSchema,
  ListNetworksOutputSchema,
  NamedNetworkSchema,
  type Network,
  NetworkSchema,
  type NetworkTopology,
  NetworkTopologySchema,
  SetNetworkRulesInputSchema,
} from '@quorate/core/api/networks';
import { AppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';
import { formatSelected, getLabelLines, LABELS_COLUMN } from '../view/labels';
import { type Column, formatKeyValues, formatTable } from '../view/table';
import {
  type CommandFactory,
  defineCommand,
  defineCommandGroup,
  parseWholeNumber,
  printResult,
  validateInput,
} from './command';
import { defineDeleteCommand, defineListCommand } from './declared-commands';
import { defineLabelCommand, SELECTOR_OPTION } from './labels';
import { networkExplainCommand } from './network-explain';

const NAME_ARGUMENT = ['<network>', 'name of the network'] as const;

const formatNetworkType = ({ bridge, vlan }: Network): string => {
  if (bridge === null) return 'overlay';
  return vlan === undefined ? `bridge ${bridge}` : `bridge ${bridge}, VLAN ${vlan}`;
};
const listNodesWithoutBridge = ({ nodes }: Network): string[] =>
  (nodes ?? []).filter(({ hasBridge }) => !hasBridge).map(({ node }) => node);

const COLUMNS: readonly Column<Network>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'TYPE', cell: formatNetworkType },
  { title: 'SUBNET', cell: ({ cidr }) => cidr ?? 'external DHCP' },
  { title: 'VMS', cell: ({ vms }) => String(vms.length), align: 'right' },
  { title: 'GATEWAY', cell: ({ gateway }) => gateway ?? '-', isWideOnly: true },
  { title: 'DNS', cell: ({ dns }) => dns.join(',') || '-', isWideOnly: true },
  LABELS_COLUMN,
  { title: 'BRIDGE MISSING ON', cell: (network) => listNodesWithoutBridge(network).join(', ') },
];
const NIC_COLUMNS: readonly Column<Network['vms'][number]>[] = [
  { title: 'VM', cell: ({ name }) => name },
  { title: 'NODE', cell: ({ node }) => node },
  { title: 'ADDRESS', cell: ({ address }) => address ?? '' },
  { title: 'DNS NAME', cell: ({ dnsName }) => dnsName ?? '-', extra: 1 },
  { title: 'IPV6 ADDRESS', cell: ({ ipv6Address }) => ipv6Address ?? '-', isWideOnly: true },
  { title: 'MAC', cell: ({ mac }) => mac },
  {
    title: 'FORWARDED PORTS',
    cell: ({ forwards }) =>
      forwards.map(({ hostPort, guestPort, protocol }) => `${hostPort}:${guestPort}/${protocol}`).join(' '),
  },
];
const BALANCER_COLUMNS: readonly Column<NetworkTopology['loadBalancers'][number]>[] = [
  { title: 'LOAD BALANCER', cell: ({ name }) => name },
  { title: 'NODE', cell: ({ node }) => node ?? '-' },
  { title: 'ADDRESS', cell: ({ address, port }) => `${address}:${port}` },
  { title: 'PUBLISHED PORT', cell: ({ publishedPort }) => String(publishedPort ?? '-') },
  { title: 'BACKENDS', cell: ({ backends }) => backends.join(', ') },
];
const NODE_COLUMNS: readonly Column<NetworkTopology['nodes'][number]>[] = [
  { title: 'NODE', cell: ({ name }) => name },
  { title: 'MODE', cell: ({ mode }) => mode ?? '-' },
  { title: 'ENDPOINT', cell: ({ endpoint }) => endpoint ?? '-' },
  { title: 'STATUS', cell: (node) => formatNodeStatus(node) },
];

const formatNodeStatus = (node: NetworkTopology['nodes'][number]): string => {
  if (!node.isAlive) return 'not ready';
  if (node.mode === null) return 'not reported';
  const listProbed = (result: string) =>
    node.probes.filter((probe) => probe.result === result).map((probe) => probe.node);
  const lists = Object.entries({
    'cannot reach': listProbed('unreachable'),
    'path MTU too small to': listProbed('small-mtu'),
    'missing:': node.missing,
    'VMs to restart:': node.vmsNeedingRestart,
  }).flatMap(([label, names]) => (names.length === 0 ? [] : [`${label} ${names.join(', ')}`]));
  return [...node.problems, ...lists].join('; ') || 'ok';
};

const formatRules = ({ type, rules }: Network): string => {
  if (type === 'bridge')
    return 'Guests in a bridge network can reach the management ports, unless security groups prevent that.\n';
  const lists = Object.entries(rules).flatMap(([list, destinations]) =>
    destinations.length === 0 ? [] : [`${list}: ${destinations.join(', ')}\n`],
  );
  return `Management ports and the object store are blocked unless a rule allows access.\n${lists.join('')}`;
};

const formatNetwork = (network: Network, { terminal }: Session): string => {
  const { name, cidr, range, gateway, dns, vms } = network;
  const facts = formatKeyValues([
    ['Name', name],
    ...getLabelLines(network),
    ['Type', formatNetworkType(network)],
    ['Subnet', cidr ?? 'managed by an external DHCP server'],
    ['IPv6 subnet', network.ipv6Cidr ?? null],
    ['DNS domain', network.domain ?? null],
    ['VM address range', range && `${range.first} to ${range.last}`],
    ['Gateway', gateway],
    ['DNS servers', dns.join(', ') || null],
    ['Search domains', network.searchDomains?.join(', ') ?? null],
    ['MTU', network.mtu?.toString() ?? null],
    ['Bridge missing on', listNodesWithoutBridge(network).join(', ') || null],
  ]);
  const connected =
    vms.length === 0 ? 'No VMs are connected to this network.\n' : formatTable(NIC_COLUMNS, vms, terminal);
  return `${facts}\n${formatRules(network)}\n${connected}`;
};

const formatTopology = ({ network, nodes, loadBalancers }: NetworkTopology, session: Session): string =>
  [
    formatNetwork(network, session),
    ...(loadBalancers.length > 0 ? [formatTable(BALANCER_COLUMNS, loadBalancers, session.terminal)] : []),
    ...(network.type === 'overlay' && nodes.length > 0 ? [formatTable(NODE_COLUMNS, nodes, session.terminal)] : []),
  ].join('\n');

const listCommand = defineListCommand({
  description: 'List networks and the number of VMs on each network.',
  examples: ['quorate network list'],
  options: [SELECTOR_OPTION],
  output: ListNetworksOutputSchema,
  call: (api, { selector }, callOptions) => api.networks.list.query({ selector }, callOptions),
  format: ({ networks }, { terminal }, { selector }) =>
    formatSelected(formatTable(COLUMNS, networks, terminal), networks.length, selector),
});

const showCommand: CommandFactory = (run) =>
  defineCommand('show', 'Show a network with its VMs, load balancers and nodes.', ['quorate network show default'])
    .argument(...NAME_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        validateInput(NamedNetworkSchema, { name }, 'network show');
        const client = await session.connect();
        const { network, ...topology } = await client.request(NetworkTopologySchema, (api, callOptions) =>
          api.networks.topology.query({ name }, callOptions),
        );
        printResult(session, { ...network, topology }, () => formatTopology({ network, ...topology }, session));
      }),
    );

type CreateOptions = Partial<
  Readonly<Record<'bridge' | 'cidr' | 'gateway' | 'dns' | 'range' | 'searchDomains' | 'mtu' | 'vlan', string>>
>;

const createCommand: CommandFactory = (run) =>
  defineCommand(
    'create',
    'Create a private overlay network across all nodes, or a bridge network. A bridge network uses an existing Linux bridge on the nodes.',
    [
      'quorate network create backstage',
      'quorate network create office --bridge br0',
      'quorate network create storage --bridge br0 --vlan 40 --mtu 9000',
      'quorate network create servers --bridge br1 --cidr 192.168.7.0/24 --range 192.168.7.100-192.168.7.199 --gateway 192.168.7.1 --dns 192.168.7.1',
    ],
  )
    .argument('<name>', 'name of the new network (lowercase letters, digits and hyphens)')
    .option('--bridge <name>', 'create a bridge network on this Linux bridge, which must already exist on the nodes')
    .option(
      '--cidr <subnet>',
      'subnet in CIDR notation (default: a free subnet for an overlay network, external DHCP for a bridge network)',
    )
    .option('--range <first-last>', 'range of IP addresses to assign to VMs; required for a bridge network with --cidr')
    .option('--gateway <address>', 'default gateway, for a bridge network with --cidr')
    .option(
      '--dns <addresses>',
      'comma-separated DNS servers, for outside names in an overlay network or for a bridge network with --cidr',
    )
    .option('--search-domains <domains>', 'comma-separated DNS search domains')
    .option('--mtu <bytes>', 'MTU of the guests: 1280 to 1370 for an overlay network, or the MTU of the bridge')
    .option('--vlan <id>', 'VLAN of all NICs in a bridge network; requires a VLAN-aware bridge')
    .action(
      run(
        async (
          session,
          { bridge, cidr, gateway, dns, range, searchDomains, mtu, vlan }: CreateOptions,
          [name = ''],
        ) => {
          const [first = '', ...last] = range?.split('-') ?? [];
          const request = {
            name,
            bridge,
            cidr,
            gateway,
            dns: dns?.split(','),
            searchDomains: searchDomains?.split(','),
            mtu: mtu === undefined ? undefined : parseWholeNumber('--mtu', mtu),
            vlan: vlan === undefined ? undefined : parseWholeNumber('--vlan', vlan),
            range: range === undefined ? undefined : { first, last: last.join('-') },
          };
          const input = validateInput(
            CreateNetworkInputSchema,
            { ...request, type: bridge === undefined ? 'overlay' : 'bridge' },
            'network create',
          );
          const network = await (await session.connect()).request(NetworkSchema, (api, callOptions) =>
            api.networks.create.mutate(input, callOptions),
          );
          printResult(session, network, () => `Created network ${name}.\n${formatNetwork(network, session)}`);
        },
      ),
    );

type RulesOptions = { readonly allow?: string[]; readonly deny?: string[]; readonly clear?: boolean };

const addDestinations = (text: string, earlier: readonly string[] = []): string[] => [
  ...earlier,
  ...text.split(',').map((destination) => destination.trim()),
];

const setRulesCommand: CommandFactory = (run) =>
  defineCommand(
    'set-rules',
    'Replace all allow and deny rules of an overlay network. The new rules also apply to running VMs.',
    [
      'quorate network set-rules default --allow api',
      'quorate network set-rules backstage --deny 192.168.0.0/16 --allow 192.168.7.5:5432',
      'quorate network set-rules default --clear',
    ],
  )
    .argument(...NAME_ARGUMENT)
    .option(
      '--allow <destination>',
      'allow traffic to "api", "object-store" or ADDRESS[/PREFIX][:PORT[-PORT]]; can be repeated',
      addDestinations,
    )
    .option('--deny <destination>', 'block traffic to ADDRESS[/PREFIX][:PORT[-PORT]]; can be repeated', addDestinations)
    .option('--clear', 'remove all rules; management ports and the object store stay blocked')
    .action(
      run(async (session, { allow = [], deny = [], clear = false }: RulesOptions, [name = '']) => {
        const hasRules = allow.length + deny.length > 0;
        if (clear === hasRules)
          throw new AppError('INVALID_INPUT', {
            message: 'network set-rules requires either rules (--allow, --deny) or --clear',
          });
        const input = validateInput(SetNetworkRulesInputSchema, { name, allow, deny }, 'network set-rules');
        const network = await (await session.connect()).request(NetworkSchema, (api, callOptions) =>
          api.networks.setRules.mutate(input, callOptions),
        );
        printResult(session, network, () => formatNetwork(network, session));
      }),
    );

const deleteCommand = defineDeleteCommand({
  description: 'Delete a network that no VM uses. The Linux bridge of a bridge network is not removed from the nodes.',
  examples: ['quorate network delete backstage --yes'],
  argument: NAME_ARGUMENT,
  nameSchema: NamedNetworkSchema,
  confirmation: ({ name }) => ({ operation: `deleting network ${name}`, action: 'delete this network' }),
  output: NamedNetworkSchema,
  call: (api, { name }, callOptions) => api.networks.delete.mutate({ name }, callOptions),
  format: (_response, _session, { name }) => `Deleted network ${name}.\n`,
});

/** The `quorate network` command group. */
export const networkCommand = defineCommandGroup('network', 'Manage VM networks.', [
  listCommand,
  showCommand,
  createCommand,
  defineLabelCommand('network', 'office'),
  setRulesCommand,
  networkExplainCommand,
  deleteCommand,
]);
