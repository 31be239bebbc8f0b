/** Detects the programs and kernel features that overlay networks require. */
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { RunCommand } from './firewall/tracking';
import type { Host } from './host';
import { VXLAN_PORT } from './layout';
import type { ServiceStatus } from './protocol';

export type Capabilities = Pick<ServiceStatus, 'mode' | 'missing'>;

const PROGRAMS = [
  'ip',
  'bridge',
  'nft',
  'wg',
  'dnsmasq',
  'haproxy',
  'conntrack',
  'ping',
  'nsenter',
  'unshare',
  'setpriv',
];

/** Tests the kernel in temporary namespaces. The mode is `user` if anything is missing. */
export const detectCapabilities = async (host: Host): Promise<Capabilities> => {
  const isInstalled = (name: string) => host.env.PATH.split(delimiter).some((dir) => existsSync(join(dir, name)));
  const run: RunCommand = (command, input) => host.run('host', ['unshare', '--net', ...command], input);
  const succeeds: (...args: Parameters<RunCommand>) => Promise<boolean> = async (command, input) =>
    (await run(command, input).catch(() => null)) !== null;
  const missing = PROGRAMS.filter((name) => !isInstalled(name));
  if (isInstalled('unshare') && !(await succeeds(['true']))) missing.push('network namespaces');
  if (missing.length > 0) return { mode: 'user', missing };
  const links = ['bridge', 'veth', `vxlan id 1 dstport ${VXLAN_PORT}`].map((type) => `link add type ${type}\n`);
  const [hasLinks, hasFilter, hasWireGuard] = await Promise.all([
    succeeds(['ip', '-batch', '-'], links.join('')),
    succeeds(['nft', '--check', 'table bridge probe { chain probe { type filter hook input priority 0; }; }']),
    succeeds(['ip', 'link', 'add', 'type', 'wireguard']),
  ]);
  if (!hasLinks) missing.push('the kernel modules bridge, veth and vxlan');
  if (!hasFilter) missing.push('nftables for bridges in the kernel');
  if (!hasWireGuard && !isInstalled('wireguard-go')) missing.push('the kernel module wireguard, or wireguard-go');
  if (missing.length > 0) return { mode: 'user', missing };
  return { mode: hasWireGuard ? 'kernel' : 'wireguard-go', missing };
};
