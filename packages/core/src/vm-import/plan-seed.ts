/** Converts the cloud-init addresses of a source VM to the network configuration of the new VM's seed. Pure. */

import type { ExportedHardware, IpConfig } from '../api/vm-import';
import { getGuestMtu } from '../networks/overlay';
import { cidrContains } from '../text/ip-ranges';
import type { VmNic } from '../vms/vm';

type Nic = Pick<VmNic, 'mac' | 'network'>;
type Dns = NonNullable<ExportedHardware['dns']>;

const listStaticAddresses = ({ ip, gw, ip6, gw6 }: IpConfig) =>
  [
    { cidr: ip, via: gw, to: '0.0.0.0/0' },
    { cidr: ip6, via: gw6, to: '::/0' },
  ].flatMap(({ cidr, ...route }) => (cidr?.includes('/') ? [{ cidr, ...route }] : []));

const omitEmptyLists = (lists: Record<string, readonly unknown[]>) =>
  Object.fromEntries(Object.entries(lists).filter(([, list]) => list.length > 0));

const buildAddresses = (config: IpConfig, dns: Dns) => {
  const addresses = listStaticAddresses(config);
  const routes = addresses.flatMap(({ cidr, via, to }) =>
    via === undefined ? [] : { to, via, ...(!cidrContains(cidr, via) && { 'on-link': true }) },
  );
  return {
    dhcp4: config.ip === 'dhcp',
    ...(config.ip6 === 'dhcp' && { dhcp6: true }),
    ...(config.ip6 === 'auto' && { 'accept-ra': true }),
    ...omitEmptyLists({ addresses: addresses.map(({ cidr }) => cidr), routes }),
    ...(dns.addresses.length + dns.search.length > 0 && { nameservers: omitEmptyLists(dns) }),
  };
};

const formatValues = ({ name: _, ...values }: IpConfig): string =>
  Object.entries(values)
    .flatMap(([key, value]) => (value === undefined ? [] : `${key}=${value}`))
    .join();

/**
 * Plans the seed of an imported VM. Static addresses are kept only on a bridge, because an overlay network has its own.
 *
 * @param ipConfigs - The addresses in the source for each of `nics`.
 * @returns Null if the VM needs no seed. `networkConfig` has version 2, and is null if Quorate generates it.
 */
export const planImportedSeed = (
  { dns = { addresses: [], search: [] } }: Pick<ExportedHardware, 'dns'>,
  ipConfigs: readonly (IpConfig | undefined)[],
  nics: readonly Nic[],
): { readonly networkConfig: string | null; readonly notes: string[] } | null => {
  const configured = nics.flatMap((nic, slot) => (ipConfigs[slot] ? [{ ...nic, slot, config: ipConfigs[slot] }] : []));
  if (configured.length === 0) return null;
  const bridged = configured.filter(({ network }) => network.type === 'bridge');
  // Proxmox VE defaults to the name servers of its host, which a backup does not name.
  const needsGuess = dns.addresses.length === 0 && !configured.some(({ config }) => config.ip === 'dhcp');
  const [guess = []] = bridged
    .map(({ network, config }) =>
      network.dns?.length ? network.dns : listStaticAddresses(config).flatMap(({ via }) => via ?? []),
    )
    .filter((addresses) => needsGuess && addresses.length > 0);
  const ethernets = configured.map(({ mac, network, config }) => [
    config.name,
    {
      match: { macaddress: mac },
      'set-name': config.name,
      mtu: getGuestMtu(network),
      ...(network.type === 'bridge'
        ? buildAddresses(config, { ...dns, addresses: [...dns.addresses, ...guess] })
        : { dhcp4: true }),
    },
  ]);
  const dnsValues = [...dns.addresses, ...dns.search].join(', ');
  const notes = [
    "The VM gets a cloud-init seed. The guest keeps its host name, SSH host keys and accounts, but cloud-init repeats the image's other one-time steps.",
    ...configured.map(({ slot, network, config }) =>
      network.type === 'bridge'
        ? `NIC ${slot} keeps its cloud-init addresses: ${formatValues(config)}.`
        : `NIC ${slot} gets an address of the overlay network ${network.name} in place of ${formatValues(config)}. To keep those values, choose a bridge network.`,
    ),
    dnsValues !== '' &&
      `The guest ${bridged.length > 0 ? 'keeps' : 'loses'} its name servers and search domains: ${dnsValues}.`,
    guess.length > 0 &&
      `The guest used the name servers of its Proxmox VE host, which the backup does not name, so ${guess.join(', ')} is a guess. To change that, edit the VM's cloud-init network configuration.`,
  ].filter((note) => note !== false);
  const networkConfig = JSON.stringify({ version: 2, ethernets: Object.fromEntries(ethernets) }, null, 1);
  return { networkConfig: bridged.length === 0 ? null : `${networkConfig}\n`, notes };
};
