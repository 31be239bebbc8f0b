// Implements `quorate host list` and `show`.

import { type Host, HostSchema, ListHostsOutputSchema, NamedHostSchema } from '@quorate/core/api/hosts';
import { nodeKind } from '@quorate/core/api/nodes';
import { HOST_STATE_LABELS } from '@quorate/core/hosts/host-state';
import { describeUpdates } from '@quorate/core/hosts/updates';
import { withForms } from '../usage/forms';
import { formatTimestamp } from '../view/format';
import { formatKeyValues, formatTable } from '../view/table';
import { hostLoadCommand } from './debug';
import { defineListCommand, defineShowCommand, WATCH_OPTION } from './declared-commands';
import { hostHardwareCommand } from './device';
import { listNodeDetails } from './node';

const formatRoles = ({ isReplica, isNode }: Host): string =>
  [...(isReplica ? ['control plane'] : []), ...(isNode ? ['VMs'] : [])].join(', ');

const formatState = ({ isOnline, state = isOnline ? 'online' : 'down', problem }: Host): string => {
  const label = HOST_STATE_LABELS[state].replace(/^[A-Z](?=[a-z])/, (letter) => letter.toLowerCase());
  return isOnline && problem !== null ? `${label}, not managed` : label;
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
  description: 'Show the state, the resources and the operating system of a host.',
  examples: ['quorate host show n1', 'quorate host show n1 --json | jq .node.status.used'],
  argument: ['<host>', 'name of the host'],
  nameSchema: NamedHostSchema,
  output: HostSchema.extend({ node: nodeKind.resourceSchema.nullable() }),
  call: async (api, { name }, call) => {
    const host = await api.hosts.get.query({ name }, call);
    return { ...host, node: host.isNode ? await api.nodes.get.query({ name }, call) : null };
  },
  format: (host, { terminal }) => {
    const { system, updates } = host.report ?? {};
    return formatKeyValues([
      ['Name', host.name],
      ['Roles', formatRoles(host)],
      ['State', formatState(host)],
      ['Problem', host.isOnline ? host.problem : null],
      ...(host.node === null ? [] : listNodeDetails(host.node, terminal.now())),
      ['Host name', system?.hostname ?? null],
      ['System', system ? `${system.operatingSystem} (${system.arch})` : null],
      ['Kernel', system?.kernel ?? null],
      ['Booted', system ? formatTimestamp(system.bootedAt, terminal.now()) : null],
      ['Failed units', system?.failedUnits.join(', ') || null],
      ['Updates', updates ? (updates.readOnlyReason ?? describeUpdates(updates, host.quorateVersion)) : null],
      ['Last check', updates?.checkedAt ? formatTimestamp(updates.checkedAt, terminal.now()) : null],
      ['Last check failed', updates?.checkError ?? null],
      ['Reboot required', updates?.rebootReason ?? null],
    ]);
  },
});

export const hostListCommand = withForms(listCommand, [hostLoadCommand]);
export const hostShowCommand = withForms(showCommand, [hostHardwareCommand]);
