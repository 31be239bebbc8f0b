/**
 * Plans the `ip` commands that accompany a reload of systemd-networkd. A reload creates devices and configures links,
 * but it deletes no device, changes no VLAN or bond, and does not undo anything on a link that it no longer manages.
 */

import { findInterface, findMaster, getLowerNames, type HostNetworkConfig } from '@quorate/core/hosts/network/config';
import type { HostLink } from '@quorate/core/hosts/network/report';
import { losesMacAddress, needsRecreation } from '@quorate/core/hosts/network/validate';
import { cidrContains } from '@quorate/core/text/ip-ranges';

export type Transition = {
  readonly from: HostNetworkConfig;
  readonly to: HostNetworkConfig;
  /** In a revert, the interfaces as they were before the trial. Otherwise empty. */
  readonly original: readonly HostLink[];
};

export type KernelPlan = {
  readonly beforeReload: readonly string[];
  /** The interfaces whose files must be written again, because a reload skips a link whose file has not changed. */
  readonly reconfigured: readonly string[];
  /** The interfaces that remain and that Quorate no longer manages. */
  readonly released: readonly string[];
  /** The commands to run after systemd-networkd has released these interfaces. */
  readonly afterReload: readonly string[];
};

/** Plans from the current `links`, so that the plan also completes a transition that was interrupted. */
export const planKernelChanges = ({ from, to, original }: Transition, links: readonly HostLink[]): KernelPlan => {
  const findOriginal = (name: string) => original.find((link) => link.name === name);
  const dropped = links.filter(({ name }) => findInterface(from, name) && !findInterface(to, name));
  const released = dropped.filter(({ name, type }) => type === 'ethernet' || findOriginal(name) !== undefined);
  const outdated = links.filter((link) => {
    const entry = findInterface(to, link.name);
    return (
      entry !== undefined && link.type !== 'ethernet' && needsRecreation(entry, link, findInterface(from, link.name))
    );
  });
  const deleted = [...dropped.filter((link) => !released.includes(link)), ...outdated].map(({ name }) => name);
  // The kernel deletes the VLANs of a deleted device.
  const remaining = links.filter(({ name, vlan }) => !deleted.includes(name) && !deleted.includes(vlan?.parent ?? ''));
  const missing = to.interfaces.filter(
    ({ name, type }) => type !== 'ethernet' && !remaining.some((link) => link.name === name),
  );
  const listVlans = (config: HostNetworkConfig, port: string) => {
    const master = findMaster(config, port);
    return master?.type === 'bridge' ? master.vlans.join() : '';
  };
  // A port keeps its VLANs until it leaves the bridge, and it cannot move directly from one master to another.
  const detached = remaining.filter(({ name, master }) => {
    if (master === null || findInterface(to, name) === undefined) return false;
    const losesVlans = listVlans(from, name) !== '' && listVlans(from, name) !== listVlans(to, name);
    return master !== findMaster(to, name)?.name || losesVlans;
  });
  const bridgeCommands = remaining.flatMap((link) => {
    const entry = findInterface(to, link.name);
    if (entry?.type === 'bridge') return setBridge(link, { stp: entry.stp, isVlanAware: entry.vlans.length > 0 });
    const bridge = released.includes(link) ? findOriginal(link.name)?.bridge : undefined;
    return bridge === undefined ? [] : setBridge(link, bridge);
  });
  // Most drivers change the address only while the link is down. A bond chooses the addresses of its ports.
  const addressCommands = remaining.flatMap(({ name, permanentMacAddress }) => {
    const entry = findInterface(to, name);
    if (!entry || !permanentMacAddress || !losesMacAddress(entry, findInterface(from, name))) return [];
    if (findMaster(to, name)?.type === 'bond') return [];
    return ['down', `address ${permanentMacAddress}`, 'up'].map((setting) => `link set dev ${name} ${setting}`);
  });
  return {
    beforeReload: [
      ...detached.map(({ name }) => `link set dev ${name} nomaster`),
      ...deleted.map((name) => `link delete dev ${name}`),
      ...bridgeCommands,
      ...addressCommands,
    ],
    reconfigured: [
      ...missing.flatMap((entry) => [entry.name, ...getLowerNames(entry)]),
      ...detached.map(({ name }) => name),
    ],
    released: released.map(({ name }) => name),
    afterReload: [
      ...released.flatMap((link) => restoreDevice(link, findOriginal(link.name))),
      ...released.flatMap(({ name }) => restoreAddresses(findOriginal(name))),
    ],
  };
};

/** A bridge is changed in place and never created again, so that its VMs stay attached. */
const setBridge = ({ name, bridge }: HostLink, desired: { stp: boolean; isVlanAware: boolean }): string[] => [
  ...(bridge?.stp === desired.stp ? [] : [`link set dev ${name} type bridge stp_state ${Number(desired.stp)}`]),
  ...(bridge?.isVlanAware === desired.isVlanAware
    ? []
    : [`link set dev ${name} type bridge vlan_filtering ${Number(desired.isVlanAware)}`]),
];

const restoreDevice = (link: HostLink, original: HostLink | undefined): string[] => {
  const set = (setting: string) => `link set dev ${link.name} ${setting}`;
  const master = original?.master ?? null;
  // Only a link that is down can join a bond.
  const attach = master === null ? [set('nomaster')] : [set('down'), set(`master ${master}`)];
  const masterCommands = link.master === master ? [] : attach;
  if (original === undefined) return masterCommands;
  return [
    ...masterCommands,
    ...(link.macAddress === original.macAddress ? [] : [set(`address ${original.macAddress}`)]),
    set(`mtu ${original.mtu}`),
    set(original.state === 'down' ? 'down' : 'up'),
  ];
};

/** No file may describe these addresses and routes, for example if an initrd has set them. */
const restoreAddresses = (original: HostLink | undefined): string[] => {
  if (original === undefined) return [];
  const { name, addresses, dynamicAddresses, routes } = original;
  const toNextHop = (via: string) => `via ${via}${addresses.some((cidr) => cidrContains(cidr, via)) ? '' : ' onlink'}`;
  // The administrator's file can give a route attributes that the report lacks, so its route is not replaced.
  const verb = original.networkFile === null ? 'replace' : 'add';
  return [
    ...(original.networkFile === null ? [`address flush dev ${name} scope global permanent`] : []),
    ...addresses
      .filter((cidr) => !dynamicAddresses.includes(cidr))
      .map((cidr) => `address replace ${cidr} dev ${name}`),
    ...routes
      .filter(({ isDynamic }) => !isDynamic)
      .map(({ to, via, metric }) =>
        [`route ${verb} ${to} dev ${name}`, via && toNextHop(via), metric && `metric ${metric}`]
          .filter(Boolean)
          .join(' '),
      ),
  ];
};
