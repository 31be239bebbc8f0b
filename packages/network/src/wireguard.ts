/** Maintains the WireGuard device. It is created on the host and then moved, so its UDP socket stays on the host. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { Overlay, Peer } from '@quorate/core/networks/network-state';
import { isIpv6 } from '@quorate/core/text/ip-ranges';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import type { Host } from './host';
import { DEVICES, getTunnelAddress, TUNNEL_PREFIX_LENGTH, VXLAN_OVERHEAD_BYTES } from './layout';
import { configureLinks, deleteDevice, hasDevice, runIp } from './links';

export type Tunnel = {
  /** With `unencrypted`, a benchmark has created the device on the host, as a direct link to the other nodes. */
  readonly driver: 'kernel' | 'wireguard-go' | 'unencrypted';
  readonly privateKey: string;
  readonly listenPort: number;
  readonly nodeIndex: number;
  readonly guestMtu: number;
  readonly peers: readonly Peer[];
};

/** This node's index, all nodes of the cluster, and the overlay networks on this node. */
export type Mesh = {
  readonly nodeIndex: number;
  readonly peers: readonly Peer[];
  readonly overlays: readonly Overlay[];
};

const PROGRAM = 'wireguard-go';
const CONTROL_SOCKET = `/run/wireguard/${DEVICES.tunnel}.sock`;
/** With a keepalive, a node that restarts contacts its peers immediately. They would otherwise lose 15 s of traffic. */
const KEEPALIVE_SECONDS = 25;

/** Returns the other nodes that share a network with this node. No other node has access to the tunnel. */
export const listActivePeers = ({ peers, overlays, nodeIndex }: Mesh): Peer[] => {
  const indexes = new Set(overlays.flatMap(({ nodeIndexes }) => nodeIndexes));
  return peers.filter(({ index }) => index !== nodeIndex && indexes.has(index));
};

/**
 * Creates the device if necessary, and replaces its peers. Sessions with unchanged peers are not interrupted.
 *
 * @throws AppError `LISTEN_FAILED` if another program uses the UDP port.
 */
export const applyTunnel = async (host: Host, tunnel: Tunnel): Promise<void> => {
  if (!(await hasDevice(host, ['transit', DEVICES.tunnel]))) await createDevice(host, tunnel);
  if (tunnel.driver !== 'unencrypted') await syncConfig(host, tunnel);
  const addresses = [`${getTunnelAddress(tunnel.nodeIndex)}/${TUNNEL_PREFIX_LENGTH}`];
  const mtu = tunnel.guestMtu + VXLAN_OVERHEAD_BYTES;
  await configureLinks(host, 'transit', [{ name: DEVICES.tunnel, mtu, addresses }]);
};

/** Deletes the device, which closes the UDP port. */
export const removeTunnel = async (host: Host): Promise<void> => {
  await host.stop(PROGRAM);
  await deleteDevice(host, ['transit', DEVICES.tunnel]);
  await deleteDevice(host, ['host', DEVICES.tunnel]);
  await rm(getConfigFile(host), { force: true });
};

const getConfigFile = (host: Host): string => join(host.runDir, 'wireguard.conf');

const createDevice = async (host: Host, { driver, listenPort }: Tunnel): Promise<void> => {
  if (driver !== 'unencrypted') await removeTunnel(host);
  await assertPortIsFree(listenPort);
  if (driver === 'kernel') await runIp(host, 'host', [`link add ${DEVICES.tunnel} type wireguard`]);
  if (driver === 'wireguard-go') {
    host.logger.warn('the kernel has no wireguard module, so traffic between nodes uses the much slower wireguard-go');
    await rm(CONTROL_SOCKET, { force: true });
    const isReady = () => existsSync(CONTROL_SOCKET);
    await host.start(PROGRAM, { namespace: 'host', command: [PROGRAM, '--foreground', DEVICES.tunnel], isReady });
  }
  await runIp(host, 'host', [`link set ${DEVICES.tunnel} netns ${host.getPid('transit')}`]);
};

/** wireguard-go opens its port later, and reports a failure only in its log. */
const assertPortIsFree = async (port: number): Promise<void> => {
  const socket = createSocket('udp4');
  try {
    await once(socket.bind(port), 'listening');
  } catch (cause) {
    const message = `UDP port ${port} is in use. Stop the program that uses it, or change node.network.port`;
    throw new AppError('LISTEN_FAILED', { message, cause });
  } finally {
    socket.close();
  }
};

const syncConfig = async (host: Host, { privateKey, listenPort, peers }: Tunnel): Promise<void> => {
  const config = [
    `[Interface]\nPrivateKey = ${privateKey}\nListenPort = ${listenPort}`,
    ...peers.flatMap(({ publicKey, index, endpoint }) => [
      `[Peer]\nPublicKey = ${publicKey}\nAllowedIPs = ${getTunnelAddress(index)}/32`,
      `Endpoint = ${isIpv6(endpoint.host) ? `[${endpoint.host}]` : endpoint.host}:${endpoint.port}`,
      `PersistentKeepalive = ${KEEPALIVE_SECONDS}\n`,
    ]),
  ].join('\n');
  const dump = await host.run('transit', ['wg', 'show', DEVICES.tunnel, 'dump']);
  const [device = [], ...rows] = dump
    .trim()
    .split('\n')
    .map((line) => line.split('\t'));
  // Endpoints are not compared, because WireGuard updates them from the packets that it receives.
  const allowed = new Map(rows.map((row) => [row[0], row[3]]));
  const hasPeers = peers.every(({ publicKey, index }) => allowed.get(publicKey) === `${getTunnelAddress(index)}/32`);
  const isIntact =
    hasPeers && rows.length === peers.length && device[0] === privateKey && device[2] === `${listenPort}`;
  const file = getConfigFile(host);
  if (isIntact && (await readFileIfExists(file)) === config) return;
  await writeFile(`${file}.new`, config, { mode: 0o600 });
  await host.run('transit', ['wg', 'syncconf', DEVICES.tunnel, `${file}.new`]);
  await rename(`${file}.new`, file);
};
