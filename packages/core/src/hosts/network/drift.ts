/** Compares a network configuration with the kernel's state, after a change and in a health check. */
import { isIpv6 } from '../../text/ip-ranges';
import { findMaster, getEffectiveMtu, type HostInterface, type HostNetworkConfig } from './config';
import { isOwnNetworkFile } from './render';
import { type HostLink, type HostNetworkReport, isTrialOpen } from './report';
import { needsRecreation } from './validate';

/** Lists the problems of a host's managed interfaces. A trial has none, because it differs from `config` on purpose. */
export const findNetworkProblems = ({ config, links, trial }: HostNetworkReport): string[] => {
  if (isTrialOpen(trial)) return [];
  return config.interfaces.flatMap((entry) => {
    const master = findMaster(config, entry.name);
    const isUnplugged = links.some(({ name, state }) => name === entry.name && state === 'no-carrier');
    if (entry.type === 'ethernet' && isUnplugged && master !== undefined)
      return [`${entry.name}, a port of ${master.name}, has no link`];
    return findDrift(config, entry, links);
  });
};

/** Lists the ways in which an interface differs from its settings, for display. */
export const findDrift = (config: HostNetworkConfig, entry: HostInterface, links: readonly HostLink[]): string[] => {
  const { name } = entry;
  const link = links.find((candidate) => candidate.name === name);
  if (link === undefined) return [`${name} does not exist`];
  if (!isOwnNetworkFile(link.networkFile))
    return [`systemd-networkd configures ${name} with ${link.networkFile ?? 'no file'} instead of Quorate's file`];
  const mtu = getEffectiveMtu(config, entry);
  const master = findMaster(config, name)?.name ?? null;
  const hasLease = link.dynamicAddresses.some((cidr) => !isIpv6(cidr));
  const isVlanAware = entry.type === 'bridge' && entry.vlans.length > 0;
  const staleAddresses = link.addresses.filter(
    (cidr) => !entry.addresses.includes(cidr) && !link.dynamicAddresses.includes(cidr),
  );
  return [
    needsRecreation(entry, link) && `${name} has other ${entry.type} settings`,
    link.state === 'down' && `${name} is down`,
    link.mtu !== mtu && `${name} has an MTU of ${link.mtu} instead of ${mtu}`,
    link.master !== master && `${name} is ${master === null ? `a port of ${link.master}` : `not a port of ${master}`}`,
    entry.dhcp && !hasLease && `${name} has no address from DHCP`,
    isVlanAware && link.bridge?.isVlanAware !== true && `${name} is not VLAN-aware`,
    ...entry.addresses.map((cidr) => !link.addresses.includes(cidr) && `${name} lacks the address ${cidr}`),
    ...staleAddresses.map((cidr) => `${name} has the additional address ${cidr}`),
    ...entry.routes.map(
      ({ to, via }) =>
        !link.routes.some((route) => route.to === to && route.via === via) && `${name} lacks the route to ${to}`,
    ),
  ].filter((problem) => problem !== false);
};
