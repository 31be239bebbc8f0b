/** Plans a network change of one host: its preview, and the probes that must pass. */

import * as z from 'zod';
import { AppError } from '../../errors/app-error';
import { advice, step } from '../../steps/advice';
import { cidrContains, LINK_LOCAL_CIDR } from '../../text/ip-ranges';
import { pickBondOptions } from './bond';
import {
  DEFAULT_MTU,
  findInterface,
  getEffectiveMtu,
  getPorts,
  type HostInterface,
  type HostNetworkConfig,
  HostNetworkConfigSchema,
  isDefaultRoute,
  withoutPrefixLength,
} from './config';
import { getInterfaceSettings } from './edit';
import { getNetworkFileName, renderNetworkFiles } from './render';
import type { HostLink, HostNetworkReport, NetworkProbe } from './report';
import { formatRoute } from './text';
import { listGatewayWarnings, rejectProblems, requireValidNetwork } from './validate';

/** A host as the cluster knows it. */
export type NetworkPeer = {
  readonly name: string;
  /** The IP address at which the other hosts reach it. Null if it is unknown. */
  readonly address: string | null;
  /** The port of the replica listener. Null for a host that is only a node. */
  readonly replicaPort: number | null;
  /** Empty if the host has not reported. */
  readonly links: readonly HostLink[];
};

export const NetworkPlanSchema = z.object({
  host: z.string(),
  config: HostNetworkConfigSchema,
  baseRevision: z.string(),
  changes: z.array(
    z.object({
      name: z.string(),
      /** `adopt` starts to manage an existing interface, and `release` stops managing a NIC. */
      action: z.enum(['create', 'adopt', 'update', 'delete', 'release']),
      /** The values are formatted for display, and are empty if the setting is absent. */
      settings: z.array(z.object({ setting: z.string(), before: z.string(), after: z.string() })),
    }),
  ),
  /** The files in /etc/systemd/network that change. `text` is null for a file that is deleted. */
  files: z.array(z.object({ name: z.string(), text: z.string().nullable() })),
  /** True if no other host can verify the change, so that an administrator must confirm it. */
  needsConfirmation: z.boolean(),
  warnings: z.array(z.string()),
});
export type NetworkPlan = z.infer<typeof NetworkPlanSchema>;

/** The settings or the current state of an interface. */
export type IpSettings = Pick<HostInterface, 'addresses' | 'routes'>;

type PlanInput = {
  readonly self: Pick<NetworkPeer, 'name' | 'address'>;
  readonly report: HostNetworkReport;
  readonly peers: readonly NetworkPeer[];
  readonly virtualIps: readonly string[];
  /** The address of the host's Ceph daemons, if it runs replicated storage. */
  readonly storageAddress?: string | undefined;
  /** Present if Ceph may stop on the host until it has a new address. `network` is the separate storage network. */
  readonly storageMove?: { readonly network: string | null } | undefined;
};

/** @throws AppError like `requireValidNetwork`, also for an address that the cluster already uses or still needs. */
export const planNetworkChange = (config: HostNetworkConfig, input: PlanInput): NetworkPlan => {
  const { report } = input;
  requireValidNetwork(config, report);
  rejectProblems(findAddressConflicts(config, input));
  requireStorageAddress(config, input);
  const before = renderNetworkFiles(report.config, report.links);
  const after = renderNetworkFiles(config, report.links);
  const files = [...new Set([...Object.keys(after), ...Object.keys(before)])]
    .filter((name) => before[name] !== after[name])
    .map((name) => ({ name, text: after[name] ?? null }));
  const touched = listChangedInterfaces(report, config);
  return {
    host: input.self.name,
    config,
    baseRevision: report.revision,
    changes: touched.map((name) => describeChange(name, config, report)),
    files,
    needsConfirmation: input.peers.length === 0,
    warnings: config.interfaces
      .filter(({ name }) => touched.includes(name))
      .flatMap((entry) => listWarnings(entry, config, input)),
  };
};

