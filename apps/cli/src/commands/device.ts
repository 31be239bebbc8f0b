// Implements `quorate host device`, which names PCI and USB hardware for VMs, and `quorate host device`.

import { type Device, deviceKind } from '@quorate/core/api/devices';
import { type ListHostDevicesOutput, ListHostDevicesOutputSchema } from '@quorate/core/api/host-devices';
import { NamedHostSchema } from '@quorate/core/api/hosts';
import { describeDeviceState } from '@quorate/core/descriptions/devices';
import { AppError } from '@quorate/core/errors/app-error';
import { formatSelector, HARDWARE_ID, PCI_ADDRESS, USB_PORT } from '@quorate/core/vms/passthrough';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Command } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { getLabelLines } from '../view/labels';
import { formatKeyValues, formatTable } from '../view/table';
import { defineCommand, printResult, validateInput } from './command';
import { defineQueryCommand, WATCH_OPTION } from './declared-commands';
import { withLabelOptions } from './labels';
import { defineResourceCommand } from './resource-commands';
import { createResource, editResource, getResource } from './resource-requests';

type Spec = Device['spec'];
type MapOptions = { readonly map?: readonly string[] };

const collect = (value: string, before: readonly string[] = []) => [...before, value];

const formatDevices = (devices: readonly Device[], { terminal }: Session): string => {
  if (devices.length === 0)
    return 'No devices found. An administrator can add one with "quorate host device create".\n';
  return formatTable<Device>(
    [
      { title: 'NAME', cell: ({ metadata }) => metadata.name },
      { title: 'TYPE', cell: ({ spec }) => spec.type },
      { title: 'HOSTS', cell: ({ spec }) => [...new Set(spec.mappings.map(({ node }) => node))].join(',') || '-' },
      { title: 'AVAILABLE', cell: ({ spec, status }) => `${status.available}/${spec.mappings.length}` },
      { title: 'PROJECTS', cell: ({ spec }) => spec.projects.join(',') || '-' },
      { title: 'VMS', cell: ({ status }) => status.vms.map(({ name }) => name).join(',') || '-' },
    ],
    devices,
    terminal,
  );
};

const formatDevice = (device: Device): string => {
  const { metadata, spec, status } = device;
  const mappings = spec.mappings.map((mapping, index) => {
    const vm = status.vms.find((entry) => entry.mapping === index)?.name;
    return [`On ${mapping.node}`, `${formatSelector(mapping)}, ${vm ? `reserved by VM ${vm}` : 'available'}`] as const;
  });
  return formatKeyValues([
    ['Name', metadata.name],
    ...getLabelLines(device),
    ['Type', spec.type.toUpperCase()],
    ['Projects', spec.projects.join(', ') || 'none'],
    ...mappings,
  ]);
};

const invalidInput = (message: string, hint: string): AppError => new AppError('INVALID_INPUT', { message, hint });

/** Resolves `NODE=HARDWARE`. A current mapping is kept without a call, because its node may be down. */
const resolveMapping = async (session: Session, text: string, current: Spec | undefined) => {
  const [node = '', typed = ''] = text.split('=');
  // lspci omits the PCI domain.
  const hardware = typed.toLowerCase().replace(/^(?=[0-9a-f]{2}:[0-9a-f]{2}(\.\d)?$)/, '0000:');
  const isId = HARDWARE_ID.test(hardware);
  const type = PCI_ADDRESS.test(hardware) ? 'pci' : 'usb';
  const hint = `Run "quorate host show --devices ${node || 'HOST'}" to see the hardware.`;
  if (type === 'usb' && !isId && !USB_PORT.test(hardware))
    throw invalidInput(`--map "${text}" must be NODE=HARDWARE, with a PCI address, a USB port or a USB ID`, hint);
  const kept = current?.mappings.find((entry) => entry.node === node && (entry.address ?? entry.id) === hardware);
  const input = validateInput(NamedHostSchema, { name: node }, 'device');
  const client = await session.connect();
  const list = client.request(ListHostDevicesOutputSchema, (api, call) => api.hostDevices.list.query(input, call));
  const { devices } = await list.catch((error: unknown) => (kept ? { devices: [] } : Promise.reject(error)));
  const found = devices.find(
    (device) =>
      device.type === type && [isId && device.id, device.address, device.address.slice(0, -2)].includes(hardware),
  );
  const mapping = found && { node, id: found.id, ...(isId ? {} : { address: hardware }) };
  const chosen = mapping === undefined || mapping.id === kept?.id ? kept : mapping;
  if (chosen === undefined)
    throw new AppError('DEVICE_MISSING', {
      message: `host ${node} has no ${type.toUpperCase()} device ${hardware}`,
      hint,
    });
  return { type, mapping: chosen } as const;
};

const resolveMappings = async (session: Session, texts: readonly string[], current?: Spec) => {
  const resolved = [];
  for (const text of texts) resolved.push(await resolveMapping(session, text, current));
  const type = current?.type ?? resolved[0]?.type;
  if (type === undefined) throw invalidInput('no hardware was specified', 'Specify --map NODE=HARDWARE.');
  if (resolved.some((entry) => entry.type !== type))
    throw invalidInput('a device cannot combine PCI and USB hardware', 'Create a separate device for each type.');
  return { type, mappings: resolved.map(({ mapping }) => mapping) };
};

