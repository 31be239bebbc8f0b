/** Lists and checks the host ports that port forwards and load balancers use. */
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { Forward } from '@quorate/core/compute/vm';
import type { DesiredState } from '../protocol';

/** A port forward with the network and the address of its guest. */
export type LocalForward = Forward & { readonly vni: number; readonly address: string };

/** Returns the forwards of this node's VMs for one protocol, sorted by host port. */
export const listForwards = ({ cluster, ports }: DesiredState, protocol: Forward['protocol']): LocalForward[] =>
  ports
    .flatMap(({ vni, address, forwards }) =>
      vni === null || address === null ? [] : forwards.map((forward) => ({ ...forward, vni, address })),
    )
    .filter((forward) => forward.protocol === protocol && cluster?.overlays.some(({ vni }) => vni === forward.vni))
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
