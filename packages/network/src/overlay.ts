/** Configures the devices of one overlay network on this node. */
import { existsSync } from 'node:fs';
import { getNatAddresses, numberToIpv4, parseCidr } from '@quorate/core/networks/network';
import type { Overlay } from '@quorate/core/networks/network-state';
import { getProxyAddress, getProxyAddresses } from '@quorate/core/networks/overlay-addresses';
import { getEui64Address } from '@quorate/core/text/ip-ranges';
import type { Host } from './host';
import {
  DEVICES,
  GATEWAY_MAC,
  getProxyMac,
  getTunnelAddress,
  getUplinkAddress,
  type Namespace,
  TRANSIT_ADDRESS,
  VXLAN_PORT,
} from './layout';
import {
  configureLinks,
  deleteDevice,
  ensureVeth,
  LINK_STATES,
  listLinks,
  readDevices,
  runIp,
  setParameters,
} from './links';
import { ALIAS_CIDR } from './proxy/source-addresses';

type Layout = Pick<Overlay, 'vni' | 'cidr' | 'ipv6Cidr' | 'mtu'> & { readonly nodeIndex: number };

const FLOOD_MAC = '00:00:00:00:00:00';
const MIN_IPV6_MTU = 1_280;

/** A bridge silently drops a packet that exceeds a port's MTU, whereas the tunnel responds with an ICMP error. */
const getPortMtu = (mtu: number): number => Math.max(mtu, 1_500);

/** Creates the bridge with its gateway addresses, and its links to other nodes, the host and the proxy namespace. */
export const applyOverlayLinks = async (host: Host, { vni, cidr, ipv6Cidr, mtu, nodeIndex }: Layout): Promise<void> => {
  const network = `network-${vni}` as const;
  const proxy = `proxy-${vni}` as const;
  const downlink = `${DEVICES.networkPrefix}${vni}`;
  const devices = await readDevices(host, network);
  // The MTU is set later, because the first port would override an MTU that is given here.
  if (!devices.has(DEVICES.bridge))
    await runIp(host, network, [`link add ${DEVICES.bridge} address ${GATEWAY_MAC} type bridge mcast_snooping 0`]);
  await setParameters(host, network, {
    'ipv4/ip_forward': 1,
    'ipv6/conf/default/disable_ipv6': 1,
    // Every node has the same gateway addresses, so duplicate address detection would disable them.
    [`ipv6/conf/${DEVICES.bridge}/accept_dad`]: 0,
    [`ipv6/conf/${DEVICES.bridge}/accept_ra`]: 0,
    [`ipv6/conf/${DEVICES.bridge}/disable_ipv6`]: 0,
    // After a migration, a node sees connections whose earlier packets went through another node.
    'netfilter/nf_conntrack_tcp_be_liberal': 1,
  });
  await setParameters(host, proxy, {
    'ipv4/ip_forward': 0,
    'ipv6/conf/default/disable_ipv6': 1,
    // A connection fails if a guest acknowledges nothing for 51 seconds, instead of 15 minutes.
    'ipv4/tcp_retries2': 7,
    'netfilter/nf_conntrack_tcp_be_liberal': 1,
  });
  // The device's UDP socket stays in the transit namespace.
  if (!devices.has(DEVICES.vxlan))
    await runIp(host, 'transit', [
      `link add ${DEVICES.vxlan} netns ${host.getPid(network)} type vxlan id ${vni} dstport ${VXLAN_PORT}`,
    ]);
  await ensureVeth(host, ['transit', downlink], [network, DEVICES.uplink]);
  await ensureVeth(host, [network, DEVICES.proxyPort], [proxy, DEVICES.proxy]);

  const { gateway, dns } = getNatAddresses(cidr);
  const { base, prefix } = parseCidr(cidr);
  const hasIpv6 = mtu >= MIN_IPV6_MTU && existsSync('/proc/sys/net/ipv6');
  const ipv6 = hasIpv6 ? [`${getEui64Address(ipv6Cidr, GATEWAY_MAC)}/64`] : [];
  const uplinkAddress = `${getUplinkAddress(vni)}/32`;
  const proxyAddress = getProxyAddress(vni, nodeIndex);
  await configureLinks(host, 'transit', [
    { name: downlink, addresses: [`${TRANSIT_ADDRESS}/32`], routes: [uplinkAddress] },
  ]);
  await configureLinks(host, network, [
    { name: 'lo' },
    { name: DEVICES.bridge, mtu, mac: GATEWAY_MAC, addresses: [`${gateway}/${prefix}`, `${dns}/${prefix}`, ...ipv6] },
    { name: DEVICES.vxlan, mtu: getPortMtu(mtu), master: DEVICES.bridge },
    { name: DEVICES.proxyPort, mtu: getPortMtu(mtu), master: DEVICES.bridge },
    { name: DEVICES.uplink, addresses: [uplinkAddress], routes: [`default via ${TRANSIT_ADDRESS} onlink`] },
  ]);
  await configureLinks(host, proxy, [
    { name: 'lo', routes: [`local ${ALIAS_CIDR}`] },
    {
      name: DEVICES.proxy,
      mtu,
      mac: getProxyMac(nodeIndex),
      addresses: [`${proxyAddress}/32`],
      // The other addresses belong to load balancers.
      keepsOtherAddresses: true,
      routes: [`${numberToIpv4(base)}/${prefix} src ${proxyAddress}`, getProxyAddresses(vni, nodeIndex).cidr],
    },
  ]);
};

