// Tests load balancers and port forwards with real HAProxy processes on two simulated hosts.

import { type ResolvedBalancer, toShortVmId } from '@quorate/core/networks/network-state';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { getProxyMac } from '../layout';
import { findSkipReason, type TestNamespace, waitForPing } from '../testing/namespaces';
import { ROUTER_ADDRESS, startTestNetwork, type TestGuest, type TestNetwork } from '../testing/test-network';

const ADDRESS = '10.92.0.100';
const VIRTUAL_IP = '192.0.2.100';
const POLL = { timeout: 15_000, interval: 200 };
const skipReason = findSkipReason();
let network: TestNetwork;
let a: TestGuest;
let b: TestGuest;
let balancer: ResolvedBalancer;

const node = (script: string): string => `exec '${process.execPath}' -e "${script}"`;
/** TCP port 7000 sends the guest's name and then echoes. UDP port 7000 replies with the name. Only `a` has a page. */
const startServers = (guest: TestGuest) =>
  guest.start(
    node(`const name = '${guest.name}';
      const udp = dgram.createSocket('udp4', (_, { port, address }) => udp.send(name, port, address)).bind(7000);
      http.createServer((_, response) => response.writeHead(name === 'a' ? 200 : 503).end()).listen(80);
      net.createServer((socket) => { socket.on('error', () => {}).write(name + os.EOL); socket.pipe(socket); })
        .listen({ port: 7000, backlog: 2000 }, () => console.log('ready'))`),
    'ready',
  );
/** Returns the name of the guest that responds, or an empty string. */
const request = (from: TestNamespace, address: string, port: number) =>
  from.sh(`timeout 2 bash -c 'head -1 </dev/tcp/${address}/${port}' || true`);
const openConnection = async (from: TestNamespace, address: string, port: number) => {
  const client = await from.start(
    `exec bash -ec 'exec 3<>/dev/tcp/${address}/${port}; read <&3; echo ready; cat <&3 & cat >&3'`,
    'ready',
  );
  let output = '';
  client.stdout.on('data', (chunk) => {
    output += chunk;
  });
  return async () => {
    client.stdin.write('alive\n');
    await expect.poll(() => output, POLL).toBe('alive\n');
  };
};
const report = async (index: number) => (await network.host(index).call('balancers', null))[0];
const readHealth = async () =>
  (await report(balancer.ownerIndex ?? 0))?.backends.map(({ health, detail }) => detail || health);
const backendsOn = (port: number) => [a, b].map(({ name, address }) => ({ vm: name, address, port }));
/** Omits the processes that have exited, whose records the service removes only later. */
const listHaproxyPids = () =>
  network.host(1).sh(`cat ${network.host(1).dir}/run/processes/haproxy-*.json | grep -o '"pid":[0-9]*' | cut -d: -f2 |
      while read -r pid; do [ ! -e /proc/$pid/exe ] || echo $pid; done | xargs`);

beforeAll(async () => {
  if (skipReason !== null) return;
  network = await startTestNetwork({ hostCount: 2 });
  a = await network.addGuest('a', 1);
  b = await network.addGuest('b', 2);
  await Promise.all([network.apply(), startServers(a), startServers(b)]);
  await waitForPing(a, b.address);
});
beforeEach(async ({ skip, task }) => {
  skip(skipReason !== null, skipReason ?? '');
  balancer = {
    id: task.id,
    name: 'shop',
    address: ADDRESS,
    port: 80,
    ownerIndex: 1,
    backends: backendsOn(7_000),
    healthCheck: { intervalSeconds: 1 },
    published: { port: 30_080, allowedSources: [] },
  };
  network.overlay.balancers = [balancer];
  for (const guest of [a, b]) guest.port.forwards = [];
  network.host(1).state.forwardAddress = '0.0.0.0';
  await network.apply();
});
afterAll(() => network?.stop());

