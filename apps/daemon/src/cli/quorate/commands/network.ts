import {
  CreateNetworkInputSchema,
  ListNetworksOutputSchema,
  NamedNetworkSchema,
  type Network,
  NetworkSchema,
  SetNetworkRulesInputSchema,
} from '@quorate/core/api/networks';
import { AppError } from '@quorate/core/errors/app-error';
import type { Session } from '../session';
import { type Column, table } from '../view/table';
import { type AddCommand, checkInput, confirm, noun, show, verb } from './command';

const NAME = ['<name>', 'as "quorate network list" shows it'] as const;

const kindOf = ({ bridge }: Network): string => (bridge === null ? 'nat' : `bridge ${bridge}`);
const lacking = ({ nodes }: Network): string[] => (nodes ?? []).filter(({ hasBridge }) => !hasBridge).map(({ node }) => node);

const COLUMNS: readonly Column<Network>[] = [
  { title: 'NAME', cell: ({ name }) => name },
  { title: 'TYPE', cell: kindOf },
  { title: 'ADDRESSES', cell: ({ cidr }) => cidr ?? 'by DHCP' },
  { title: 'MACHINES', cell: ({ machines }) => String(machines.length), align: 'right' },
  { title: 'MISSING ON', cell: (network) => lacking(network).join(', ') },
];
const CARD_COLUMNS: readonly Column<Network['machines'][number]>[] = [
  { title: 'MACHINE', cell: ({ name }) => name },
  { title: 'NODE', cell: ({ node }) => node },
  { title: 'ADDRESS', cell: ({ address }) => address ?? '' },
  { title: 'MAC', cell: ({ mac }) => mac },
  { title: 'FORWARDS', cell: ({ forwards }) => forwards.map(({ hostPort, guestPort, protocol }) => `${hostPort}:${guestPort}/${protocol}`).join(' ') },
];

const rulesView = ({ type, rules }: Network): string => {
  if (type === 'bridge') return 'Traffic on a bridge is not filtered: guests can reach the management ports.\n';
  const lists = Object.entries(rules).flatMap(([list, destinations]) => (destinations.length === 0 ? [] : [`${list}: ${destinations.join(', ')}\n`]));
  return `Management ports and the object store are blocked unless a rule allows them.\n${lists.join('')}`;
};

const networkView = (network: Network, { terminal }: Session): string => {
  const { name, cidr, range, gateway, dns, machines } = network;
  const facts = [
    kindOf(network),
    cidr ?? 'addresses from its own DHCP server',
    range && `machines get ${range.first} to ${range.last}`,
    gateway && `gateway ${gateway}`,
    dns.length > 0 && `names from ${dns.join(', ')}`,
  ];
  const missing = lacking(network).length > 0 ? `there is no bridge ${network.bridge} on ${lacking(network).join(', ')}\n` : '';
  const who = machines.length === 0 ? 'no machine is on it\n' : table(CARD_COLUMNS, machines, terminal);
  return `${name}: ${facts.filter(Boolean).join(', ')}\n${rulesView(network)}${missing}${who}`;
};

const listCommand: AddCommand = (run) =>
  verb('list', 'List networks, and how many machines are on each.', ['quorate network list']).action(
    run(async (session) => {
      const list = await (await session.connect()).ask(ListNetworksOutputSchema, (api, at) => api.networks.list.query(undefined, at));
      show(session, list, () => table(COLUMNS, list.networks, session.terminal));
    }),
  );

const showCommand: AddCommand = (run) =>
  verb('show', 'Show a network, and who is on it.', ['quorate network show default'])
    .argument(...NAME)
    .action(
      run(async (session, _options, [name = '']) => {
        checkInput(NamedNetworkSchema, { name }, 'network show');
        const network = await (await session.connect()).ask(NetworkSchema, (api, at) => api.networks.get.query({ name }, at));
        show(session, network, () => networkView(network, session));
      }),
    );

type Wish = Partial<Readonly<Record<'bridge' | 'cidr' | 'gateway' | 'dns' | 'range', string>>>;

