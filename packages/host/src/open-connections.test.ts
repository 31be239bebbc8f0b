import { createConnection, createServer } from 'node:net';
import { describe, expect, it } from 'vitest';
import { listConnectionsTo, listProcessConnections, parseConnections } from './open-connections';

const TCP = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0B00007F:094C 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1
   1: 0B00007F:094C 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 2 1
   2: 0B00007F:094B 0100007F:C351 01 00000000:00000000 00:00000000 00000000     0        0 3 1
   3: 0B00007F:094C 0100007F:C352 06 00000000:00000000 00:00000000 00000000     0        0 4 1`;
const TCP6 = `   0: 00000000000000000000000001000000:094C 0000000000000000FFFF00000A00000A:C350 01 0:0 0:0 0 0 0 1
   1: 00000000000000000000000001000000:094C B80D0120000000000000000001000000:C351 01 0:0 0:0 0 0 0 1`;

describe('connections to a port', () => {
  it('include only established IPv4 and IPv6 connections, with their remote addresses', () => {
    expect(parseConnections(TCP, { host: '0.0.0.0', port: 2380 })).toEqual([{ address: '127.0.0.1', port: 50_000 }]);
    expect(parseConnections(TCP, { host: '127.0.0.12', port: 2380 })).toEqual([]);
    expect(parseConnections(TCP6, { host: '::1', port: 2380 })).toEqual([
      { address: '10.0.0.10', port: 50_000 },
      { address: '2001:db8::1', port: 50_001 },
    ]);
  });

  it.runIf(process.platform === 'linux')('are read from the kernel', async () => {
    const server = createServer().listen(0, '127.0.23.9');
    await new Promise((resolve) => server.once('listening', resolve));
    const bound = server.address();
    const port = typeof bound === 'object' && bound !== null ? bound.port : 0;
    const socket = createConnection({ host: '127.0.23.9', port, localAddress: '127.0.23.10' });
    await new Promise((resolve) => socket.once('connect', resolve));
    expect(await listConnectionsTo({ host: '127.0.23.9', port })).toEqual([
      { address: '127.0.23.10', port: socket.localPort },
    ]);
    expect(await listProcessConnections(process.pid)).toContainEqual(
      expect.objectContaining({
        local: { address: '127.0.23.10', port: socket.localPort },
        remote: { address: '127.0.23.9', port },
      }),
    );
    socket.destroy();
    server.close();
  });
});
