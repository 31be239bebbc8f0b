/** Plans what one NIC needs on its node: QEMU's network backends, and either a switch plug or a TAP device. Pure. */
import { join } from 'node:path';
import { getNatAddresses, ipv4ToNumber, parseCidr } from '@quorate/core/compute/network';
import { getVlan } from '@quorate/core/compute/nic-options';
import { type Forward, getSlot, type VmNic, type VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import type { Plug } from './switch';
import type { Tap } from './taps';

/** A NIC with its slot resolved. */
export type SlottedNic = VmNic & { readonly slot: number };

/** The arguments of QMP's `netdev_add`. */
export type Netdev = { readonly type: string; readonly id: string } & Readonly<Record<string, unknown>>;

export type NicPlanOptions = {
  /** The VM's directory, in which QEMU runs. */
  readonly dir: string;
  readonly forwardAddress: string;
  readonly tapName: (vmId: string, slot: number) => string;
};
type NicPlan = {
  /** The backends that listen on the sockets of the plug. */
  readonly listeners: readonly (Netdev & { readonly addr: { readonly type: 'unix'; readonly path: string } })[];
  /** The other backends, in the order in which they must be created. */
  readonly netdevs: readonly Netdev[];
  readonly plug: Plug | null;
  readonly tap: Tap | null;
};

/** Returns the NICs of a VM in the order of their slots. */
export const listSlottedNics = ({ nics }: Pick<VmSpec, 'nics'>): SlottedNic[] =>
  nics.map((nic, index) => ({ ...nic, slot: getSlot(nic, index) })).sort((a, b) => a.slot - b.slot);

/** Returns the IDs of a NAT NIC's user-mode network stack, and of the hub port that connects that stack. */
export const getNatStackIds = (slot: number): readonly [string, string] => [`user${slot}`, `hub-user${slot}`];

/** Formats the node's side of a port forward, which identifies the forward in QEMU. */
export const formatHostSide = ({ protocol, hostPort }: Forward, forwardAddress: string): string =>
  `${protocol}:${forwardAddress}:${hostPort}`;

/** Formats a port forward as QEMU's `hostfwd` rule. */
export const formatForwardRule = (forward: Forward, forwardAddress: string, guestAddress: string | null): string =>
  `${formatHostSide(forward, forwardAddress)}-${guestAddress}:${forward.guestPort}`;

/**
 * Plans a NIC, whose device connects to the backend `net<slot>`.
 *
 * @throws AppError `INVALID_INPUT` if a NIC in a NAT network has no IP address.
 */
export const planNic = (vm: Pick<VmSpec, 'id' | 'name'>, nic: SlottedNic, options: NicPlanOptions): NicPlan => {
  const { network, slot, rateLimitMbps } = nic;
  if (network.bridge === null) return planNatNic(vm, nic, options);
  const name = options.tapName(vm.id, slot);
  return {
    listeners: [],
    netdevs: [{ type: 'tap', id: `net${slot}`, ifname: name, script: 'no', downscript: 'no' }],
    plug: null,
    tap: { name, bridge: network.bridge, vlan: getVlan(nic), mtu: network.mtu, rateLimitMbps },
  };
};

const planNatNic = (
  vm: Pick<VmSpec, 'id' | 'name'>,
  { network, mac, address, forwards, slot }: SlottedNic,
  { dir, forwardAddress }: NicPlanOptions,
): NicPlan => {
  const { cidr, mtu, searchDomains = [], dns: nameServers = [] } = network;
  if (cidr === null || address === null)
    throw new AppError('INVALID_INPUT', { message: `VM ${vm.name} has no IP address in network ${network.name}` });
  const { gateway, dns } = getNatAddresses(cidr);
  const { base, top } = parseCidr(cidr);
  const [stackId, stackPortId] = getNatStackIds(slot);
  const stack = {
    ...{ type: 'user', id: stackId, ipv6: false, net: cidr, host: gateway, dns },
    // This NAT backend serves only this NIC, so the first DHCP address is the only one that it assigns.
    dhcpstart: address,
    hostname: vm.name,
    hostfwd: forwards.map((forward) => ({ str: formatForwardRule(forward, forwardAddress, address) })),
    dnssearch: searchDomains.map((str) => ({ str })),
  };
  return {
    listeners: [`net${slot}`, `nat${slot}`].map((id) => ({
      ...{ type: 'stream', id, server: true },
      addr: { type: 'unix', path: `${id}.sock` },
    })),
    netdevs: [
      stack,
      { type: 'hubport', id: `hub-nat${slot}`, hubid: slot, netdev: `nat${slot}` },
      { type: 'hubport', id: stackPortId, hubid: slot, netdev: stackId },
    ],
    plug: {
      ...{ vm: vm.id, network: network.name, mac, address: ipv4ToNumber(address), base, top },
      gateway: ipv4ToNumber(gateway),
      dns: ipv4ToNumber(dns),
      sockets: { guest: join(dir, `net${slot}.sock`), translator: join(dir, `nat${slot}.sock`) },
      ...((nameServers.length > 0 || mtu !== undefined) && {
        dhcp: { nameServers: nameServers.map(ipv4ToNumber), mtu },
      }),
    },
    tap: null,
  };
};

/** Formats a backend as the `-netdev` option, which does not accept JSON for all types. No value contains a comma. */
export const toNetdevOption = ({ type, ...properties }: Netdev): string[] => [
  '-netdev',
  [type, ...Object.entries(properties).flatMap(([key, value]) => formatProperty(key, value))].join(','),
];

const formatProperty = (key: string, value: unknown): string[] => {
  if (Array.isArray(value)) return value.map(({ str }: { readonly str: string }) => `${key}=${str}`);
  if (typeof value === 'boolean') return [`${key}=${value ? 'on' : 'off'}`];
  if (typeof value !== 'object' || value === null) return [`${key}=${value}`];
  return Object.entries(value).flatMap(([name, inner]) => formatProperty(`${key}.${name}`, inner));
};
