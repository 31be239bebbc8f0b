/** Plans what one NIC needs on its node: QEMU's network backend, and usually a TAP device. Pure. */

import { AppError } from '@quorate/core/errors/app-error';
import { getNatAddresses } from '@quorate/core/networks/network';
import { getNicModel, getVlan } from '@quorate/core/networks/nic-options';
import { getLocalName } from '@quorate/core/resources/names';
import type { Forward } from '@quorate/core/vms/forward';
import type { NetworkBackend } from '@quorate/core/vms/network-backend';
import { getQueueCount } from '@quorate/core/vms/nic-queues';
import { getSlot, type VmNic, type VmSpec } from '@quorate/core/vms/vm';
import type { Tap } from './taps';

/** A NIC with its slot resolved. */
export type SlottedNic = VmNic & { readonly slot: number };

/** The arguments of QMP's `netdev_add`. */
export type Netdev = { readonly type: string; readonly id: string } & Readonly<Record<string, unknown>>;

type NicPlanOptions = {
  readonly backend: NetworkBackend;
  readonly forwardAddress: string;
  readonly tapName: (vmId: string, slot: number) => string;
  /** True if QEMU can open /dev/vhost-net, which lets the kernel process the queues of a virtio NIC. */
  readonly hasVhost?: boolean;
};
/** `tap` is null for user networking. */
type NicPlan = { readonly netdev: Netdev; readonly tap: Tap | null };

/** Returns the NICs of a VM in the order of their slots. */
export const listSlottedNics = ({ nics }: Pick<VmSpec, 'nics'>): SlottedNic[] =>
  nics.map((nic, index) => ({ ...nic, slot: getSlot(nic, index) })).sort((a, b) => a.slot - b.slot);

/** Returns true if QEMU's user networking serves the NIC, and therefore listens on its forwarded ports. */
export const hasUserStack = ({ network }: VmNic, backend: NetworkBackend): boolean =>
  network.type === 'overlay' && backend !== 'overlay';

/** Returns the number of queue pairs of a NIC. `vm` describes the process, whose vCPUs can differ from the VM's spec. */
export const countQueues = (vm: VmSpec, nic: VmNic, backend: NetworkBackend): number =>
  getNicModel(vm, nic) === 'virtio' && !hasUserStack(nic, backend) ? getQueueCount(vm.cpus) : 1;

/** Formats the node's side of a port forward, which identifies the forward in QEMU. */
export const formatHostSide = ({ protocol, hostPort }: Forward, forwardAddress: string): string =>
  `${protocol}:${forwardAddress}:${hostPort}`;

/** Formats a port forward as QEMU's `hostfwd` rule. */
export const formatForwardRule = (forward: Forward, forwardAddress: string, guestAddress: string | null): string =>
  `${formatHostSide(forward, forwardAddress)}-${guestAddress}:${forward.guestPort}`;

/**
 * Plans a NIC, whose device connects to the backend `net<slot>`.
 *
 * @throws AppError `INVALID_INPUT` if a NIC in an overlay network has no IP address.
 */
export const planNic = (vm: VmSpec, nic: SlottedNic, options: NicPlanOptions): NicPlan => {
  const { network, slot, address, rateLimitMbps } = nic;
  const { bridge, cidr, mtu } = network;
  const id = `net${slot}`;
  const name = options.tapName(vm.id, slot);
  const vhost = options.hasVhost === true && getNicModel(vm, nic) === 'virtio';
  const queues = countQueues(vm, nic, options.backend);
  const device = { name, ...(queues > 1 && { isMultiQueue: true }) };
  // QEMU enables checksum and segmentation offloads on every TAP device.
  const tapNetdev = {
    type: 'tap',
    id,
    ifname: name,
    script: 'no',
    downscript: 'no',
    vhost,
    ...(queues > 1 && { queues }),
  };
  if (bridge !== null) {
    // The guest of a copy can have the static address of its original, and no filter on a bridge knows that address.
    const vlans = { vlan: getVlan(nic), trunks: nic.trunks };
    const tap = { ...device, bridge: vm.isolated ? null : bridge, ...vlans, mtu, rateLimitMbps };
    return { netdev: tapNetdev, tap };
  }
  if (cidr === null || address === null)
    throw new AppError('INVALID_INPUT', { message: `VM ${vm.name} has no IP address in network ${network.name}` });
  if (hasUserStack(nic, options.backend)) {
    const { gateway, dns } = getNatAddresses(cidr);
    const hostfwd = nic.forwards.map((rule) => ({ str: formatForwardRule(rule, options.forwardAddress, address) }));
    // The stack serves only this NIC, so the first DHCP address is the only one that it assigns.
    const addresses = { net: cidr, host: gateway, dns, dhcpstart: address };
    const restricted = { type: 'user', ipv6: false, restrict: true };
    return { netdev: { ...restricted, id, ...addresses, hostname: getLocalName(vm.name), hostfwd }, tap: null };
  }
  return { netdev: tapNetdev, tap: { ...device, bridge: null } };
};

/** Formats a backend as the `-netdev` option, which does not accept JSON for all types. No value contains a comma. */
export const toNetdevOption = ({ type, ...properties }: Netdev): string[] => [
  '-netdev',
  [type, ...Object.entries(properties).flatMap(([key, value]) => formatProperty(key, value))].join(','),
];

const formatProperty = (key: string, value: unknown): string[] => {
  if (Array.isArray(value)) return value.map(({ str }: { readonly str: string }) => `${key}=${str}`);
  if (typeof value === 'boolean') return [`${key}=${value ? 'on' : 'off'}`];
  return [`${key}=${value}`];
};