/**
 * Routes the guests' packets to the proxy addresses. The routes use the bridge's ports directly, because the gateway's
 * MAC address must not enter the tunnel. A port cannot receive ARP replies, so its neighbors are static.
 */
export const applyProxyRoutes = (host: Host, { vni, nodeIndexes }: Overlay, nodeIndex: number): Promise<void> =>
  runIp(host, `network-${vni}`, [
    ...[DEVICES.vxlan, DEVICES.proxyPort].map((device) => `link set dev ${device} arp off`),
    ...[...new Set([nodeIndex, ...nodeIndexes])].flatMap((index) => {
      const target = `${getProxyAddress(vni, index)} dev ${index === nodeIndex ? DEVICES.proxyPort : DEVICES.vxlan}`;
      return [
        `neighbor replace ${target} lladdr ${getProxyMac(index)} nud permanent`,
        `route replace ${getProxyAddresses(vni, index).cidr} via ${target} onlink`,
      ];
    }),
  ]);

/** Sets the nodes that receive broadcasts. MAC addresses are learned, because a static entry would not follow a VM. */
export const applyFloodList = async (host: Host, vni: number, nodeIndexes: readonly number[]): Promise<void> => {
  const desired = new Set(nodeIndexes.map(getTunnelAddress));
  const listing = await host.run(`network-${vni}`, ['bridge', 'fdb', 'show', 'dev', DEVICES.vxlan]);
  const entries = [...listing.matchAll(/^(\S+) dst (\S+)/gm)].map(([, mac, node = '']) => ({ mac, node }));
  const flooded = new Set(entries.filter(({ mac }) => mac === FLOOD_MAC).map(({ node }) => node));
  const commands = [
    ...[...desired].filter((node) => !flooded.has(node)).map((node) => `append ${FLOOD_MAC} dst ${node}`),
    ...entries.filter(({ node }) => !desired.has(node)).map(({ mac, node }) => `delete ${mac} dst ${node}`),
  ];
  const script = commands.map((command) => `fdb ${command} dev ${DEVICES.vxlan}\n`).join('');
  if (script !== '') await host.run(`network-${vni}`, ['bridge', '-force', '-batch', '-'], script);
};

/** Deletes the TAP devices of NICs that have left the network, and devices that a new device on the host replaces. */
export const deleteObsoleteTaps = async (host: Host, vni: number, taps: readonly string[]): Promise<void> => {
  const onHost = await readDevices(host, 'host');
  const kept = new Set([...Object.values(DEVICES), ...taps.filter((tap) => !onHost.has(tap))]);
  const names = [...(await readDevices(host, `network-${vni}`)).keys()];
  // Tunnel modules add a device, such as sit0, to every namespace. These devices cannot be deleted.
  const builtIn = await readDevices(host, `proxy-${vni}`);
  for (const name of names)
    if (!kept.has(name) && !builtIn.has(name)) await deleteDevice(host, [`network-${vni}`, name]);
};

/**
 * Returns those of the TAP devices that are in a namespace to the host, where they are down. QEMU cannot reopen a
 * deleted device, so the device of a running VM must outlast a network that a cluster restore removes or renumbers.
 *
 * @returns The devices that were in the namespace.
 */
export const returnTapsToHost = async (host: Host, namespace: Namespace, taps: readonly string[]) => {
  const [inside, onHost] = await Promise.all([readDevices(host, namespace), readDevices(host, 'host')]);
  const misplaced = taps.filter((tap) => inside.has(tap) && !onHost.has(tap));
  await runIp(
    host,
    namespace,
    misplaced.map((tap) => `link set dev ${tap} netns ${process.pid}`),
  );
  return misplaced;
};

/** Moves TAP devices from the host into the network's namespace. Returns true if there were any. */
export const moveTaps = async (host: Host, vni: number, taps: readonly string[]): Promise<boolean> => {
  const onHost = await readDevices(host, 'host');
  if (!taps.some((tap) => onHost.has(tap))) return false;
  const pid = host.getPid(`network-${vni}`);
  // A device on a host bridge belongs to a NIC that has replaced the listed NIC while the service was stopped.
  const commands = (await listLinks(host, 'host'))
    .filter(({ ifname, master }) => taps.includes(ifname) && master === undefined)
    // The device may have been blocked in its previous network.
    .flatMap(({ ifname }) => [`link set dev ${ifname} ${LINK_STATES.open}`, `link set dev ${ifname} netns ${pid}`]);
  await runIp(host, 'host', commands);
  return commands.length > 0;
};

/** Adds TAP devices to the bridge. A missing device is skipped, because its VM may have stopped. */
export const attachTaps = async (host: Host, { vni, mtu }: Overlay, taps: readonly string[]): Promise<void> => {
  const devices = await readDevices(host, `network-${vni}`);
  const specs = taps
    .filter((tap) => devices.has(tap))
    .map((name) => ({ name, mtu: getPortMtu(mtu), master: DEVICES.bridge }));
  if (specs.length > 0) await configureLinks(host, `network-${vni}`, specs);
};
