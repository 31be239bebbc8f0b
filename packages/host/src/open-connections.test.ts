import { createConnection, createServer } from 'node:net';
import { describe, expect, it } from 'vitest';
import {
  listConnectionsTo,
  listProcessConnections,
  parseConnections,
  parseWaitingConnections,
} from './open-connections';

const TCP = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0B00007F:094C 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1
   1: 0B00007F:094C 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 2 1
   2: 0B00007F:094B 0100007F:C351 01 00000000:00000000 00:00000000 00000000     0        0 3 1
   3: 0B00007F:094C 0100007F:C352 06 00000000:00000000 00:00000000 00000000     0        0 4 1`;
const TCP6 = `   0: 00000000000000000000000001000000:094C 0000000000000000FFFF00000A00000A:C350 01 0:0 0:0 0 0 0 1
   1: 00000000000000000000000001000000:094C B80D0120000000000000000001000000:C351 01 0:0 0:0 0 0 0 1`;

it('finds the connections and attempts that are in backoff', () => {
  const table = `${TCP}
   4: 0A00000A:C350 0B00000A:0CE4 01 00000040:00000000 01:00000F3C 0000000A     0        0 5 2
   5: 0A00000A:C351 0B00000A:1A90 02 00000001:00000000 01:00000064 00000002     0        0 6 2
   6: 0A00000A:C352 0B00000A:1A90 01 00000040:00000000 04:00000F3C 00000000     0        9 7 2
   7: 0A00000A:C353 0B00000A:1A90 01 00000040:00000000 01:00000014 00000001     0        0 8 2
   8: 0A00000A:C354 0B00000A:1A90 04 00000040:00000000 01:00000F3C 00000007     0        0 0 2`;
  const waiting = parseWaitingConnections(table);
  expect(waiting.map(({ local }) => local.port)).toEqual([50_000, 50_001, 50_002]);
  expect(waiting[0]?.remote).toEqual({ address: '10.0.0.11', port: 3300 });
});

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
