// Implements `quorate host`, which manages the operating systems of replicas and nodes.

import { type Host, HostSchema, ListHostsOutputSchema, NamedHostSchema } from '@quorate/core/api/hosts';
import { describeUpdates } from '@quorate/core/hosts/updates';
import { formatTimestamp } from '../view/format';
import { formatKeyValues, formatTable } from '../view/table';
import { hostShutdownCommand } from './cluster-shutdown';
import { defineCommandGroup } from './command';
import { defineListCommand, defineShowCommand, WATCH_OPTION } from './declared-commands';
import { hostDeviceCommand } from './device';
import { hostDiskCommand } from './host-disk';
import { hostNetworkCommand } from './host-network';
import { hostOperationCommands } from './host-operations';
import { hostReplaceCommands } from './host-replace';

const formatRoles = ({ isReplica, isNode }: Host): string =>
  [...(isReplica ? ['replica'] : []), ...(isNode ? ['node'] : [])].join(', ');

const formatState = ({ isOnline, problem }: Host): string => {
  if (!isOnline) return 'offline';
  return problem === null ? 'online' : 'online, not managed';
};

const listCommand = defineListCommand({
  description: 'List the hosts with their operating systems and pending updates.',
  examples: ['quorate host list'],
  options: [WATCH_OPTION],
  output: ListHostsOutputSchema,
  call: (api, _, call) => api.hosts.list.query(undefined, call),
  format: ({ items }, { terminal }) =>
    formatTable<Host>(
      [
        { title: 'NAME', cell: ({ name }) => name },
        { title: 'ROLES', cell: formatRoles },
        { title: 'STATE', cell: formatState },
        {
          title: 'UPDATES',
          cell: ({ report, quorateVersion }) => (report ? describeUpdates(report.updates, quorateVersion) : '-'),
        },
        { title: 'KERNEL', cell: ({ report }) => report?.system.kernel ?? '-', extra: 1 },
        { title: 'SYSTEM', cell: ({ report }) => report?.system.operatingSystem ?? '-', extra: 2 },
      ],
      items,
      terminal,
    ),
});

const showCommand = defineShowCommand({
  description: 'Show the operating system of a host.',
  examples: ['quorate host show n1'],
  argument: ['<host>', 'name of the host'],
  nameSchema: NamedHostSchema,
  output: HostSchema,
  call: (api, { name }, call) => api.hosts.get.query({ name }, call),
  format: (host) => {
    const { system, updates } = host.report ?? {};
    return formatKeyValues([
      ['Name', host.name],
      ['Roles', formatRoles(host)],
      ['State', formatState(host)],
      ['Problem', host.isOnline ? host.problem : null],
      ['Host name', system?.hostname ?? null],
      ['System', system ? `${system.operatingSystem} (${system.arch})` : null],
      ['Kernel', system?.kernel ?? null],
      ['Booted', system ? formatTimestamp(system.bootedAt, Date.now()) : null],
      ['Failed units', system?.failedUnits.join(', ') || null],
      ['Updates', updates ? (updates.readOnlyReason ?? describeUpdates(updates, host.quorateVersion)) : null],
      ['Last check', updates?.checkedAt ? formatTimestamp(updates.checkedAt, Date.now()) : null],
      ['Last check failed', updates?.checkError ?? null],
      ['Reboot required', updates?.rebootReason ?? null],
    ]);
  },
});

export const hostCommand = defineCommandGroup('host', 'Manage the operating systems of replicas and nodes.', [
  listCommand,
  showCommand,
  ...hostOperationCommands,
  hostDiskCommand,
  hostDeviceCommand,
  hostShutdownCommand,
  hostNetworkCommand,
  ...hostReplaceCommands,
]);
