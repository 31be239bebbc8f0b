// Tests which source addresses guests see, and when their connections close, with real HAProxy on two simulated hosts.

import type { ResolvedBalancer } from '@quorate/core/networks/network-state';
import { getProxyAddresses, PROXY_CIDR } from '@quorate/core/networks/overlay-addresses';
import { cidrContains } from '@quorate/core/text/ip-ranges';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { detectConnectionLimit } from '../firewall/connection-limit';
import { findSkipReason, type TestNamespace, waitForPing } from '../testing/namespaces';
import { startTestNetwork, type TestGuest, type TestNetwork } from '../testing/test-network';

const NODE = '192.0.2.1';
const CLIENTS = ['192.0.2.101', '192.0.2.102'] as const;
/** A client outside the network that has an address of the network's subnet. */
const OVERLAPPING_CLIENT = '10.92.0.77';
const POLL = { timeout: 20_000, interval: 200 };
const skipReason = findSkipReason();
let network: TestNetwork;
let local: TestGuest;
let remote: TestGuest;
let balancer: ResolvedBalancer;

const node = (script: string): string => `exec '${process.execPath}' -e "${script}"`;
/**
 * TCP and UDP port 7000 reply with the source address, and TCP then echoes. Port 7001 replies with the addresses in a
 * PROXY v2 header, and port 7002 never reads. Port 8008 serves HTTPS, and fails while a file exists.
 */
const startServers = (guest: TestGuest, dir: string) =>
  guest.start(
    node(`const udp = dgram.createSocket('udp4', (_, { port, address }) => udp.send(address, port, address)).bind(7000);
      const serve = (handle) => net.createServer((socket) => handle(socket.on('error', () => {})));
      serve((socket) => socket.once('data', (header) =>
        socket.end([header.subarray(16, 20).join('.'), header.subarray(20, 24).join('.')].join(' ')))).listen(7001);
      serve((socket) => socket.write('stalled' + os.EOL)).listen(7002);
      const pem = fs.readFileSync('${dir}/server.pem');
      https.createServer({ key: pem, cert: pem }, ({ socket }, response) => {
        fs.writeFileSync('${dir}/checked-from', socket.remoteAddress);
        response.writeHead(fs.existsSync('${dir}/failing') ? 503 : 200).end();
      }).listen(8008, '0.0.0.0');
      serve((socket) => { socket.write(socket.remoteAddress + os.EOL); socket.pipe(socket); })
        .listen({ host: '0.0.0.0', port: 7000, backlog: 4096 }, () => console.log('ready'))`),
    'ready',
  );
/** Returns the first reply to a client on the LAN, or an empty string. */
const request = (client: string, port: number, protocol: 'tcp' | 'udp' = 'tcp') =>
  network.lan.sh(
    node(`const print = (reply) => { console.log(String(reply)); process.exit(); };
      setTimeout(process.exit, 3000);
      if ('${protocol}' === 'tcp')
        net.connect({ host: '${NODE}', port: ${port}, localAddress: '${client}' }).on('data', print).on('error', () => {});
      else dgram.createSocket('udp4', print).bind(0, '${client}').send('x', ${port}, '${NODE}')`),
  );
const openConnection = async (from: TestNamespace, port: number) => {
  const client = await from.start(
    node(`const socket = net.connect(${port}, '${NODE}').on('error', () => {}).on('close', () => console.log('closed'));
      socket.once('data', () => { console.log('ready'); socket.pipe(process.stdout); process.stdin.pipe(socket); })`),
    'ready',
  );
  let output = '';
  client.stdout.on('data', (chunk) => {
    output += chunk;
  });
  const send = (data: string | Buffer) => client.stdin.on('error', () => undefined).write(data);
  const expectAlive = async () => {
    output = output.replace('alive', '');
    send('alive');
    await expect.poll(() => output, POLL).toBe('alive');
  };
  return { send, expectAlive, isClosed: () => output.includes('closed') };
};
const readHealth = async () =>
  (await network.host(1).call('balancers', null))[0]?.backends.map(({ health, detail }) => detail || health);