it('balances connections by name and on every host, and admits only allowed sources', async () => {
  expect([await request(a, 'shop', 80), await request(b, 'shop', 80)]).toEqual(['a', 'b']);
  balancer.published = { port: 30_080, allowedSources: [`${ROUTER_ADDRESS}/32`] };
  await network.apply();
  for (const address of ['192.0.2.1', '192.0.2.2']) {
    expect(await request(network.lan, address, 30_080)).toMatch(/^[ab]$/);
    expect(await request(network.host(2), address, 30_080)).toBe('');
  }
});

describe('load balancers', { tags: ['extended'], timeout: 90_000 }, () => {
  it("do not admit a guest because its host's address is an allowed source", async () => {
    expect(await request(a, '192.0.2.2', 30_080)).not.toBe('');
    balancer.published = { port: 30_080, allowedSources: ['192.0.2.0/24'] };
    await network.apply();
    expect(await request(network.host(1), '192.0.2.2', 30_080)).not.toBe('');
    for (const address of ['192.0.2.1', '192.0.2.2']) expect(await request(a, address, 30_080)).toBe('');
  });

  it('close a published port whose new allowed sources cannot be loaded', async () => {
    const host = network.host(1);
    await host.sh(`mkdir ${host.dir}/bin; ln -s /bin/false ${host.dir}/bin/haproxy`);
    balancer.published = { port: 30_080, allowedSources: ['203.0.113.0/24'] };
    expect((await host.apply()).failures).toContainEqual(expect.objectContaining({ affectsRules: true }));
    await expect.poll(() => request(network.lan, '192.0.2.1', 30_080), POLL).toBe('');
    await host.sh(`rm -r ${host.dir}/bin`);
  });

  it('report failed HTTP checks, and keep the result across a reload', async () => {
    balancer.backends = [...backendsOn(80), { vm: 'c', address: a.address, port: 81 }];
    balancer.healthCheck = { intervalSeconds: 1, httpPath: '/health?a=%20' };
    await network.apply();
    await expect.poll(readHealth, POLL).toEqual(['up', 'HTTP status 503', 'Connection failed']);
    network.overlay.balancers.unshift({
      ...balancer,
      id: 'other',
      name: 'other',
      address: '10.92.0.101',
      published: null,
    });
    await network.host(1).apply();
    const [, after] = await network.host(1).call('balancers', null);
    expect(after?.backends.map(({ health }) => health)).toEqual(['up', 'down', 'down']);
  });

  it('lose no new or established connection in reloads', async () => {
    const expectAlive = await openConnection(b, 'shop', 80);
    const file = `${network.host(1).dir}/stop`;
    const loop = network.lan.sh(
      `bash -c 'until [ -e ${file} ]; do read -t 9 name </dev/tcp/192.0.2.1/30080 && echo ok || echo lost; done | sort -u'`,
    );
    for (let intervalSeconds = 2; intervalSeconds < 12; intervalSeconds += 1) {
      balancer.healthCheck = { intervalSeconds };
      await network.apply();
    }
    await network.lan.sh(`touch ${file}`);
    expect(await loop).toBe('ok');
    await expectAlive();
  });

  const applyAsFormerOwner = () =>
    network.host(2).apply({ overlays: [{ ...network.overlay, balancers: [{ ...balancer, ownerIndex: 2 }] }] });

  it('are not announced by a former owner that restores its stored state', async () => {
    const host = network.host(2);
    await applyAsFormerOwner();
    await host.killService();
    await host.shIn('proxy-1', `ip address delete ${ADDRESS}/32 dev eth0; ip neighbour flush to ${ADDRESS} nud all`);
    await b.sh(`ip neighbour replace ${ADDRESS} lladdr ${getProxyMac(1)} nud stale dev eth0`);
    await host.startService();
    await host.call('apply', { network: 'default' });
    expect(await host.shIn('proxy-1', 'ip address')).toContain(ADDRESS);
    await b.sh(`ping -c 1 ${a.address}`);
    expect(await b.sh(`ip neighbour show ${ADDRESS}`)).toContain(getProxyMac(1));
  });

  it('are not resolved to a former owner that still responds to ARP', async () => {
    await applyAsFormerOwner();
    const resolve = () =>
      a.sh(`ip neighbour flush to ${ADDRESS}; ping -c 1 -W 1 ${ADDRESS} || true; ip neighbour show ${ADDRESS}`);
    // The owner is silenced, because its response would otherwise arrive first.
    const setArpIgnore = (mode: number) =>
      network.host(1).shIn('proxy-1', `sh -c "echo ${mode} >/proc/sys/net/ipv4/conf/all/arp_ignore"`);
    await setArpIgnore(8);
    expect(await resolve().finally(() => setArpIgnore(0))).not.toContain('lladdr');
    await expect.poll(resolve, POLL).toContain(getProxyMac(1));
  });

  it('announce their address from the new owner', async () => {
    await request(a, ADDRESS, 80);
    balancer.ownerIndex = 2;
    await network.apply();
    await expect.poll(() => a.sh(`ip neighbour show ${ADDRESS}`), POLL).toContain(getProxyMac(2));
    expect(await request(a, ADDRESS, 80)).not.toBe('');
    expect(await network.host(1).shIn('proxy-1', 'ip address')).not.toContain(ADDRESS);
  });

  it('listen on a virtual IP that the host gets later', async () => {
    network.host(1).state.forwardAddress = '192.0.2.1';
    balancer.published = { port: 30_080, allowedSources: [], virtualIps: [VIRTUAL_IP] };
    await network.apply();
    await network.host(1).sh(`ip address add ${VIRTUAL_IP}/24 dev eth0`);
    expect(await request(network.lan, VIRTUAL_IP, 30_080)).not.toBe('');
    expect(await request(network.host(1), '127.0.0.1', 30_080)).toBe('');
  });

  it('report a port that is in use, serve their address, and open the port when it is free', async () => {
    const script =
      "net.createServer().listen(30081, () => console.log('ready')); process.stdin.on('data', () => process.exit())";
    const other = await network.host(1).start(node(script), 'ready');
    balancer.published = { port: 30_081, allowedSources: [] };
    await expect(network.apply()).rejects.toThrow('in use by another process');
    expect((await report(1))?.error).toContain('0.0.0.0:30081');
    expect(await request(a, 'shop', 80)).not.toBe('');
    other.stdin.end('exit');
    await expect.poll(async () => (await network.host(1).apply()).failures, POLL).toEqual([]);
    expect(await request(network.lan, '192.0.2.1', 30_081)).not.toBe('');
  });

  it('run HAProxy without privileges, restart it after a crash, and adopt it after a restart', async () => {
    const host = network.host(1);
    await host.sh(`kill -KILL ${await listHaproxyPids()} || true`);
    await expect.poll(() => request(a, 'shop', 80), POLL).not.toBe('');
    await network.apply();
    const pid = await listHaproxyPids();
    expect(await host.sh(`ls /proc/${pid}/root/`)).toBe('');
    if (process.getuid?.() === 0)
      expect(await host.sh(`cat /proc/${pid}/status`)).toMatch(/Uid:\t65534.*CapPrm:\t0{16}/s);
    await host.killService();
    expect(await request(network.lan, '192.0.2.1', 30_080)).not.toBe('');
    await host.startService();
    await network.apply();
    expect(await listHaproxyPids()).toBe(pid);
  });
});

