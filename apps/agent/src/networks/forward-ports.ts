/** Checks forwarded ports, and helps replicas to choose a port on this node and to tell users where to connect. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Config } from '@quorate/core/config/schema';
import { AppError } from '@quorate/core/errors/app-error';
import { MAX_FORWARD_PORTS_LENGTH } from '@quorate/core/nodes/node';
import type { Forward } from '@quorate/core/vms/forward';
import { locateNetworkService } from './service-location';

/** An address that is reserved for documentation (RFC 5737), so that only the default route leads to it. */
const UNROUTED_ADDRESS = '192.0.2.1';

/** The address on which forwarded ports listen, and the port ranges that may be forwarded. */
export type Forwarding = Pick<Config['node'], 'forward_address' | 'forward_ports'>;
type NodeNetworking = Forwarding & Pick<Config['node'], 'network'>;

/**
 * Checks that a host port is allowed and free.
 *
 * @throws AppError `NODE_UNSCHEDULABLE` if the port cannot be forwarded.
 */
export const requireFreePort = async (
  { protocol, hostPort }: Forward,
  { forward_address: address, forward_ports: ports }: Forwarding,
): Promise<void> => {
  const ranges = ports.split(',').map((range) => range.split('-').map(Number));
  // Without this limit, a VM could take the port of a host service that is temporarily down, and receive that service's
  // requests.
  if (!ranges.some(([first = 0, last = first]) => hostPort >= first && hostPort <= last))
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `this host does not allow forwarding port ${hostPort} (allowed ports: ${ports || 'none'})`,
      hint: 'Choose an allowed port, or change node.forward_ports on the affected host.',
    });
  const probe =
    protocol === 'tcp'
      ? createServer((socket) => socket.destroy()).listen(hostPort, address)
      : createSocket('udp4').bind(hostPort, address);
  try {
    await once(probe, 'listening');
  } catch (cause) {
    const reason =
      (cause as NodeJS.ErrnoException).code === 'EADDRINUSE'
        ? 'the port is in use by another process'
        : `cannot listen on ${address}`;
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `cannot forward port ${hostPort}/${protocol} on this host: ${reason}`,
      hint: 'Choose another port.',
      cause,
    });
  } finally {
    await new Promise((closed) => probe.close(() => closed(null)));
  }
};

/** Returns the first of the TCP ports that this node can forward now, or null. */
export const findFreePort = async (ports: readonly number[], forwarding: Forwarding): Promise<number | null> => {
  for (const port of ports) {
    const check = requireFreePort({ protocol: 'tcp', hostPort: port, guestPort: port }, forwarding);
    if ((await check.catch(() => 'unavailable')) === undefined) return port;
  }
  return null;
};

/** Returns the facts about port forwarding that a node reports. A list of ports that is too long is left out. */
export const getForwardingFacts = async (forwarding: NodeNetworking) => ({
  forwardHost: await findForwardHost(forwarding),
  ...(forwarding.forward_ports.length > MAX_FORWARD_PORTS_LENGTH ? {} : { forwardPorts: forwarding.forward_ports }),
});

/**
 * Returns the address at which users most likely reach forwarded ports: `node.forward_address` if it is set, otherwise
 * the source address of the default route, and otherwise the first address of the host.
 */
const findForwardHost = async ({ forward_address: configured, network }: NodeNetworking): Promise<string> => {
  if (configured !== '0.0.0.0') return configured;
  // QEMU's restricted user networking announces no default route (observed with libslirp 4.7.0). A guest can therefore
  // answer only loopback clients, whose connections come from the gateway's address.
  if ((await locateNetworkService({ network })).socketPath === null) return '127.0.0.1';
  // Connecting a UDP socket sends no packet, but makes the kernel choose the source address.
  const socket = createSocket('udp4');
  try {
    socket.connect(9, UNROUTED_ADDRESS);
    await once(socket, 'connect');
    return socket.address().address;
  } catch {
    const addresses = Object.values(networkInterfaces()).flatMap((entries = []) => entries);
    return addresses.find(({ family, internal }) => family === 'IPv4' && !internal)?.address ?? '127.0.0.1';
  } finally {
    socket.close();
  }
};
