// Implements `quorate vm nic`, which lists, adds, changes and removes the NICs of a running or stopped VM.

import type { NicRequest } from '@quorate/core/api/vm-spec';
import { UpdateVmInputSchema, type Vm, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { AllowedAddressesSchema } from '@quorate/core/vms/allowed-addresses';
import { formatForward, parseForward } from '@quorate/core/vms/forward';
import { listNicAddresses } from '@quorate/core/vms/guest-addresses';
import { describeDataPath } from '@quorate/core/vms/nic-queues';
import { NicModelSchema } from '@quorate/core/vms/vm';
import { type Command, Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { type Column, formatTable } from '../view/table';
import { defineCommand, defineCommandGroup, parseWholeNumber, printResult, validateInput } from './command';
import { getResource } from './resource-requests';
import { defineVmChangeCommand, runChange } from './vm-change';
import { type TaskOptions, VM_ARGUMENT } from './vm-task';

type NicOptions = Partial<Readonly<Record<'address' | 'mac' | 'model' | 'vlan' | 'rate' | 'defaultRoute', string>>> & {
  readonly link?: string;
  readonly trunks?: string;
  readonly forward?: readonly string[];
  readonly allowAddress?: readonly string[];
  readonly securityGroups?: string;
  readonly antiSpoofing?: string;
};
type NicEdit = TaskOptions & { readonly name: string; readonly verb: string; readonly change: object };

const SLOT_ARGUMENT = ['<slot>', 'slot of the NIC, as shown by "quorate vm nic list"'] as const;
const INLINE_OPTIONS = [
  'mac',
  'model',
  'link',
  'default-route',
  'vlan',
  'trunks',
  'rate',
  'security-groups',
  'anti-spoofing',
  'allow-address',
];

const COLUMNS: readonly Column<Vm['status']['nics'][number]>[] = [
  { title: 'SLOT', cell: ({ slot }) => String(slot) },
  { title: 'NETWORK', cell: ({ network }) => network },
  { title: 'ADDRESSES', cell: (nic) => listNicAddresses(nic).join(' ') || '-' },
  { title: 'ALLOWED ADDRESSES', cell: ({ allowedAddresses }) => allowedAddresses?.join(' ') ?? '-' },
  { title: 'MAC', cell: ({ mac }) => mac },
  { title: 'MODEL', cell: ({ model, linkDown }) => (linkDown ? `${model} (link down)` : model) },
  { title: 'DEFAULT ROUTE', cell: ({ hasDefaultRoute }) => (hasDefaultRoute ? 'yes' : '-') },
  { title: 'VLAN', cell: ({ vlan }) => String(vlan ?? '-') },
  { title: 'TRUNKS', cell: ({ trunks }) => trunks ?? '-' },
  { title: 'RATE LIMIT', cell: ({ rateLimitMbps }) => (rateLimitMbps ? `${rateLimitMbps} Mbit/s` : '-') },
  {
    title: 'FILTERS',
    cell: (nic) =>
      [nic.securityGroups && 'security-groups', nic.antiSpoofing && 'anti-spoofing'].filter(Boolean).join(),
  },
  {
    title: 'FORWARDED PORTS',
    cell: ({ forwards }) => forwards.map((forward) => formatForward(forward, { showsTcp: true })).join(' '),
  },
];

/** Parses the value of `--forward`. Throws `INVALID_INPUT`. */
export const parsePortForward = (text: string): NicRequest['forwards'][number] => {
  const forward = parseForward(text);
  if (forward !== null) return forward;
  throw new AppError('INVALID_INPUT', {
    message: `invalid port forwarding rule ${JSON.stringify(text)}`,
    hint: 'Use the format NODE_PORT:GUEST_PORT, with ports from 1 to 65535, for example 2222:22, 5353:53/udp, 2222:22+preserve or, only for TCP, 8080:80+proxy-protocol.',
  });
};

/** Returns undefined if the option is missing, and null for "none". */
const parseNumberOrNone = (option: string, text: string | undefined): number | null | undefined => {
  if (text === undefined) return undefined;
  return text === 'none' ? null : parseWholeNumber(option, text);
};

const parseSwitch = (option: string, text: string | undefined): boolean | undefined => {
  if (text === undefined) return undefined;
  if (text === 'on' || text === 'off') return text === 'on';
  throw new AppError('INVALID_INPUT', { message: `${option} must be "on" or "off"` });
};

const parseLinkDown = (text: string | undefined): boolean | undefined => {
  if (text === undefined) return undefined;
  if (text === 'up' || text === 'down') return text === 'down';
  throw new AppError('INVALID_INPUT', { message: '--link must be "up" or "down"' });
};

const parseAllowedAddress = (text: string): string => {
  if (AllowedAddressesSchema.element.safeParse(text).success) return text;
  throw new AppError('INVALID_INPUT', {
    message: `invalid --allow-address ${JSON.stringify(text)}`,
    hint: 'Use an IPv4 address without a prefix length, an ascending range such as 10.0.0.10-10.0.0.19, or a network such as 10.1.0.0/24.',
  });
};

/** The API's schema validates the result. */
const parseNicOptions = ({
  address,
  mac,
  model,
  link,
  vlan,
  trunks,
  rate,
  forward,
  securityGroups,
  antiSpoofing,
  allowAddress,
  defaultRoute,
}: NicOptions) => ({
  address,
  ...(mac !== undefined && { mac }),
  model: model as NicRequest['model'],
  linkDown: parseLinkDown(link),
  defaultRoute: parseSwitch('--default-route', defaultRoute),
  vlan: parseNumberOrNone('--vlan', vlan),
  trunks: trunks === 'none' ? null : trunks,
  rateLimitMbps: parseNumberOrNone('--rate', rate),
  securityGroups: parseSwitch('--security-groups', securityGroups),
  antiSpoofing: parseSwitch('--anti-spoofing', antiSpoofing),
  allowedAddresses: allowAddress
    ?.flatMap((text) => text.split(','))
    .filter((text) => text !== 'none')
    .map(parseAllowedAddress),
  forwards: forward?.filter((text) => text !== 'none').map(parsePortForward),
});

/** Parses the value of `--network`, such as "office=192.168.7.5,vlan=20". Throws `INVALID_INPUT`. */
export const parseNetworkOption = (text: string): Omit<NicRequest, 'forwards'> => {
  const [[network = '', address] = [], ...options] = text.split(',').map((part) => part.split('='));
  const invalid = options.find(([key = '', value]) => !INLINE_OPTIONS.includes(key) || !value);
  if (invalid !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: `invalid option ${JSON.stringify(invalid.join('='))} in --network`,
      hint: 'The options are mac=ADDRESS, model=MODEL, link=down, default-route=on, vlan=ID, trunks=ID or FIRST-LAST (repeat for each), rate=MBITS, allow-address=ADDRESS, security-groups=on and anti-spoofing=on, for example --network office,vlan=20.',
    });
  const { 'security-groups': securityGroups, 'anti-spoofing': antiSpoofing, ...others } = Object.fromEntries(options);
  const listValues = (name: string) => options.flatMap(([key, value = '']) => (key === name ? value : []));
  const allowAddress = listValues('allow-address');
  const allowed = allowAddress.length > 0 && { allowAddress };
  const { forwards: _, ...nic } = parseNicOptions({
    ...others,
    defaultRoute: others['default-route'],
    trunks: listValues('trunks').join() || undefined,
    securityGroups,
    antiSpoofing,
    address,
    ...allowed,
  });
  return { network, ...nic };
};

const withNicOptions = (command: Command): Command =>
  command
    .option('--address <address>', 'fixed IP address, in a network whose addresses Quorate assigns')
    .addOption(new Option('--model <model>', 'device model').choices(NicModelSchema.options))
    .option('--link <up|down>', "plug in or unplug the NIC's virtual cable")
    .option('--default-route <on|off>', "use this NIC for the guest's default route, or never use it")
    .option('--vlan <id>', 'VLAN tag on a VLAN-aware bridge, or "none"')
    .option('--trunks <ranges>', 'VLANs that the guest uses with their tags, such as 10,100-199, or "none"')
    .option('--rate <mbits>', 'limit for each direction in Mbit/s, for a NIC on a bridge, or "none"')
    .option('--security-groups <on|off>', "apply the VM's security groups to a NIC on a bridge")
    .option('--anti-spoofing <on|off>', 'drop packets with a forged source address from a NIC on a bridge')
    .option(
      '--allow-address <address>',
      'additional address, FIRST-LAST or CIDR block that the guest may use, such as a floating IP; repeat for each, or use "none"',
      (value: string, before: readonly string[] = []) => [...before, value],
    )
    .option(
      '--forward <host:guest[/udp]>',
      'forward a port on the host to this NIC; add +preserve or +proxy-protocol to pass on the client address; repeat for each port, or use "none"',
      (value: string, before: readonly string[] = []) => [...before, value],
    );

const editNics = async (session: Session, { name, verb, change, wait }: NicEdit): Promise<void> => {
  const input = validateInput(UpdateVmInputSchema, { name, ...change }, `vm nic ${verb}`);
  await runChange(session, {
    wait,
    request: (api, callOptions) => api.vms.update.mutate(input, callOptions),
    formatSuccess: async () => {
      const vm = await getResource(session, vmKind, name);
      const pending = vm.status.isRestartNeeded
        ? `The running VM has pending changes. To apply them, run "quorate vm reboot ${name}".\n`
        : '';
      return `Updated the NICs of VM ${name}.\n${pending}${formatNics(vm, session)}`.trimEnd();
    },
  });
};

const formatNics = ({ metadata: { fullName: name }, status: { nics } }: Vm, { terminal }: Session): string =>
  nics.length === 0
    ? `VM ${name} has no NICs. To add a NIC, run "quorate vm nic add ${name} NETWORK".\n`
    : formatTable(COLUMNS, nics, terminal) +
      nics.map(({ slot, dataPath }) => (dataPath ? `NIC ${slot} has ${describeDataPath(dataPath)}.\n` : '')).join('');

const listCommand: CommandFactory = (run) =>
  defineCommand('list', 'List the NICs of a VM, with their addresses.', ['quorate vm nic list web1'])
    .argument(...VM_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        const vm = await getResource(session, vmKind, name);
        printResult(session, { nics: vm.status.nics }, () => formatNics(vm, session));
      }),
    );