const withMapOption = (command: Command): Command =>
  command.option(
    '--map <node=hardware>',
    'PCI address (0000:01:00.0, or 0000:01:00 for all functions), USB port (1-2) or USB ID (10c4:ea60, at any port); repeat for interchangeable hardware',
    collect,
  );

const createCommand: CommandFactory = (run) =>
  withMapOption(
    defineCommand('create', 'Name PCI or USB hardware, so that VMs can request it. Requires the admin role.', [
      'quorate host device create gpu --map n1=0000:01:00 --map n2=0000:41:00 --grant default',
      'quorate host device create zigbee --map n1=10c4:ea60',
    ]),
  )
    .argument('<name>', 'name of the new device')
    .option('--grant <project>', 'project whose VMs may use the device; can be repeated (default: none)', collect)
    .option('--description <text>', 'description of the device')
    .action(
      run(async (session, options: MapOptions & { grant?: string[]; description?: string }, [name = '']) => {
        const spec = { ...(await resolveMappings(session, options.map ?? [])), projects: options.grant };
        const metadata = { name, description: options.description };
        const device = await createResource(session, deviceKind, { metadata, spec });
        printResult(session, device, () => `Created device ${name}.\n${formatDevice(device)}`);
      }),
    );

const updateDevice = async (session: Session, name: string, change: (spec: Spec) => Partial<Spec>): Promise<void> => {
  const target = { kind: deviceKind, name };
  const device = await editResource(session, target, ({ spec }) => ({ spec: { ...spec, ...change(spec) } }));
  printResult(session, device, () => formatDevice(device));
};

const setCommand: CommandFactory = (run) =>
  withMapOption(
    defineCommand('set', 'Replace all mappings of a device. A reserved mapping must stay. Requires the admin role.', [
      'quorate host device set gpu --map n1=0000:01:00 --map n3=0000:01:00',
    ]),
  )
    .argument('<device>', 'name of the device')
    .action(
      run(async (session, { map }: MapOptions, [name = '']) => {
        if (map === undefined) throw invalidInput('no change was specified', 'Specify --map for each mapping.');
        const { mappings } = await resolveMappings(session, map, (await getResource(session, deviceKind, name)).spec);
        await updateDevice(session, name, () => ({ mappings }));
      }),
    );

const defineGrantCommand =
  (verb: 'grant' | 'revoke', description: string): CommandFactory =>
  (run) =>
    defineCommand(`--${verb}`, `${description} Requires the admin role.`, [
      `quorate host device set gpu --${verb} research`,
    ])
      .argument('<device>', 'name of the device')
      .argument('<project>', 'name of the project')
      .action(
        run((session, _options: object, [name = '', project = '']) =>
          updateDevice(session, name, ({ projects }) => {
            if (verb === 'grant') return { projects: [...new Set([...projects, project])] };
            if (projects.includes(project)) return { projects: projects.filter((other) => other !== project) };
            const hint = `Run "quorate host device show ${name}" to see its projects.`;
            throw new AppError('NOT_FOUND', { message: `device ${name} is not granted to project ${project}`, hint });
          }),
        ),
      );

export const deviceCommand = defineResourceCommand(deviceKind, {
  description: 'Manage the PCI and USB devices that VMs can use.',
  requiresAdmin: true,
  formatList: formatDevices,
  formatDetails: formatDevice,
  subcommands: (derived) => [
    derived.list,
    derived.show,
    createCommand,
    withForms(withLabelOptions(deviceKind, setCommand), [
      defineGrantCommand('grant', "Let a project's VMs use a device."),
      defineGrantCommand('revoke', "Revoke a project's grant. None of its VMs may have the device."),
    ]),
    derived.delete,
  ],
});

const formatHardware = ({ pciProblem, devices }: ListHostDevicesOutput, { terminal }: Session): string => {
  const table = formatTable<ListHostDevicesOutput['devices'][number]>(
    [
      { title: 'TYPE', cell: ({ type }) => type },
      { title: 'ADDRESS', cell: ({ address }) => address },
      { title: 'ID', cell: ({ id }) => id },
      { title: 'GROUP', cell: ({ type, iommuGroup }) => String((type === 'pci' ? iommuGroup : null) ?? '-') },
      { title: 'DESCRIPTION', cell: ({ description }) => description },
      { title: 'NAME', cell: ({ device }) => device ?? '-' },
      { title: 'STATE', cell: describeDeviceState },
    ],
    devices,
    terminal,
  );
  const list = devices.length === 0 ? 'No PCI or USB devices found.\n' : table;
  return pciProblem === null ? list : `${list}\n${sanitizeLine(pciProblem)}\n`;
};

export const hostHardwareCommand = defineQueryCommand('--devices')({
  description: 'List the PCI and USB devices of a host with their IOMMU groups, and whether VMs can use them.',
  examples: ['quorate host show --devices n1'],
  argument: ['<host>', 'name of the host'],
  nameSchema: NamedHostSchema,
  options: [WATCH_OPTION],
  output: ListHostDevicesOutputSchema,
  call: (api, { name }, call) => api.hostDevices.list.query({ name }, call),
  format: formatHardware,
});
