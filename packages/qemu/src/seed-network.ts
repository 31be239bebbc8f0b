/** The file `network-config` of a cloud-init seed. Pure. */

import { getEui64Address } from '@quorate/core/compute/ip-ranges';
import { parseCidr } from '@quorate/core/compute/network';
import { getIpv6Cidr, getNetworkDomain, getOverlayMtu } from '@quorate/core/compute/overlay';
import type { VmNic } from '@quorate/core/compute/vm';

/** A NIC of hardware version 1 has no slot, and uses its index instead. */
const getSlot = ({ slot }: VmNic, index: number): number => slot ?? index;

/** Returns the MAC of each NIC by its slot. */
export const getMacsBySlot = (nics: readonly VmNic[]): Record<string, string> =>
  Object.fromEntries(nics.map((nic, index) => [getSlot(nic, index), nic.mac]));

/**
 * Returns a network configuration of version 2 that names each NIC `eth<slot>`, or null for a VM without NICs.
 *
 * @param isLegacy - Leaves out the settings of overlay networks, as in the seeds of 0.3.2.
 */
export const buildNetworkConfig = (nics: readonly VmNic[], isLegacy = false): string | null => {
  if (nics.length === 0) return null;
  const ethernets = nics.map((nic, index) => {
    const name = `eth${getSlot(nic, index)}`;
    return [name, nic.network.type === 'nat' && !isLegacy ? buildOverlayConfig(nic, name) : buildNicConfig(nic, name)];
  });
  return toYaml({ version: 2, ethernets: Object.fromEntries(ethernets) });
};

/**
 * DHCP uses the MAC as its client ID, because systemd-networkd derives the default from the machine ID, which a clone
 * shares on its first boot.
 *
 * The order of the keys matters. The `tiny-linux` image takes the first `addresses` after the MAC as a static address.
 */
const buildNicConfig = ({ mac, address, network }: VmNic, name: string) => {
  const { type, cidr, gateway, mtu, dns = [], searchDomains = [] } = network;
  const servers = {
    ...(dns.length > 0 && { addresses: dns }),
    ...(searchDomains.length > 0 && { search: searchDomains }),
  };
  const nameservers = Object.keys(servers).length > 0 && { nameservers: servers };
  const link = { match: { macaddress: mac }, 'set-name': name, ...(mtu !== undefined && { mtu }) };
  if (type === 'nat' || address === null || cidr === null)
    return { ...nameservers, ...link, dhcp4: true, 'dhcp-identifier': 'mac' };
  return {
    ...link,
    addresses: [`${address}/${parseCidr(cidr).prefix}`],
    ...(gateway !== null && { routes: [{ to: '0.0.0.0/0', via: gateway }] }),
    ...nameservers,
  };
};

/**
 * Repeats what DHCP and router advertisements provide, because guests differ in what they accept from those. Some ignore
 * the MTU or the search domain, and some choose a random IPv6 address, which anti-spoofing blocks.
 */
const buildOverlayConfig = ({ mac, network }: VmNic, name: string) => ({
  addresses: [`${getEui64Address(getIpv6Cidr(network), mac)}/64`],
  nameservers: { search: [getNetworkDomain(network.name), ...(network.searchDomains ?? [])] },
  match: { macaddress: mac },
  'set-name': name,
  mtu: getOverlayMtu(network),
  dhcp4: true,
  'dhcp-identifier': 'mac',
});

/** Replaces the MACs that a user's configuration was written for with those of the NICs that are now in their slots. */
export const replaceMacs = (
  text: string,
  oldMacs: Readonly<Record<string, string>>,
  nics: readonly VmNic[],
): string => {
  const newMacs = getMacsBySlot(nics);
  return text.replace(/\b[0-9a-f]{2}(:[0-9a-f]{2}){5}\b/gi, (found) => {
    const mac = found.toLowerCase();
    const slot = Object.keys(oldMacs).find((key) => oldMacs[key] === mac);
    return slot === undefined || Object.values(newMacs).includes(mac) ? found : (newMacs[slot] ?? found);
  });
};

/** Ignores `dhcp-identifier`: seeds of 0.3.2 lack it, and an upgrade must not change the DHCP address of those VMs. */
export const canonicalNetwork = (text: string | null): string =>
  JSON.stringify(parseJson(text) ?? text, (key, value) => (key === 'dhcp-identifier' ? undefined : value));

/** Returns null if the text is absent or is not JSON. */
export const parseJson = (text: string | null | undefined): unknown => {
  try {
    return JSON.parse(text ?? 'null');
  } catch {
    return null;
  }
};

/**
 * Formats a value as JSON, which is valid YAML and keeps strings such as MACs from being parsed as numbers or booleans.
 * Characters outside ASCII become YAML escapes, because cloud-init corrupts them in a MIME part
 * (findings/cloud-init-mime-utf8.sh).
 */
export const toYaml = (value: object): string => {
  const toEscape = (char: string) => `\\U${(char.codePointAt(0) ?? 0).toString(16).padStart(8, '0')}`;
  return `${JSON.stringify(value, null, 1).replace(/[\u007f-\u{10ffff}]/gu, toEscape)}\n`;
};
