/** Chooses the NIC through which a guest reaches other subnets. Pure. */

import { AppError } from '../errors/app-error';
import { advice, step } from '../steps/advice';
import type { VmNic } from '../vms/vm';

type Nic = Pick<VmNic, 'network' | 'defaultRoute' | 'forwards'>;

/** A bridge network without a subnet has an external DHCP server, which is assumed to name a router. */
const hasGateway = ({ network }: Pick<Nic, 'network'>): boolean =>
  network.type === 'overlay' || network.cidr === null || network.gateway !== null;

/** Throws `INVALID_INPUT` if a NIC cannot have the default route. */
export const requireGateway = ({ network }: Pick<Nic, 'network'>): void => {
  if (hasGateway({ network })) return;
  throw new AppError('INVALID_INPUT', {
    message: `a NIC in network ${network.name} cannot have the default route, because the network has no gateway`,
    hint: advice`Set a gateway with ${step('edit-network', network.name, '--gateway ADDRESS')}, or choose another NIC.`,
  });
};

/** Returns true if a port forward shows the guest its clients' addresses, so that the replies follow the default route. */
export const preservesClients = ({ forwards }: Nic): boolean =>
  forwards.some(({ clientAddress }) => clientAddress === 'preserve');

/**
 * Returns the NIC that has the default route, or undefined if no NIC can have it.
 *
 * Unless a NIC is marked, the first NIC that clients in other subnets connect to is preferred, because the replies must
 * leave through it. An overlay network has its own route for the replies to its proxies.
 */
export const findDefaultRouteNic = <T extends Nic>(nics: readonly T[]): T | undefined => {
  const usable = nics.filter((nic) => nic.defaultRoute !== false && hasGateway(nic));
  return (
    usable.find((nic) => nic.defaultRoute) ??
    usable.find(preservesClients) ??
    usable.find((nic) => nic.network.type === 'bridge') ??
    usable[0]
  );
};

/** Returns the MAC address of the NIC that has the default route, or null if no NIC can have it. */
export const getDefaultRouteMac = (nics: readonly VmNic[]): string | null => findDefaultRouteNic(nics)?.mac ?? null;

/**
 * Returns the NICs with at most one mark. The route stays with its current NIC unless a request moves it, because a
 * running guest may not have configured a new NIC.
 *
 * @param nics - The planned NICs, with their requested or previous `defaultRoute`.
 * @param requests - The request for each of `nics`.
 * @throws AppError `INVALID_INPUT` if several NICs request the route, or if the NIC's network has no gateway.
 */
export const planDefaultRoute = (
  nics: readonly VmNic[],
  requests: readonly Pick<VmNic, 'defaultRoute'>[],
  currentNics: readonly VmNic[],
): VmNic[] => {
  const [requested, another] = nics.filter((_, index) => requests[index]?.defaultRoute);
  if (another !== undefined)
    throw new AppError('INVALID_INPUT', {
      message: 'only one NIC can have the default route',
      hint: 'Request the default route for one NIC, and omit the option for the others.',
    });
  if (requested !== undefined) requireGateway(requested);
  const currentMac = getDefaultRouteMac(currentNics);
  const chosen = requested ?? findDefaultRouteNic(nics.filter(({ mac }) => mac === currentMac));
  return nics.map((nic) => {
    if (nic === chosen) return nic === findDefaultRouteNic(nics) ? nic : { ...nic, defaultRoute: true };
    const { defaultRoute, ...unmarked } = nic;
    return defaultRoute && chosen !== undefined ? unmarked : nic;
  });
};