const setFailing = (isFailing: boolean) =>
  network.lan.sh(`${isFailing ? 'touch' : 'rm -f'} ${network.host(1).dir}/failing`);
const HTTPS_CHECK = { intervalSeconds: 1, httpPath: '/primary', port: 8_008, tls: true };

beforeAll(async () => {
  if (skipReason !== null) return;
  network = await startTestNetwork({ hostCount: 2 });
  local = await network.addGuest('local', 1);
  remote = await network.addGuest('remote', 2);
  const { dir } = network.host(1);
  await network.lan.sh(`for address in ${CLIENTS.join(' ')} ${OVERLAPPING_CLIENT}; do ip address add $address dev lan; done
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout ${dir}/key.pem 2>/dev/null >${dir}/server.pem
    cat ${dir}/key.pem >>${dir}/server.pem`);
  await Promise.all([network.apply(), startServers(local, dir), startServers(remote, dir)]);
  await waitForPing(local, remote.address);
});
beforeEach(async ({ skip, task }) => {
  skip(skipReason !== null, skipReason ?? '');
  balancer = {
    id: task.id,
    name: 'shop',
    address: '10.92.0.100',
    port: 80,
    ownerIndex: 1,
    backends: [{ vm: remote.name, address: remote.address, port: 7_000 }],
    healthCheck: { intervalSeconds: 1 },
    published: { port: 30_080, allowedSources: [] },
  };
  network.overlay.balancers = [balancer];
  network.overlay.groups = [];
  local.port.forwards = [
    { protocol: 'tcp', hostPort: 30_022, guestPort: 7_000 },
    { protocol: 'udp', hostPort: 30_022, guestPort: 7_000 },
  ];
  await setFailing(false);
  await network.apply();
});
afterAll(() => network?.stop());

it.each([
  ['a load balancer with a backend on another node', 30_080, 'tcp'],
  ['a TCP forward', 30_022, 'tcp'],
  ['a UDP forward', 30_022, 'udp'],
] as const)('gives each client of %s its own stable address', async (_, port, protocol) => {
  const sources = await Promise.all([...CLIENTS, CLIENTS[0]].map((client) => request(client, port, protocol)));
  expect(sources.filter((source) => source === '' || !cidrContains(PROXY_CIDR, source))).toEqual([]);
  expect(sources[2]).toBe(sources[0]);
  const { tunnels, healthChecks } = getProxyAddresses(1, 1);
  expect(new Set([...sources, tunnels, healthChecks]).size).toBe(4);
});