/** Returns the names of the interfaces whose files differ between the host's configuration and `config`. */
export const listChangedInterfaces = (
  host: Pick<HostNetworkReport, 'config' | 'links'>,
  config: HostNetworkConfig,
): string[] => {
  const before = renderNetworkFiles(host.config, host.links);
  const after = renderNetworkFiles(config, host.links);
  const names = new Set([...config.interfaces, ...host.config.interfaces].map(({ name }) => name));
  return [...names].filter((name) => {
    const network = getNetworkFileName(name);
    return [network, network.replace(/network$/, 'netdev')].some((file) => before[file] !== after[file]);
  });
};

/** Returns the interface that has the address, or else the one with the default route. */
export const findManagementLink = (links: readonly HostLink[], address: string | null): HostLink | undefined =>
  links.find(({ addresses }) => addresses.some((cidr) => withoutPrefixLength(cidr) === address)) ??
  links.find(({ routes }) => routes.some(isDefaultRoute));

/** Lists the probes with which one host reaches the cluster address of another. */
export const listManagementProbes = ({ address, replicaPort, links }: NetworkPeer): NetworkProbe[] => {
  if (address === null) return [];
  const ping = { kind: 'ping', address, mtu: findManagementLink(links, address)?.mtu ?? DEFAULT_MTU } as const;
  return replicaPort === null ? [ping] : [{ kind: 'tcp', address, port: replicaPort }, ping];
};

/** Lists the probes for a peer's other addresses in the subnets of `interfaces`, such as those of a storage network. */
export const listSubnetProbes = (interfaces: readonly IpSettings[], peer: NetworkPeer): NetworkProbe[] => {
  const subnets = interfaces.flatMap(({ addresses }) => addresses);
  const own = subnets.map(withoutPrefixLength);
  return peer.links
    .filter(({ state }) => state === 'up')
    .flatMap(({ addresses, mtu }) =>
      addresses.map((cidr) => ({ kind: 'ping', address: withoutPrefixLength(cidr), mtu }) as const),
    )
    .filter(({ address }) => address !== peer.address && !own.includes(address))
    .filter(({ address }) => subnets.some((cidr) => cidrContains(cidr, address)));
};

/** Lists a probe for each gateway. A link-local address does not identify a gateway, and is skipped. */
export const listGatewayProbes = (interfaces: readonly IpSettings[]): NetworkProbe[] =>
  [...new Set(interfaces.flatMap(({ routes }) => routes.flatMap(({ via }) => via ?? [])))]
    .filter((address) => !cidrContains(LINK_LOCAL_CIDR, address))
    .map((address) => ({ kind: 'gateway', address }));

/** A duplicate address would also disconnect the other host, which has no trial to revert. */
const findAddressConflicts = (config: HostNetworkConfig, { report, peers, virtualIps }: PlanInput): string[] => {
  const listAddresses = (links: readonly HostLink[]) =>
    links.flatMap(({ addresses }) => addresses.map(withoutPrefixLength));
  const current = listAddresses(report.links);
  return config.interfaces
    .flatMap(({ addresses }) => addresses.map(withoutPrefixLength))
    .filter((address) => !current.includes(address))
    .flatMap((address) => {
      if (virtualIps.includes(address)) return [`${address} is the virtual IP`];
      const owner = peers.find((peer) => peer.address === address || listAddresses(peer.links).includes(address));
      return owner === undefined ? [] : [`${address} is an address of ${owner.name}`];
    });
};

/** Ceph stops on the host until it has followed a new address, and the host's VMs lose their connections to Ceph. */
const requireStorageAddress = (config: HostNetworkConfig, input: PlanInput): void => {
  const { report, self, storageAddress, storageMove } = input;
  const includesAddress = (cidrs: readonly string[]) =>
    cidrs.some((cidr) => withoutPrefixLength(cidr) === storageAddress);
  const link = report.links.find(({ addresses }) => includesAddress(addresses));
  if (link === undefined || !listChangedInterfaces(report, config).includes(link.name)) return;
  // A bridge takes over the DHCP lease of its port.
  const keepsLease = (entry: HostInterface): boolean =>
    entry.dhcp && includesAddress(link.dynamicAddresses) && [entry.name, ...getPorts(entry)].includes(link.name);
  if (config.interfaces.some((entry) => includesAddress(entry.addresses) || keepsLease(entry))) return;
  const network = storageMove?.network;
  const isSuccessor = (cidr: string) =>
    network != null && cidrContains(network, withoutPrefixLength(cidr)) && !cidr.endsWith('/32');
  // Without a storage network, Ceph follows the cluster address, which the trial verifies.
  if (network === null || config.interfaces.some(({ addresses }) => addresses.some(isSuccessor))) return;
  const message = `${self.name} would lose ${storageAddress}, the address of its replicated storage`;
  throw new AppError('HOST_NETWORK_INVALID', {
    message,
    hint: network
      ? `Give the host another address in the storage network ${network}.`
      : advice`Keep the address on any interface. To change it, first run ${step('drain-host', self.name)}, and wait until ${step('show-storage')} is healthy.`,
    data: { problems: [message] },
  });
};

