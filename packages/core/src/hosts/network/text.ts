/** The texts about a host's network that the CLI, the dashboard and the job share. */
import type { HostRoute } from './config';
import type { HostLink, NetworkTrial } from './report';

/** Each phrase follows "because". */
export const REVERT_CAUSES = {
  requested: 'it was canceled',
  failed: 'the host could not apply it (see "journalctl -u quorate-host" there)',
  timeout: 'it was not verified in time',
  restart: 'the host service restarted before it was verified',
  boot: 'the host restarted before it was verified',
} satisfies Record<NonNullable<NetworkTrial['revertCause']>, string>;

export const LINK_STATES = { up: 'up', 'no-carrier': 'no link', down: 'disabled' } as const;

export const CHANGE_ACTIONS = {
  create: 'Create',
  adopt: 'Start to manage',
  update: 'Change',
  delete: 'Delete',
  release: 'Stop managing',
} as const;

export const formatRoute = ({ to, via, metric }: HostRoute): string =>
  [to, via && `via ${via}`, metric !== undefined && `metric ${metric}`].filter(Boolean).join(' ');

/** Parses the output of `formatRoute`. Any other text becomes a destination, which the schema then rejects. */
export const parseRoute = (text: string): HostRoute => {
  const [, to = text, via, metric] = /^(\S+)(?: +via +(\S+))?(?: +metric +(\d+))?$/.exec(text.trim()) ?? [];
  return { to, ...(via !== undefined && { via }), ...(metric !== undefined && { metric: Number(metric) }) };
};

export const formatLinkSpeed = ({ speedMbps }: HostLink): string | null => {
  if (speedMbps === null) return null;
  return speedMbps < 1_000 ? `${speedMbps} Mbit/s` : `${speedMbps / 1_000} Gbit/s`;
};

/** Describes how an interface is connected, such as "802.3ad; port of br0". */
export const describeLinkRole = ({ vlan, bond, bridge, master }: HostLink): string =>
  [
    vlan && `VLAN ${vlan.vlanId} on ${vlan.parent}`,
    bond?.mode,
    bond?.lacpRate && `LACP ${bond.lacpRate}`,
    bond?.primary && `primary ${bond.primary}`,
    bridge?.isVlanAware && `VLANs ${bridge.vlans.join(', ') || 'none'}`,
    bridge?.stp && 'STP',
    master && `port of ${master}`,
  ]
    .filter(Boolean)
    .join('; ');

/** Lists, as sentences, what happens when the plans are applied. */
export const describeSafety = (
  plans: readonly { readonly needsConfirmation: boolean }[],
  timeoutSeconds: number,
): string[] => [
  'HA is suspended during the change, so no VM is stopped if the host loses its connection to the cluster or to storage.',
  plans.some(({ needsConfirmation }) => needsConfirmation)
    ? `No other host can verify the change. The host reverts it unless you confirm it within ${timeoutSeconds} seconds.`
    : `A host reverts its change unless it and the other hosts reach each other within ${timeoutSeconds} seconds.`,
];