describe('port forwards', { tags: ['extended'], timeout: 90_000 }, () => {
  it('accept 1,000 concurrent connections', async () => {
    a.port.forwards = [{ protocol: 'tcp', hostPort: 30_022, guestPort: 7_000 }];
    await network.apply();
    const script = `Promise.all(Array.from({ length: 1000 }, () => events.once(net.connect(30022, '192.0.2.1'), 'data')))
      .then((replies) => { console.log(replies.length); process.exit(); })`;
    expect(await network.lan.sh(node(script))).toBe('1000');
  });

  it('keep a connection when the guest migrates, and move to its new host', async () => {
    network.overlay.balancers = [];
    a.port.forwards = [{ protocol: 'tcp', hostPort: 30_022, guestPort: 7_000 }];
    await network.apply();
    const expectAlive = await openConnection(network.lan, '192.0.2.1', 30_022);
    await a.migrate(2);
    await network.apply();
    await expectAlive();
    expect([await request(network.lan, '192.0.2.1', 30_022), await request(network.lan, '192.0.2.2', 30_022)]).toEqual([
      '',
      'a',
    ]);
    await a.migrate(1);
  });

  it('of an unlisted NIC do not reach the VM that has its address now', async () => {
    const { members } = network.overlay;
    onTestFinished(() => {
      network.overlay.members = members.slice(0, 2);
      network.host(1).state.ports = [a.port];
    });
    const lost = await network.addGuest('lost', 1);
    lost.port.forwards = [{ protocol: 'tcp', hostPort: 30_023, guestPort: 7_000 }];
    await network.apply();
    expect(await lost.sh('getent ahostsv4 a')).toContain(a.address);
    members.pop();
    await network.apply();
    expect(await lost.sh('RES_OPTIONS="timeout:1 attempts:1" getent ahostsv4 a || true')).toBe('');

    lost.port.address = a.address;
    const inbound = [{ protocol: 'any' as const, ports: [], peers: ['0.0.0.0/0'] }];
    await network.host(1).apply({
      overlays: [
        {
          ...network.overlay,
          members: members.map((member) => ({ ...member, selectors: ['a'] })),
          groups: [{ id: 'open', selector: 'a', inbound, outbound: null }],
        },
      ],
    });
    expect(await request(network.lan, '192.0.2.1', 30_023)).toBe('');
    await network.apply();
    expect(await request(b, a.address, 7_000)).toBe('a');
  });

  it('of a NIC are closed if the state gives its MAC address to another VM', async () => {
    const { members } = network.overlay;
    const setOwner = (vmId: string) => {
      network.overlay.members = members.map((member) =>
        member.mac === a.mac ? { ...member, shortId: toShortVmId(vmId) } : member,
      );
      return network.apply();
    };
    onTestFinished(() => {
      network.overlay.members = members;
    });
    a.port.forwards = [{ protocol: 'tcp', hostPort: 30_022, guestPort: 7_000 }];
    await setOwner(b.port.vmId);
    expect(await request(b, a.address, 7_000)).toBe('');
    expect(await request(a, b.address, 7_000)).toBe('');
    expect(await request(network.lan, '192.0.2.1', 30_022)).toBe('');
    await setOwner(a.port.vmId);
    await expect.poll(() => request(b, a.address, 7_000), POLL).toBe('a');
    await expect.poll(() => request(network.lan, '192.0.2.1', 30_022), POLL).toBe('a');
  });

  it('carry UDP, and apply changes to a client that keeps its port', async () => {
    const send = (from: TestNamespace, address: string) =>
      from.sh(
        node(`const socket = dgram.createSocket('udp4', (reply) => { console.log(String(reply)); process.exit(); });
          socket.on('error', () => {}).bind(5000).connect(30053, '${address}', () => socket.send('x'));
          setTimeout(process.exit, 1000)`),
      );
    expect(await send(network.lan, '192.0.2.2')).toBe('');
    b.port.forwards = [{ protocol: 'udp', hostPort: 30_053, guestPort: 7_000 }];
    await network.apply();
    expect(await send(network.lan, '192.0.2.2')).toBe('b');
    expect(await send(network.host(2), '127.0.0.1')).toBe('b');
    b.port.forwards = [];
    await network.apply();
    expect(await send(network.lan, '192.0.2.2')).toBe('');
  });
});
