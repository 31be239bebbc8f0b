/** Builds network reports for tests. */
import type { HostLink, HostNetworkReport } from './report';

/** Builds a NIC with a link and no address, unless `fields` says otherwise. */
export const exampleLink = (name: string, fields: Partial<HostLink> = {}): HostLink => ({
  name,
  type: 'ethernet',
  macAddress: `52:54:00:00:00:0${/\d$/.exec(name)?.[0] ?? 'f'}`,
  state: 'up',
  speedMbps: 10_000,
  driver: 'ixgbe',
  mtu: 1500,
  maxMtu: 9000,
  master: null,
  addresses: [],
  dynamicAddresses: [],
  routes: [],
  dns: [],
  searchDomains: [],
  ntp: [],
  networkFile: null,
  ...fields,
});

/** Builds the report of a host with three unmanaged NICs. eno1 has `address`, and eno3 has no cable. */
export const exampleNetworkReport = (address: string): HostNetworkReport => ({
  links: [
    exampleLink('eno1', {
      addresses: [address],
      routes: [{ to: '0.0.0.0/0', via: '10.0.0.1', isDynamic: false }],
      dns: ['10.0.0.1'],
      networkFile: '/etc/systemd/network/20-wired.network',
    }),
    exampleLink('eno2'),
    exampleLink('eno3', { state: 'no-carrier', speedMbps: null }),
  ],
  config: { interfaces: [] },
  revision: 'empty',
  trial: null,
  readOnly: { network: null, dns: null, ntp: null },
});
