// Formats a host's network and the preview of a change.

import { findInterface, isGatewayRoute, listGateways } from '@quorate/core/hosts/network/config';
import { findNetworkProblems } from '@quorate/core/hosts/network/drift';
import type { NetworkPlan } from '@quorate/core/hosts/network/plan';
import type { HostLink, HostNetworkReport, NetworkTrial } from '@quorate/core/hosts/network/report';
import {
  CHANGE_ACTIONS,
  describeLinkRole,
  formatLinkSpeed,
  formatRoute,
  LINK_STATES,
  REVERT_CAUSES,
} from '@quorate/core/hosts/network/text';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatTimestamp } from './format';
import { type DisplayOptions, formatKeyValues, formatTable } from './table';

export const formatHostNetwork = (network: HostNetworkReport, display: DisplayOptions): string => {
  const { links, config, readOnly, trial } = network;
  const table = formatTable<HostLink>(
    [
      { title: 'NAME', cell: ({ name }) => name },
      { title: 'TYPE', cell: ({ type }) => type },
      { title: 'STATE', cell: ({ state }) => LINK_STATES[state] },
      { title: 'SPEED', cell: (link) => formatLinkSpeed(link) ?? '-' },
      { title: 'MTU', cell: ({ mtu }) => String(mtu) },
      { title: 'MANAGED', cell: ({ name }) => (findInterface(config, name) ? 'yes' : 'no') },
      { title: 'ADDRESSES', cell: ({ addresses }) => addresses.join(' ') || '-' },
      { title: 'DETAILS', cell: describeLinkRole, extra: 1 },
      { title: 'MAC', cell: ({ macAddress }) => macAddress, isWideOnly: true },
      { title: 'DRIVER', cell: ({ driver }) => driver ?? '-', isWideOnly: true },
    ],
    links,
    display,
  );
  const join = (select: (link: HostLink) => readonly string[]) => links.flatMap(select).join(', ') || null;
  const facts = formatKeyValues([
    ['Gateways', join(({ routes }) => listGateways(routes))],
    ['Routes', join(({ routes }) => routes.filter((route) => !isGatewayRoute(route)).map(formatRoute))],
    ['DNS servers', join(({ dns }) => dns)],
    ['Search domains', join(({ searchDomains }) => searchDomains)],
    ['NTP servers', join(({ ntp }) => ntp)],
    ['Read-only', readOnly.network ?? ([readOnly.dns, readOnly.ntp].filter(Boolean).join('; ') || null)],
    ['Problems', findNetworkProblems(network).join('; ') || null],
    ['Last change', trial && formatTrial(trial)],
  ]);
  return `${table}\n${facts}`;
};

const formatTrial = ({ id, phase, expiresAt, revertCause = 'timeout', needsConfirmation }: NetworkTrial): string => {
  if (phase === 'committed') return `committed (job ${id})`;
  if (phase === 'reverted') return `reverted, because ${REVERT_CAUSES[revertCause]} (job ${id})`;
  const step = needsConfirmation && phase === 'pending' ? 'confirmed' : 'verified';
  return `in progress (job ${id}), reverts at ${formatTimestamp(expiresAt, Date.now())} unless it is ${step}`;
};

/** With `showsFiles`, the text includes the files of systemd-networkd. */
export const formatNetworkPlan = ({ host, changes, files, warnings }: NetworkPlan, showsFiles: boolean): string => {
  const lines = [
    `Changes on ${host}:`,
    ...changes.flatMap(({ name, action, settings }) => [
      `  ${CHANGE_ACTIONS[action]} ${name}`,
      ...settings.map(({ setting, before, after }) => `    ${setting}: ${before && `${before} -> `}${after || 'none'}`),
    ]),
    ...(showsFiles ? files : []).flatMap(({ name, text }) => [
      '',
      `/etc/systemd/network/${name}${text === null ? ' is deleted.' : ':'}`,
      ...(text?.trimEnd().split('\n') ?? []).map((line) => `  ${line}`.trimEnd()),
    ]),
    ...warnings.map((warning) => `Warning: ${warning}`),
  ];
  return lines.map((line) => `${sanitizeLine(line)}\n`).join('');
};