describe('clients', { tags: ['extended'], timeout: 90_000 }, () => {
  it('inside the network also get their own addresses', async () => {
    const sources = await Promise.all([local, remote].map((guest) => guest.sh("bash -c 'head -1 </dev/tcp/shop/80'")));
    expect(new Set(sources).size).toBe(2);
  });

  it('are named in a PROXY header', async () => {
    balancer.proxyProtocol = true;
    balancer.backends = [{ vm: remote.name, address: remote.address, port: 7_001 }];
    local.port.forwards = [{ protocol: 'tcp', hostPort: 30_022, guestPort: 7_001, clientAddress: 'proxy-protocol' }];
    await network.apply();
    for (const port of [30_080, 30_022]) expect(await request(CLIENTS[1], port)).toBe(`${CLIENTS[1]} ${NODE}`);
    await expect.poll(readHealth, POLL).toEqual(['up']);
  });

  it.each(['tcp', 'udp'] as const)('keep their address over %s, and security groups see it', async (protocol) => {
    local.port.forwards = [{ protocol, hostPort: 30_023, guestPort: 7_000, clientAddress: 'preserve' }];
    await network.apply();
    expect(await request(CLIENTS[1], 30_023, protocol)).toBe(CLIENTS[1]);
    // This client must not pass for a VM of the network.
    expect(await request(OVERLAPPING_CLIENT, 30_023, protocol)).toMatch(/^198\.18\./);
    for (const member of network.overlay.members) member.selectors = ['a'];
    const inbound = [{ protocol, ports: [], peers: [`${CLIENTS[0]}/32`] }];
    network.overlay.groups = [{ id: 'office', selector: 'a', inbound, outbound: null }];
    await network.apply();
    expect(await Promise.all(CLIENTS.map((client) => request(client, 30_023, protocol)))).toEqual([CLIENTS[0], '']);
    network.overlay.groups = [];
    local.port.forwards = [];
    await network.apply();
    expect(await request(CLIENTS[0], 30_023, protocol)).toBe('');
  });

  it('on other nodes do not pass for clients in the LAN', async () => {
    const { state } = network.host(1);
    onTestFinished(() => void state.protectedEndpoints.splice(0));
    local.port.forwards = [{ protocol: 'tcp', hostPort: 30_025, guestPort: 7_000, clientAddress: 'preserve' }];
    await network.apply();
    expect(await remote.sh(`bash -c 'head -1 </dev/tcp/${NODE}/30025'`)).toMatch(/^198\.18\./);
    // A node can have more addresses than its tunnel endpoint.
    const hosts = ['0.0.0.0/0', '192.0.2.100/31', CLIENTS[0]];
    state.protectedEndpoints.push({ service: 'cluster', hosts, ports: [2_379] });
    await network.apply();
    expect(await request(CLIENTS[0], 30_025)).toMatch(/^198\.18\./);
    expect(await request(CLIENTS[1], 30_025)).toBe(CLIENTS[1]);
  });

  it("of a NAT forward cannot fill the host's connection table", async ({ skip }) => {
    const host = network.host(1);
    const limit = await detectConnectionLimit((command, input = '') =>
      host.sh(`echo '${input}' | ${command.join(' ')}`),
    );
    skip(limit === null, 'the kernel cannot count connections');
    const perClient = Math.ceil((limit ?? 0) / 16);
    onTestFinished(async () => void (await host.sh(`conntrack --delete --orig-src ${CLIENTS[0]}`)));
    local.port.forwards = [{ protocol: 'udp', hostPort: 30_026, guestPort: 7_000 }];
    await network.apply();
    await network.lan.sh(
      node(`(async () => {
        for (let port = 2000; port < ${2_500 + perClient}; port += 1) {
          const socket = dgram.createSocket('udp4').bind(port, '${CLIENTS[0]}');
          await new Promise((resolve) => socket.send('x', 30026, '${NODE}', () => socket.close(resolve)));
        }
      })()`),
    );
    const count = Number(await host.sh(`conntrack --dump --proto udp --dport 30026 | wc -l`));
    expect(count).toBeGreaterThan(perClient / 2);
    expect(count).toBeLessThan(perClient + 100);
    expect(await request(CLIENTS[1], 30_026, 'udp')).not.toBe('');
  });

  it('cannot take all connections of a port', async () => {
    const script = `const open = () => new Promise((resolve) =>
        net.connect({ host: '${NODE}', port: 30022, localAddress: '${CLIENTS[0]}' })
          .on('error', () => {}).on('data', () => resolve(true)).on('close', () => resolve(false)));
      (async () => {
        let count = 0;
        while (count < 4500 && (await open())) count += 1;
        fs.writeFileSync('${network.host(1).dir}/count', String(count));
        console.log('ready');
        process.stdin.on('data', () => process.exit());
      })()`;
    const greedy = await network.lan.start(`ulimit -n 8192; ${node(script)}`, 'ready');
    onTestFinished(() => void greedy.stdin.end('exit'));
    expect(await network.lan.sh(`cat ${network.host(1).dir}/count`)).toBe('4000');
    expect(await request(CLIENTS[0], 30_080)).toBe('');
    expect(await request(CLIENTS[1], 30_022)).not.toBe('');
  });
});

