/** Converts between the settings of a host's interface and the values of its form. */
import {
  type HostInterface,
  type HostInterfaceSchema,
  isGatewayRoute,
  listGateways,
  toGatewayRoutes,
} from '@quorate/core/hosts/network/config';
import { formatRoute, parseRoute } from '@quorate/core/hosts/network/text';
import type * as z from 'zod';
import { toList, toNumber } from '../../components/form/form-rules';

export type InterfaceDraft = ReturnType<typeof toInterfaceDraft>;

/** Without `entry`, returns the values of a new bridge. */
export const toInterfaceDraft = (entry: HostInterface | null) => ({
  name: entry?.name ?? '',
  type: entry?.type ?? 'bridge',
  addresses: entry?.addresses.join(' ') ?? '',
  dhcp: entry?.dhcp ?? false,
  ipv6Auto: entry?.ipv6Auto ?? false,
  gateways: listGateways(entry?.routes ?? []).join(' '),
  routes: (entry?.routes ?? [])
    .filter((route) => !isGatewayRoute(route))
    .map(formatRoute)
    .join('\n'),
  mtu: String(entry?.mtu ?? ''),
  dns: entry?.dns.join(' ') ?? '',
  searchDomains: entry?.searchDomains.join(' ') ?? '',
  ntp: entry?.ntp.join(' ') ?? '',
  ports: entry !== null && 'ports' in entry ? entry.ports : [],
  mode: entry?.type === 'bond' ? entry.mode : 'active-backup',
  hashPolicy: entry?.type === 'bond' ? entry.hashPolicy : 'layer2',
  parent: entry?.type === 'vlan' ? entry.parent : '',
  vlanId: entry?.type === 'vlan' ? String(entry.vlanId) : '',
  vlans: entry?.type === 'bridge' ? entry.vlans.join(' ') : '',
  stp: entry?.type === 'bridge' && entry.stp,
});

/** The settings that the form does not show keep the values of `original`. */
export const toInterfaceInput = (
  draft: InterfaceDraft,
  original: HostInterface | null,
): z.input<typeof HostInterfaceSchema> => {
  const { type, ports } = draft;
  const routeLines = draft.routes.split('\n').filter((line) => line.trim() !== '');
  const common = {
    name: draft.name.trim(),
    addresses: toList(draft.addresses),
    dhcp: draft.dhcp,
    dhcpIaid: original?.dhcpIaid,
    ipv6Auto: draft.ipv6Auto,
    routes: [...toGatewayRoutes(toList(draft.gateways), original?.routes ?? []), ...routeLines.map(parseRoute)],
    mtu: draft.mtu.trim() === '' ? undefined : toNumber(draft.mtu),
    dns: toList(draft.dns),
    searchDomains: toList(draft.searchDomains),
    ntp: toList(draft.ntp),
  };
  const macAddress = original !== null && 'ports' in original ? original.macAddress : undefined;
  if (type === 'bridge') return { ...common, type, ports, macAddress, stp: draft.stp, vlans: toList(draft.vlans) };
  if (type === 'bond') return { ...common, type, ports, macAddress, mode: draft.mode, hashPolicy: draft.hashPolicy };
  if (type === 'vlan') return { ...common, type, parent: draft.parent, vlanId: toNumber(draft.vlanId) };
  return { ...common, type };
};
