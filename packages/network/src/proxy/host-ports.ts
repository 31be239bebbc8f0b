/** Lists and checks the host ports that port forwards and load balancers use. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { LocalPort, Overlay } from '@quorate/core/networks/network-state';
import type { Forward } from '@quorate/core/vms/forward';

/** A port forward with the network and the address of its guest. */
export type LocalForward = Forward & Pick<Overlay, 'vni' | 'cidr'> & { readonly address: string };

/** Returns true if the kernel's NAT carries a forward. HAProxy carries all others. */
export const usesNat = ({ protocol, clientAddress }: Forward): boolean =>
  protocol === 'udp' || clientAddress === 'preserve';

/** Returns the forwards of one network's ports that HAProxy or NAT carries, sorted by host port. */
export const listForwards = (
  ports: readonly LocalPort[],
  { vni, cidr }: Overlay,
  carrier: 'haproxy' | 'nat',
): LocalForward[] =>
  ports
    .flatMap(({ address, forwards }) =>
      address === null ? [] : forwards.map((forward) => ({ ...forward, vni, cidr, address })),
    )
    .filter((forward) => usesNat(forward) === (carrier === 'nat'))
    .sort((a, b) => a.hostPort - b.hostPort);

/** Returns the message for an error of `listen` or `bind`. */
export const describeListenError = (endpoint: string, error: unknown): string => {
  const { code } = error as NodeJS.ErrnoException;
  return `cannot listen on ${endpoint}: ${code === 'EADDRINUSE' ? 'the port is in use by another process' : code}`;
};

/** Returns why HAProxy could not listen on a TCP port, or null. The address does not have to be assigned yet. */
export const probeTcpPort = async (address: string, port: number): Promise<string | null> => {
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen(port, address), 'listening');
    return null;
  } catch (error) {
    const isUnassigned = (error as NodeJS.ErrnoException).code === 'EADDRNOTAVAIL';
    return isUnassigned ? null : describeListenError(`${address}:${port}`, error);
  } finally {
    await new Promise((resolve) => server.close(resolve));
  }
};
