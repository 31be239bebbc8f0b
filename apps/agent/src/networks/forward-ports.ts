/** Helps replicas to choose a forwarded port on this node, and to tell users where to connect. */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { networkInterfaces } from 'node:os';
import { MAX_FORWARD_PORTS_LENGTH } from '@quorate/core/compute/node';
import { type Forwarding, requireFreePort } from './nat';

/** An address that is reserved for documentation (RFC 5737), so that only the default route leads to it. */
const UNROUTED_ADDRESS = '192.0.2.1';

/** Returns the first of the TCP ports that this node can forward now, or null. */
export const findFreePort = async (ports: readonly number[], forwarding: Forwarding): Promise<number | null> => {
  for (const port of ports) {
    const check = requireFreePort({ protocol: 'tcp', hostPort: port, guestPort: port }, forwarding);
    if ((await check.catch(() => 'unavailable')) === undefined) return port;
  }
  return null;
};

/** Returns the facts about port forwarding that a node reports. A list of ports that is too long is left out. */
export const getForwardingFacts = async (forwarding: Forwarding) => ({
  forwardHost: await findForwardHost(forwarding),
  ...(forwarding.forward_ports.length > MAX_FORWARD_PORTS_LENGTH ? {} : { forwardPorts: forwarding.forward_ports }),
});

/**
 * Returns the address at which users most likely reach forwarded ports: `node.forward_address` if it is set, otherwise
 * the source address of the default route, and otherwise the first address of the host.
 */
const findForwardHost = async ({ forward_address: configured }: Forwarding): Promise<string> => {
  if (configured !== '0.0.0.0') return configured;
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
