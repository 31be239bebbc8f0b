// Links to the tabs of the Networks page, and the labels of a node's network modes.

import type { NetworkReport } from '@quorate/core/networks/network-report';
import { pageLink } from '../lib/page-link';
import type { Tone } from '../ui/tone';
import { LINK_CLASSES } from './compute-components';
import { PageLink } from './page-link';

/** How each network mode of a node is displayed. */
export const NETWORK_MODES = {
  kernel: { label: 'overlay', tone: 'ok', detail: 'Kernel WireGuard' },
  'wireguard-go': { label: 'overlay', tone: 'info', detail: 'wireguard-go (slower)' },
  user: { label: 'restricted', tone: 'warning', detail: 'Port forwarding only' },
} as const satisfies Record<NetworkReport['mode'], { label: string; tone: Tone; detail: string }>;

/** Returns the path of a network's diagram. */
export const networkPath = (name: string): string => pageLink('/networks', { name });

/** Returns the path of a load balancer's details. */
export const loadBalancerPath = (name: string): string => pageLink('/networks', { tab: 'load-balancers', name });

/** Returns the path of the list of security groups, filtered by a name. */
export const securityGroupPath = (name: string): string =>
  pageLink('/networks', { tab: 'security-groups', search: name });

/** Returns the path of the connection check, with some of its fields filled in. */
export const connectionCheckPath = (fields: Partial<Record<'from' | 'to' | 'port', string>>): string =>
  pageLink('/networks', { check: true, ...fields });

export const SecurityGroupLink = ({ name }: { readonly name: string }) => (
  <PageLink href={securityGroupPath(name)} className={LINK_CLASSES}>
    {name}
  </PageLink>
);
