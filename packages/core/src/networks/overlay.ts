/**
 * The properties of an overlay network that follow from its configuration. They are not stored, so the default network
 * has them too, and a restore does not change them.
 */

import { getLocalName } from '../resources/names';
import { getEui64Address } from '../text/ip-ranges';
import { getSlot, type NetworkConfig, type SnapshotMemory, type VmNic } from '../vms/vm';
import { OVERLAY_MTU } from './network-state';

/** The two halves of the offset basis of FNV, and the lower half of its prime, which is 2^40 + 0x1b3. */
const FNV = { high: 0xcbf29ce4, low: 0x84222325, prime: 0x1b3 };

/** Returns the 64-bit FNV-1a hash of a text. It does not resist deliberate collisions. */
export const hashText = (text: string): bigint => {
  let { high, low } = FNV;
  for (let index = 0; index < text.length; index += 1) {
    const mixed = (low ^ text.charCodeAt(index)) >>> 0;
    const product = mixed * FNV.prime;
    high = (high * FNV.prime + mixed * 2 ** 8 + Math.floor(product / 2 ** 32)) >>> 0;
    low = product >>> 0;
  }
  return (BigInt(high) << 32n) | BigInt(low);
};

/** Returns the DNS domain of an overlay network. The top-level domain `internal` is reserved for private use. */
export const getNetworkDomain = (network: string): string => `${getLocalName(network)}.internal`;

/** Returns the MTU of the guests in an overlay network, in bytes. */
export const getOverlayMtu = ({ mtu }: Pick<NetworkConfig, 'mtu'>): number => mtu ?? OVERLAY_MTU;

/**
 * Returns the MTU that guests must configure in any network, or undefined for Ethernet's default. The value is part of
 * a virtio NIC's hardware, so the result for an existing network must never change.
 */
export const getGuestMtu = (network: Pick<NetworkConfig, 'mtu' | 'type'>): number | undefined =>
  network.type === 'overlay' ? getOverlayMtu(network) : network.mtu;

/** Returns the addresses, the slot, the model and the MTU of each NIC, which a running guest holds in its memory. */
export const getGuestNics = (nics: readonly VmNic[]): SnapshotMemory['nics'] =>
  nics.map(({ mac, address, slot, model, linkDown, network }, index) => {
    const mtu = getGuestMtu(network);
    return {
      mac,
      address,
      ...(getSlot({ slot }, index) !== index && { slot }),
      ...(model && { model }),
      ...(linkDown && { linkDown }),
      ...(mtu && { mtu }),
    };
  });

/**
 * Returns the network's unique local /64 (RFC 4193), as four groups followed by `::/64`. The global ID is the FNV-1a
 * hash of the name and the IPv4 subnet. Networks are isolated from each other, so a collision is harmless.
 */
export const getIpv6Cidr = ({ name, cidr }: Pick<NetworkConfig, 'name' | 'cidr'>): string => {
  const hash = hashText(`${name}/${cidr}`);
  const groups = [0xfd00n | (hash >> 56n), (hash >> 40n) & 0xffffn, (hash >> 24n) & 0xffffn, 1n];
  return `${groups.map((group) => group.toString(16)).join(':')}::/64`;
};

/** Returns the IPv6 address and the DNS name of a VM's NIC. A NIC on a host bridge has neither. */
export const getOverlayNames = (
  vm: string,
  { network, mac }: Pick<VmNic, 'network' | 'mac'>,
): { readonly ipv6Address?: string; readonly dnsName?: string } =>
  network.type === 'overlay'
    ? {
        ipv6Address: getEui64Address(getIpv6Cidr(network), mac),
        dnsName: `${getLocalName(vm)}.${getNetworkDomain(network.name)}`,
      }
    : {};