const describeChange = (
  name: string,
  config: HostNetworkConfig,
  report: HostNetworkReport,
): NetworkPlan['changes'][number] => {
  const managed = findInterface(report.config, name);
  const exists = managed !== undefined || report.links.some((link) => link.name === name);
  const entry = findInterface(config, name);
  const before = formatSettings(exists ? getInterfaceSettings(report, name) : undefined);
  const after = formatSettings(entry);
  const settings = [...new Set([...after.keys(), ...before.keys()])]
    .map((setting) => ({ setting, before: before.get(setting) ?? '', after: after.get(setting) ?? '' }))
    .filter((change) => change.before !== change.after);
  if (entry === undefined) return { name, action: managed?.type === 'ethernet' ? 'release' : 'delete', settings };
  if (managed !== undefined) return { name, action: 'update', settings };
  return { name, action: exists ? 'adopt' : 'create', settings };
};

const formatSettings = (entry: HostInterface | undefined): Map<string, string> => {
  if (entry === undefined) return new Map();
  const { name: _name, ...settings } = entry;
  const routes = entry.routes.map(formatRoute);
  const format = (value: unknown) => (value === true ? 'on' : [value === false ? [] : value].flat().join(', '));
  return new Map(Object.entries({ ...settings, routes }).map(([setting, value]) => [setting, format(value)]));
};

const listWarnings = (entry: HostInterface, config: HostNetworkConfig, input: PlanInput): string[] => {
  const { name } = entry;
  const link = input.report.links.find((candidate) => candidate.name === name);
  const mtu = getEffectiveMtu(config, entry);
  const sharesSubnet = ({ addresses }: HostLink) =>
    addresses.some((other) => entry.addresses.some((cidr) => cidrContains(cidr, withoutPrefixLength(other))));
  const otherMtus = input.peers.filter(({ links }) => links.some((other) => sharesSubnet(other) && other.mtu !== mtu));
  const isOwnAddress = (cidr: string) => withoutPrefixLength(cidr) === input.self.address;
  const losesAddress =
    link?.addresses.some(isOwnAddress) === true &&
    !config.interfaces.some(({ addresses, dhcp }) => dhcp || addresses.some(isOwnAddress));
  const managed = findInterface(input.report.config, name);
  const isForeign = link?.networkFile != null && managed === undefined;
  // The preview compares a managed bond with its stored options, but the kernel can have more.
  const configured = { ...pickBondOptions(managed ?? link?.bond), ...pickBondOptions(entry) };
  const unlisted = Object.entries(pickBondOptions(link?.bond)).filter(([option]) => !(option in configured));
  const lost = [
    ...(link?.unsupported ?? []),
    ...unlisted.map(([option, value]) => `the bond option ${option} ${value}`),
  ];
  return [
    lost.length > 0 &&
      `The configuration of ${name} lacks these current settings, so this change or the next boot can remove them unless a drop-in has them: ${lost.join('; ')}.`,
    ...listGatewayWarnings(entry, input.report.links),
    link?.type === 'ethernet' && link.state === 'no-carrier' && `${name} has no link. Check its cable.`,
    isForeign && `${link.networkFile} will no longer apply to ${name}. Only the settings in this preview are kept.`,
    losesAddress &&
      `The host loses ${input.self.address}, its address in the cluster. The change is kept if the other hosts reach its new address.`,
    otherMtus.length > 0 &&
      `The MTU of ${name} differs from that of ${otherMtus.map((peer) => peer.name).join(', ')} in the same subnet.`,
    link?.bridge?.hasGuests === true && mtu < link.mtu && `VMs on ${name} lose packets of more than ${mtu} bytes.`,
  ].filter((warning) => warning !== false);
};