const addCommand: CommandFactory = (run) =>
  withNicOptions(
    defineVmChangeCommand('add', 'Add a NIC to a running or stopped VM.', [
      'quorate vm nic add web1 backstage',
      'quorate vm nic add web1 office --vlan 20 --rate 100',
    ]),
  )
    .alias('attach')
    .argument('<network>', 'network to connect the NIC to')
    .option('--mac <address>', 'MAC address (default: a random address)')
    .action(
      run((session, options: TaskOptions & NicOptions, [name = '', network]) =>
        editNics(session, {
          ...options,
          name,
          verb: 'add',
          change: { addNic: { network, ...parseNicOptions(options) } },
        }),
      ),
    );

const setCommand: CommandFactory = (run) =>
  withNicOptions(
    defineVmChangeCommand('set', 'Change a NIC of a running or stopped VM. The NIC keeps its slot and MAC address.', [
      'quorate vm nic set web1 0 --forward 2222:22 --forward 8081:80',
      'quorate vm nic set web1 1 --vlan 30 --rate none',
      'quorate vm nic set router 1 --trunks 10,20,100-199',
      'quorate vm nic set web1 0 --allow-address 10.92.200.1',
    ]),
  )
    .argument(...SLOT_ARGUMENT)
    .option('--network <name>', 'network to connect the NIC to')
    .action(
      run(
        async (session, options: TaskOptions & NicOptions & { readonly network?: string }, [name = '', slot = '']) => {
          const changes = { network: options.network, ...parseNicOptions(options) };
          if (Object.values(changes).every((value) => value === undefined))
            throw new AppError('INVALID_INPUT', {
              message: 'no changes were specified',
              hint: 'Run "quorate vm nic set --help" to list the options.',
            });
          const setNic = { ...changes, slot: parseWholeNumber('the slot', slot) };
          await editNics(session, { ...options, name, verb: 'set', change: { setNic } });
        },
      ),
    );

const deleteCommand: CommandFactory = (run) =>
  defineVmChangeCommand('delete', 'Remove a NIC from a running or stopped VM, and release its addresses.', [
    'quorate vm nic delete web1 1',
  ])
    .argument(...SLOT_ARGUMENT)
    .action(
      run(async (session, options: TaskOptions, [name = '', slot = '']) => {
        const change = { removeNic: parseWholeNumber('the slot', slot) };
        await editNics(session, { ...options, name, verb: 'delete', change });
      }),
    );

export const vmNicCommand = defineCommandGroup('nic', 'Manage the network interfaces (NICs) of a VM.', [
  listCommand,
  addCommand,
  setCommand,
  deleteCommand,
]);