const createCommand: AddCommand = (run) =>
  verb('create', 'Make a network: nat, or with --bridge one that the hosts have.', [
    'quorate network create backstage',
    'quorate network create office --bridge br0',
    'quorate network create servers --bridge br1 --cidr 192.168.7.0/24 --range 192.168.7.100-192.168.7.199 --gateway 192.168.7.1 --dns 192.168.7.1',
  ])
    .argument('<name>', 'lower-case letters, digits and "-"')
    .option('--bridge <name>', 'of the hosts, which has to be there')
    .option('--cidr <block>', 'its addresses; default: for nat a free block, on a bridge those of its own DHCP server')
    .option('--range <first-last>', 'the addresses that machines are given; a bridge with --cidr needs it')
    .option('--gateway <address>', 'of a bridge with --cidr')
    .option('--dns <addresses>', 'name servers of a bridge with --cidr, separated by commas')
    .action(
      run(async (session, { bridge, cidr, gateway, dns, range }: Wish, [name = '']) => {
        const [first = '', ...last] = range?.split('-') ?? [];
        const wish = { name, bridge, cidr, gateway, dns: dns?.split(','), range: range === undefined ? undefined : { first, last: last.join('-') } };
        const input = checkInput(CreateNetworkInputSchema, { ...wish, type: bridge === undefined ? 'nat' : 'bridge' }, 'network create');
        const network = await (await session.connect()).ask(NetworkSchema, (api, at) => api.networks.create.mutate(input, at));
        show(session, network, () => `made ${networkView(network, session)}`);
      }),
    );

type RulesOptions = { readonly allow?: string[]; readonly deny?: string[]; readonly clear?: boolean };

const addDestinations = (text: string, earlier: readonly string[] = []): string[] => [...earlier, ...text.split(',').map((one) => one.trim())];

const setRulesCommand: AddCommand = (run) =>
  verb('set-rules', 'Replace all allow and deny rules of a NAT network. The new rules also apply to running VMs.', [
    'quorate network set-rules default --allow api',
    'quorate network set-rules backstage --deny 192.168.0.0/16 --allow 192.168.7.5:5432',
    'quorate network set-rules default --clear',
  ])
    .argument(...NAME)
    .option('--allow <destination>', '"api", "object-store" or ADDRESS[/PREFIX][:PORT[-PORT]]; may be repeated', addDestinations)
    .option('--deny <destination>', 'ADDRESS[/PREFIX][:PORT[-PORT]]; may be repeated', addDestinations)
    .option('--clear', 'remove all rules; management ports and the object store stay blocked')
    .action(
      run(async (session, { allow = [], deny = [], clear = false }: RulesOptions, [name = '']) => {
        const hasRules = allow.length + deny.length > 0;
        if (clear === hasRules) throw new AppError('INVALID_INPUT', { message: 'network set-rules needs either rules (--allow, --deny) or --clear' });
        const input = checkInput(SetNetworkRulesInputSchema, { name, allow, deny }, 'network set-rules');
        const network = await (await session.connect()).ask(NetworkSchema, (api, at) => api.networks.setRules.mutate(input, at));
        show(session, network, () => networkView(network, session));
      }),
    );

const deleteCommand: AddCommand = (run) =>
  verb('delete', 'Delete a network that no machine is on. A bridge stays on its hosts.', ['quorate network delete backstage --yes'])
    .argument(...NAME)
    .option('--yes', 'do not ask')
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        checkInput(NamedNetworkSchema, { name }, 'network delete');
        const client = await session.connect();
        if (!yes) await confirm(session, { word: name, doing: `deleting ${name}`, act: 'delete the network', done: 'deleted' });
        show(session, await client.ask(NamedNetworkSchema, (api, at) => api.networks.delete.mutate({ name }, at)), () => `deleted ${name}\n`);
      }),
    );

/** `quorate network …`. */
export const networkCommand = noun('network', 'Networks of virtual machines.', [listCommand, showCommand, createCommand, setRulesCommand, deleteCommand]);