describe('backends', { tags: ['extended'], timeout: 180_000 }, () => {
  it('are checked on another port with TLS, from an address that no client has', async () => {
    balancer.healthCheck = { ...HTTPS_CHECK, port: 7_000 };
    await network.apply();
    await expect.poll(readHealth, POLL).toEqual(['TLS handshake failed']);
    balancer.healthCheck = HTTPS_CHECK;
    await network.apply();
    await expect.poll(readHealth, POLL).toEqual(['up']);
    // The reload restores the server's state from a file, which must not turn on TLS for the clients.
    local.port.forwards = [];
    await network.apply();
    expect(await request(CLIENTS[0], 30_080)).toMatch(/^198\.18\./);
    const checkers = [1, 2].map((index) => getProxyAddresses(1, index).healthChecks);
    await expect.poll(() => network.lan.sh(`cat ${network.host(1).dir}/checked-from`), POLL).toBeOneOf(checkers);
  });

  it('keep their connections while they drain', async () => {
    balancer.healthCheck = HTTPS_CHECK;
    await network.apply();
    const connection = await openConnection(network.lan, 30_080);
    await setFailing(true);
    await expect.poll(readHealth, POLL).toEqual(['HTTP status 503']);
    await connection.expectAlive();
  });

  it.each([false, true])('lose their connections after a failed check on request (reload: %s)', async (reloads) => {
    balancer.healthCheck = { ...HTTPS_CHECK, closeConnections: true };
    const published = { port: 30_081, allowedSources: [] };
    const healthCheck = { intervalSeconds: 1, closeConnections: true };
    network.overlay.balancers.push({
      ...balancer,
      id: 'other',
      name: 'web',
      address: '10.92.0.101',
      published,
      healthCheck,
    });
    await network.apply();
    const connection = await openConnection(network.lan, 30_080);
    const other = await openConnection(network.lan, 30_081);
    if (reloads) local.port.forwards = [];
    await network.apply();
    await connection.expectAlive();
    await setFailing(true);
    await expect.poll(connection.isClosed, { ...POLL, timeout: 40_000 }).toBe(true);
    await other.expectAlive();
  });

  it('lose their connections when they are dead, but not when they pause or read slowly', async () => {
    const dropAll = 'nft "table ip dead { chain input { type filter hook input priority 0; tcp dport 7000 drop; }; }"';
    const revive = () => Promise.all([local, remote].map((guest) => guest.sh('nft flush ruleset')));
    onTestFinished(async () => void (await revive()));
    local.port.forwards.push({ protocol: 'tcp', hostPort: 30_024, guestPort: 7_002 });
    await network.apply();
    const openBoth = () => Promise.all([30_080, 30_022].map((port) => openConnection(network.lan, port)));
    const [busy, idle] = await Promise.all([openBoth(), openBoth()]);
    const stalled = await openConnection(network.lan, 30_024);
    stalled.send(Buffer.alloc(32 * 2 ** 20));
    // The connections now belong to an old process, which runs no health checks.
    balancer.healthCheck = { intervalSeconds: 2 };
    await network.apply();

    await remote.sh(dropAll);
    await expect.poll(readHealth, POLL).toEqual(['Connection timed out']);
    await revive();
    for (const connection of [...busy, ...idle]) await connection.expectAlive();

    await Promise.all([local, remote].map((guest) => guest.sh(dropAll)));
    for (const connection of busy) connection.send('request');
    const listClosed = () => [...busy, ...idle].map(({ isClosed }) => isClosed());
    await expect.poll(listClosed, { ...POLL, timeout: 100_000 }).toEqual([true, true, true, true]);
    expect(stalled.isClosed()).toBe(false);
  });
});
