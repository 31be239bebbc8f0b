/**
 * Runs dnsmasq. Each network has an instance for DHCP, router advertisements and DNS. One more instance runs on the host
 * and forwards outside names, because only the host can reach a name server on its loopback device or behind its VPN.
 */
import { chmod, mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { cidrContains, getEui64Address } from '@quorate/core/compute/ip-ranges';
import { getNatAddresses, numberToIpv4, parseCidr } from '@quorate/core/compute/network';
import type { Overlay } from '@quorate/core/compute/network-state';
import { getProxyCidr } from '@quorate/core/compute/overlay-addresses';
import { getLocalName } from '@quorate/core/resources/names';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import type { Host } from './host';
import { DEVICES, GATEWAY_MAC, HOST_ADDRESS, type Namespace, RESOLVER_PORT } from './layout';

type Instance = {
  readonly options: readonly string[];
  /** The lines of the files that dnsmasq reads again on SIGHUP, by the option that names the file. */
  readonly files: Readonly<Record<string, readonly string[]>>;
};

const LEASE_TIME = '12h';
const COMMON_OPTIONS = ['keep-in-foreground', 'log-facility=-', 'pid-file=', 'no-hosts', 'no-resolv'];

/** Returns the host's name servers. Like the C library, it falls back to the loopback address. */
export const readHostNameServers = async (): Promise<string[]> => {
  const text = (await readFileIfExists('/etc/resolv.conf').catch(() => null)) ?? '';
  const servers = (text.match(/(?<=^nameserver[ \t]+)[^\s#;]+/gm) ?? []).filter((server) => isIP(server) !== 0);
  return servers.length > 0 ? servers : ['127.0.0.1'];
};

/** Runs the forwarder on the host. It has no cache, so networks cannot observe each other's queries through it. */
export const applyResolver = (host: Host, servers: readonly string[]): Promise<void> =>
  applyInstance(host, 'host', {
    options: [
      `listen-address=${HOST_ADDRESS}`,
      `port=${RESOLVER_PORT}`,
      'bind-dynamic',
      'cache-size=0',
      'dns-forward-max=900',
    ],
    files: { 'servers-file': servers.map((server) => `server=${server}`) },
  });

/** Runs the DHCP and DNS server of a network. */
export const applyDnsmasq = async (host: Host, overlay: Overlay): Promise<void> => {
  const namespace = `network-${overlay.vni}` as const;
  // dnsmasq does not give an address to a new MAC address while the old lease lasts. Only a restart clears its leases.
  const file = join(host.runDir, getName(namespace), 'owners');
  const lines = ((await readFileIfExists(file)) ?? '').split('\n').filter(Boolean);
  const owners = new Map(lines.map((line) => [line.split(' ')[0], line.split(' ')[1]]));
  if (overlay.members.some(({ address, mac }) => (owners.get(address) ?? mac) !== mac)) {
    await host.stop(getName(namespace));
    owners.clear();
  }
  await applyInstance(host, namespace, renderNetwork(overlay));
  for (const { address, mac } of overlay.members) owners.set(address, mac);
  const entries = [...owners].map((entry) => entry.join(' '));
  await updateFile(file, entries);
};

/** Stops the instance in a namespace and deletes its files. */
export const removeDnsmasq = async (host: Host, namespace: Namespace): Promise<void> => {
  await host.stop(getName(namespace));
  await rm(join(host.runDir, getName(namespace)), { recursive: true, force: true });
};

const getName = (namespace: Namespace): string => `dnsmasq-${namespace}`;

const renderNetwork = (overlay: Overlay): Instance => {
  const { cidr, domain, upstreamDns } = overlay;
  const { gateway, dns } = getNatAddresses(cidr);
  const { base, top } = parseCidr(cidr);
  const prefix = overlay.ipv6Cidr.split('/')[0];
  const members = overlay.members.map((member) => ({ ...member, ipv6: getEui64Address(overlay.ipv6Cidr, member.mac) }));
  const toRecord = (address: string, name: string) =>
    `${address} ${getLocalName(name)}.${domain} ${getLocalName(name)}`;
  // The gateway cannot reach a VM on another node, so guests query a name server inside the network directly.
  const inside = upstreamDns.filter((server) => server !== dns && cidrContains(cidr, server));
  const outside = upstreamDns.filter((server) => !cidrContains(cidr, server));
  const servers = outside.length > 0 ? outside : [`${HOST_ADDRESS}#${RESOLVER_PORT}`];
  return {
    options: [
      `interface=${DEVICES.bridge}`,
      `local=/${domain}/`,
      'domain-needed',
      'cache-size=1000',
      ...['no-ping', 'quiet-dhcp', 'quiet-dhcp6', 'quiet-ra'],
      // Any node renews the lease of any known NIC, so no lease is stored or has to migrate.
      ...['leasefile-ro', 'dhcp-authoritative', 'dhcp-ignore=tag:!known', 'dhcp-lease-max=131072'],
      `dhcp-duid=0,${GATEWAY_MAC}`,
      ...['dhcp-ignore-names', 'dhcp-ignore-clid'],
      `dhcp-range=${numberToIpv4(base)},static,${numberToIpv4(~(top - base))},${LEASE_TIME}`,
      // SLAAC addresses are deprecated, so a guest that generates a random address prefers its address from DHCPv6.
      `dhcp-range=${prefix},static,64,${LEASE_TIME}`,
      `dhcp-range=${prefix},ra-only,64,deprecated`,
      'enable-ra',
      // A router lifetime of 0 gives guests no IPv6 default route, because there is no outbound IPv6.
      `ra-param=${DEVICES.bridge},mtu:off,600,0`,
      `dhcp-option-force=option:mtu,${overlay.mtu}`,
    ],
    files: {
      'servers-file': servers.map((server) => `server=${server}`),
      'dhcp-hostsfile': members.map(({ mac, address, ipv6 }) => `${mac},set:${address},${address},[${ipv6}]`),
      'dhcp-optsfile': [
        `option:router,${gateway}`,
        // A client that uses these routes ignores the router option (RFC 3442).
        `option:classless-static-route,${getProxyCidr(overlay.vni)},${gateway},0.0.0.0/0,${gateway}`,
        `option:dns-server,${inside.length > 0 ? upstreamDns.join(',') : dns}`,
        `option:domain-name,${domain}`,
        `option:domain-search,${[domain, ...overlay.searchDomains].join(',')}`,
        'option6:dns-server',
        // A name in the hosts file for DHCP would keep resolving after the VM has been deleted.
        ...members.map(({ vm, address }) => `tag:${address},12,"${getLocalName(vm)}"`),
      ],
      'addn-hosts': [
        ...members.flatMap(({ vm, address, ipv6 }) => [toRecord(address, vm), toRecord(ipv6, vm)]),
        ...overlay.balancers.map(({ name, address }) => toRecord(address, name)),
      ],
    },
  };
};

const applyInstance = async (host: Host, namespace: Namespace, { options, files }: Instance): Promise<void> => {
  const name = getName(namespace);
  const dir = join(host.runDir, name);
  await mkdir(dir, { recursive: true });
  await chmod(dir, 0o755);
  const changes = await Promise.all(Object.entries(files).map(([file, lines]) => updateFile(join(dir, file), lines)));
  const needsRestart = await updateFile(join(dir, 'config'), [
    ...COMMON_OPTIONS,
    ...options,
    ...Object.keys(files).map((file) => `${file}="${join(dir, file)}"`),
  ]);
  const pid = await host.find(name);
  if (pid !== null && !needsRestart) {
    if (changes.includes(true)) process.kill(pid, 'SIGHUP');
    return;
  }
  // By default, dnsmasq changes to an unprivileged user and group.
  const user = host.canDropRoot ? [] : ['--user=root', '--group='];
  await host.start(name, {
    namespace,
    command: ['dnsmasq', `--conf-file=${join(dir, 'config')}`, ...user],
    isReady: (output) => output.includes('started, version'),
  });
};

/** Replaces a file atomically if its lines have changed. Returns true if they have. */
const updateFile = async (file: string, lines: readonly string[]): Promise<boolean> => {
  const text = `${lines.join('\n')}\n`;
  if ((await readFileIfExists(file)) === text) return false;
  await writeFile(`${file}.new`, text);
  await chmod(`${file}.new`, 0o644);
  await rename(`${file}.new`, file);
  return true;
};
