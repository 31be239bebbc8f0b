/** Determines whether this host can run the overlay networks of the lab and of test clusters. */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { childEnv } from './paths';

/** The Debian package of each program. */
const PACKAGES = {
  ip: 'iproute2',
  nft: 'nftables',
  conntrack: 'conntrack',
  dnsmasq: 'dnsmasq-base',
  haproxy: 'haproxy',
  ping: 'iputils-ping',
  wg: 'wireguard-tools',
  socat: 'socat',
};

/** The options of `unshare` for a simulated host. Every process of the host exits when `unshare` does. */
export const HOST_NAMESPACES = ['--net', '--pid', '--mount-proc', '--kill-child'];

/** Returns the options of `unshare` that let the current user create network namespaces. */
export const getUserNamespaceOptions = (): string[] => (process.getuid?.() === 0 ? [] : ['--map-root-user']);

/** Returns the environment for network programs, which are not on an ordinary user's PATH. */
export const networkEnv = (): NodeJS.ProcessEnv => childEnv({ PATH: `${process.env['PATH'] ?? ''}:/usr/sbin:/sbin` });

/** Checks whether a network program is installed. */
export const hasNetworkProgram = (name: string): boolean =>
  (networkEnv()['PATH'] ?? '').split(path.delimiter).some((dir) => existsSync(path.join(dir, name)));

const worksInNamespace = (script: string): boolean =>
  spawnSync('unshare', [...getUserNamespaceOptions(), ...HOST_NAMESPACES, 'sh', '-ec', script], { env: networkEnv() })
    .status === 0;

/** Returns what this host lacks, each with its remedy. The list is empty if overlay networks can run. */
export const listMissingForOverlay = (): string[] => {
  const packages = Object.entries(PACKAGES).flatMap(([name, source]) => (hasNetworkProgram(name) ? [] : [source]));
  if (!hasNetworkProgram('wireguard-go') && !worksInNamespace('ip link add wg0 type wireguard'))
    packages.push('wireguard-go');
  const missing =
    packages.length > 0 ? [`packages (sudo apt install --no-install-recommends ${packages.join(' ')})`] : [];
  if (!worksInNamespace('echo 1 >/proc/sys/net/ipv4/ip_forward'))
    return [...missing, 'permission to create namespaces (allow user namespaces, or run as root outside a container)'];
  if (!worksInNamespace('test -c /dev/net/tun; : <>/dev/net/tun'))
    return [...missing, 'access to /dev/net/tun (sudo modprobe tun; sudo chmod 666 /dev/net/tun)'];
  const useKernelFeatures =
    'ip link add type bridge; ip link add type veth; ip link add type vxlan id 1; nft add table bridge t';
  if (missing.length > 0 || worksInNamespace(useKernelFeatures)) return missing;
  return ['kernel modules (sudo modprobe -a bridge veth vxlan nf_tables)'];
};

/** Checks whether overlay networks can run, and prints the reason if a test must be skipped. */
export const canRunOverlay = (): boolean => {
  const missing = listMissingForOverlay();
  if (missing.length > 0)
    process.stderr.write(`Tests of overlay networks are skipped. Missing: ${missing.join(', ')}\n`);
  return missing.length === 0;
};
