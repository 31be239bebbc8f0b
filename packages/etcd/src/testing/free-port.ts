import { once } from 'node:events';
import { createServer } from 'node:net';

/** Returns `count` free TCP ports on the address. All ports are bound at the same time, so they are distinct. */
export const freePorts = async (address: string, count: number): Promise<number[]> => {
  const servers = Array.from({ length: count }, () => createServer());
  const ports: number[] = [];
  for (const server of servers) {
    server.listen(0, address);
    await once(server, 'listening');
    const bound = server.address();
    if (bound === null || typeof bound === 'string') throw new Error('the server is not bound to a TCP port');
    ports.push(bound.port);
  }
  for (const server of servers) {
    server.close();
    await once(server, 'close');
  }
  return ports;
};
