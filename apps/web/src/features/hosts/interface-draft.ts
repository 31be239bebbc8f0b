/** Converts between the settings of a host's interface and the values of its form. */
import { MODES_WITH_PRIMARY } from '@quorate/core/hosts/network/bond';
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
  ...toBondDraft(entry?.type === 'bond' ? entry : undefined),
  parent: entry?.type === 'vlan' ? entry.parent : '',
  vlanId: entry?.type === 'vlan' ? String(entry.vlanId) : '',
  vlans: entry?.type === 'bridge' ? entry.vlans.join(' ') : '',
  stp: entry?.type === 'bridge' && entry.stp,
});

const toBondDraft = (bond: Extract<HostInterface, { type: 'bond' }> | undefined) => ({
  mode: bond?.mode ?? 'active-backup',
  hashPolicy: bond?.hashPolicy ?? 'layer2',
  lacpRate: bond?.lacpRate ?? 'slow',
  minLinks: String(bond?.minLinks ?? ''),
  primary: bond?.primary ?? '',
  monitorIntervalMs: String(bond?.monitorIntervalMs ?? ''),
  upDelayMs: String(bond?.upDelayMs ?? ''),
  downDelayMs: String(bond?.downDelayMs ?? ''),
  arpTargets: bond?.arpTargets?.join(' ') ?? '',
});

const toOptionalNumber = (text: string) => (text.trim() === '' ? undefined : toNumber(text));

/** Omits the options that the mode does not use, because the form hides them. */
const toBondInput = ({ mode, hashPolicy, lacpRate, primary, ...draft }: InterfaceDraft) => ({
  mode,
  hashPolicy,
  lacpRate: mode === '802.3ad' && lacpRate === 'fast' ? lacpRate : undefined,
  minLinks: toOptionalNumber(draft.minLinks),
  primary: MODES_WITH_PRIMARY.includes(mode) && draft.ports.includes(primary) ? primary : undefined,
  monitorIntervalMs: toOptionalNumber(draft.monitorIntervalMs),
  upDelayMs: toOptionalNumber(draft.upDelayMs),
  downDelayMs: toOptionalNumber(draft.downDelayMs),
  arpTargets: draft.arpTargets.trim() === '' ? undefined : toList(draft.arpTargets),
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
    mtu: toOptionalNumber(draft.mtu),
    macAddress: original?.macAddress,
    dns: toList(draft.dns),
    searchDomains: toList(draft.searchDomains),
    ntp: toList(draft.ntp),
  };
  if (type === 'bridge') return { ...common, type, ports, stp: draft.stp, vlans: toList(draft.vlans) };
  if (type === 'bond') return { ...common, type, ports, ...toBondInput(draft) };
  if (type === 'vlan') return { ...common, type, parent: draft.parent, vlanId: toNumber(draft.vlanId) };
  return { ...common, type };
};
