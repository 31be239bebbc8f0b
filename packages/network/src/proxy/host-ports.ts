/** Lists and checks the host ports that port forwards and load balancers use. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { LocalPort } from '@quorate/core/compute/network-state';
import type { Forward } from '@quorate/core/compute/vm';

/** A port forward with the network and the address of its guest. */
export type LocalForward = Forward & { readonly vni: number; readonly address: string };

/** Returns the forwards of one network's ports for one protocol, sorted by host port. */
export const listForwards = (ports: readonly LocalPort[], vni: number, protocol: Forward['protocol']): LocalForward[] =>
  ports
    .flatMap(({ address, forwards }) =>
      address === null ? [] : forwards.map((forward) => ({ ...forward, vni, address })),
    )
    .filter((forward) => forward.protocol === protocol)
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
