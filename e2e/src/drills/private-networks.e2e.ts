/**
 * Tests overlay networks, load balancers and security groups with Linux guests on three nodes: through live migrations,
 * while Quorate is stopped, and after a node has failed or was removed.
 */
import { once } from 'node:events';
import { existsSync, mkdirSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { loadBalancerKind } from '@quorate/core/api/load-balancers';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { runInGuest } from '../harness/guest-shell';
import { createNodeHosts, createVmHelpers, type NodeHost } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { repoRoot } from '../harness/paths';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST } from '../harness/vm-requests';

const IMAGE = path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2');
const MIGRATIONS = 20;
const NODES = ['host-0', 'host-1', 'host-2'];
const PORTS = { web: 30_080, echo: 30_007, forward: 30_017, taken: 30_099 };
const POLL = { timeout: 40_000, interval: 300 };
const START_SERVERS = 'hostname >/tmp/index.html; httpd -h /tmp; (nc -ll -p 7 -e cat &)';

const fetchPage = async (host: string): Promise<string> => {
  const socket = connect({ host, port: PORTS.web, signal: AbortSignal.timeout(30_000) });
  socket.write('GET / HTTP/1.0\r\n\r\n');
  return (await text(socket).catch(String)).trim().split('\n').at(-1) ?? '';
};

/** Connects to an echo server. The returned function sends a byte, and rejects unless the byte returns. */
const openEcho = async (host: string, port: number) => {
  const socket = connect({ host, port })
    .on('error', () => undefined)
    .unref();
  const echo = () => Promise.all([once(socket, 'data', { signal: AbortSignal.timeout(30_000) }), socket.write('x')]);
  await echo();
  return echo;
};

/** Repeats an action until the returned function is called. That function returns all results and errors. */
const repeat = (action: () => Promise<string>) => {
  const results: string[] = [];
  let isStopped = false;
  const done = (async () => {
    for (; !isStopped; await sleep(300)) results.push(await action().catch(String));
    return results;
  })();
  const stop = () => {
    isStopped = true;
    return done;
  };
  onTestFinished(() => void stop());
  return stop;
};

describe.runIf(hasQemu() && existsSync(IMAGE) && canRunOverlay())('private networks', { timeout: 180_000 }, () => {
  const config = { node: { heartbeat: '3s', lease: '10s' } };
  const getCluster = useCluster('private-networks', { count: 1, block: 99, overlay: true, story: true, config });
  const nodeHosts = createNodeHosts();
  afterAll(() => nodeHosts.close());
  const hosts = new Map<string, NodeHost>();
  const vmDirs = new Map<string, string>();
  /** The addresses at which the nodes publish ports, in the order of `NODES`. */
  let nodeAddresses: string[] = [];

  const replica = () => getCluster().replica(0);
  const vms = () => createVmHelpers(replica());
  const network = (node: string) => getCluster().networks?.host(node);
  const quorate = async (line: string, ...args: string[]) =>
    expectSuccess(line, await replica().quorate([...line.split(' '), ...args])).stdout;
  const balancerStatus = async (name: string) =>
    loadBalancerKind.resourceSchema.parse(await replica().query('loadBalancers.get', { name })).status;
  const backendHealth = async (name: string) => (await balancerStatus(name)).backends.map(({ health }) => health);
  const locate = async (name: string) => {
    const { metadata, status } = await vms().vm(name);
    vmDirs.set(name, path.join(hosts.get(status.node)?.dir ?? '', 'node/vms', metadata.id));
    return status;
  };
  const guest = (name: string, command: string) => runInGuest(vmDirs.get(name) ?? '', command);
  const getPage = (from: string, host: string) => guest(from, `timeout 5 wget -qO- http://${host}/ || echo failed`);
  const canPing = async (from: string, target: string) =>
    (await guest(from, `ping -c 2 -W 3 ${target}`)).includes('bytes from');
  const createVm = async (name: string, options: string): Promise<void> => {
    await quorate(`vm create ${name} --image tiny-linux --memory 128M --pool shared ${options}`);
    await locate(name);
    await guest(name, START_SERVERS);
  };
  const migrate = async (name: string, node: string | undefined): Promise<void> => {
    if ((await locate(name)).node !== node) await quorate(`vm migrate ${name} ${node} --live-only`);
    expect((await locate(name)).node).toBe(node);
  };

  /**
   * Runs `disturb` while web-a and outside clients use open connections and send new requests, and expects no loss.
   * Two connections to the load balancer `echo` reach both backends.
   */
  const expectNoLostConnections = async (disturb: () => Promise<void>): Promise<void> => {
    const targets = ['web-b', 'echo', 'echo'];
    const untilStopped = 'until [ -e stop ]; do usleep 400000';
    await guest('web-a', 'cd $(mktemp -d); dir=$PWD; cd');
    for (const [index, target] of targets.entries())
      await guest(
        'web-a',
        `(cd $dir; (${untilStopped}; echo x >>sent${index}; echo x; done; echo end; sleep 60) | nc ${target} 7 >got${index} &)`,
      );
    await guest(
      'web-a',
      `(cd $dir; (${untilStopped}; wget -qO- http://shop/ || echo failed; done; echo end) >pages 2>&1 &)`,
    );
    const forwardHost = nodeAddresses[NODES.indexOf((await locate('web-b')).node)] ?? '';
    const echoes = await Promise.all([
      ...nodeAddresses.map((host) => openEcho(host, PORTS.echo)),
      openEcho(forwardHost, PORTS.forward),
    ]);
    const stopEchoes = repeat(() => Promise.all(echoes.map((echo) => echo())).then(() => 'ok'));
    const stopRequests = repeat(() => fetchPage(nodeAddresses[2] ?? ''));

    await disturb();

    await guest('web-a', 'touch $dir/stop');
    expect(new Set(await stopEchoes())).toEqual(new Set(['ok']));
    await Promise.all(echoes.map((echo) => echo()));
    const pages = await stopRequests();
    expect(new Set(pages)).toEqual(new Set(['web-a', 'web-b']));
    await expect.poll(() => guest('web-a', 'tail -qn1 $dir/got? $dir/pages | xargs'), POLL).toBe('end end end end');
    expect(await guest('web-a', 'grep -hc x $dir/got?')).toBe(await guest('web-a', 'grep -hc x $dir/sent?'));
    expect(await guest('web-a', 'sort -u $dir/pages | xargs')).toBe('end web-a web-b');
    const requests = pages.length + Number(await guest('web-a', 'grep -c web $dir/pages'));
    process.stderr.write(`${targets.length + echoes.length} open connections and ${requests} requests, none lost\n`);
  };

  it('connects VMs on different nodes by name, over IPv4 and IPv6', async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    for (const name of NODES) hosts.set(name, await nodeHosts.add(cluster, name));
    await Promise.all(NODES.map((name) => vms().waitForNodeState(name, 'ready')));
    const pool = path.join(cluster.dir, 'pool');
    mkdirSync(pool);
    await vms().createSharedPool('shared', { path: pool, nodes: NODES });
    await quorate('image create tiny-linux --file', IMAGE);
    await Promise.all([
      createVm('web-a', '--node host-0 --label app=web'),
      createVm('web-b', '--node host-1 --label app=web --label tier=b'),
    ]);
    await expect.poll(() => getPage('web-a', 'web-b'), POLL).toBe('web-b');
    expect(await canPing('web-b', '-4 -s 1342 web-a.default.internal')).toBe(true);
    await expect.poll(() => canPing('web-a', '-6 web-b'), POLL).toBe(true);
  });

  it('balances requests by name and on every node', async () => {
    await quorate(
      `network load-balancer create shop --selector app=web --port 80 --publish ${PORTS.web} --check-path /`,
    );
    await quorate(`network load-balancer create echo --selector app=web --port 7 --publish ${PORTS.echo}`);
    await quorate(`vm set web-b --forward ${PORTS.forward}:7`);
    for (const name of ['shop', 'echo']) await expect.poll(() => backendHealth(name), POLL).toEqual(['up', 'up']);
    expect(await quorate('network load-balancer list')).toMatch(/shop +healthy .* 2\/2/);
    expect([await getPage('web-a', 'shop'), await getPage('web-b', 'shop')].sort()).toEqual(['web-a', 'web-b']);
    nodeAddresses = (await balancerStatus('shop')).endpoints.map((endpoint) => endpoint.split(':')[0] ?? '');
    expect(new Set(nodeAddresses).size).toBe(NODES.length);
    for (const host of nodeAddresses) await expect.poll(() => fetchPage(host), POLL).toBe('web-b');
  });

  it('rejects names, addresses and ports that are in use', async () => {
    const addBalancer = (name: string, spec: object) =>
      replica().mutate('loadBalancers.create', {
        metadata: { name },
        spec: { selector: 'app=web', port: 80, ...spec },
      });
    const addVm = (name: string, nic: object) =>
      vms().createVm(name, { ...TINY_GUEST, nics: [{ network: 'default', ...nic }] });
    // One untrusted node cannot prevent publishing.
    for (const address of nodeAddresses) {
      const server = createServer().listen(PORTS.taken, address);
      onTestFinished(() => void server.close());
    }
    await expect(addBalancer('new', { published: { port: PORTS.taken } })).rejects.toThrow(
      /another process on .*host-1/,
    );
    await expect(addBalancer('new', { published: { port: PORTS.forward } })).rejects.toThrow(
      'port forward of VM web-b',
    );
    await expect(addBalancer('new', { published: { port: 22 } })).rejects.toThrow('does not allow publishing');
    await expect(addBalancer('web-a', {})).rejects.toThrow('VM web-a already has this name');
    await expect(addVm('shop', {})).rejects.toThrow('load balancer shop already has this name');
    await expect(addVm('new', { address: (await balancerStatus('shop')).address })).rejects.toThrow(
      'load balancer shop',
    );
    await expect(addVm('new', { forwards: [{ hostPort: PORTS.web, guestPort: 80 }] })).rejects.toThrow(
      'load balancer shop',
    );
  });

  it('enforces a security group, and reports the backends that the group blocks', async () => {
    const healthChecks = async () => JSON.stringify(ClusterStatusSchema.parse(await replica().query('cluster.status')));
    await quorate(
      'network security-group create web --selector app=web',
      '--inbound',
      'tcp:80 from tier=b',
      '--inbound',
      'tcp:7 from any',
    );
    await expect.poll(() => getPage('web-a', 'web-b'), POLL).toContain('failed');
    expect(await getPage('web-b', 'web-a')).toBe('web-a');
    await expect.poll(healthChecks, POLL).toContain('shop: All backends are down');
    expect(await quorate('network load-balancer show shop')).toContain('down (Connection timed out)');
    await quorate('network security-group set --add web --inbound', 'tcp:80 from proxy');
    await expect.poll(healthChecks, POLL).not.toContain('LOAD_BALANCER_UNHEALTHY');
    await expect.poll(() => backendHealth('shop'), POLL).toEqual(['up', 'up']);
    await expect.poll(() => fetchPage(nodeAddresses[2] ?? ''), POLL).toBe('web-b');
  });

  it(`loses no connection in ${MIGRATIONS} live migrations of the server and the client`, { timeout: 900_000 }, () =>
    expectNoLostConnections(async () => {
      for (let round = 0; round < MIGRATIONS; round += 1) {
        const name = round % 2 === 0 ? 'web-a' : 'web-b';
        await migrate(name, NODES[(NODES.indexOf((await locate(name)).node) + 1) % NODES.length]);
      }
    }),
  );

  it('loses no connection while Quorate is stopped and started again', () =>
    expectNoLostConnections(async () => {
      await replica().stop();
      for (const [name, host] of hosts) {
        host.agent().signal('SIGKILL');
        await Promise.all([host.agent().exited, network(name)?.killService()]);
      }
      expect(await getPage('web-b', 'web-a')).toBe('web-a');
      expect(await getPage('web-a', 'web-b')).toContain('failed');
      await Promise.all(NODES.map((name) => network(name)?.startService()));
      replica().start();
      for (const host of hosts.values()) host.start();
      await replica().waitReady();
      // A new load balancer is checked only after its node's agent and network service have applied a state again.
      await quorate('network load-balancer create probe --selector app=web --port 7');
      await expect.poll(() => backendHealth('probe'), POLL).toEqual(['up', 'up']);
      await Promise.all(NODES.map((name) => vms().waitForNodeState(name, 'ready')));
    }));

  it('keeps the addresses and names of an HA VM and a load balancer when their node fails', async () => {
    const before = await balancerStatus('shop');
    const failed = before.node ?? '';
    const survivors = NODES.filter((name) => name !== failed);
    await migrate('web-a', survivors[0]);
    await migrate('web-b', survivors[1]);
    await createVm('db', `--node ${failed} --ha`);
    const address = (await locate('db')).nics[0]?.address ?? '';
    expect(await getPage('web-a', address)).toBe('db');

    await network(failed)?.run('ip link set eth0 down');
    await hosts.get(failed)?.kill();
    expect(await fetchPage(nodeAddresses[NODES.indexOf(survivors[0] ?? '')] ?? '')).toMatch(/^web-/);
    await vms().waitForEvent('db', 'vm.started');
    expect(survivors).toContain((await locate('db')).node);
    await guest('db', START_SERVERS);
    for (const host of ['db', address]) await expect.poll(() => getPage('web-a', host), POLL).toBe('db');
    for (const host of ['shop', before.address]) await expect.poll(() => getPage('web-a', host), POLL).toMatch(/^web-/);
  });

  it('disconnects a removed node, even if the node does not cooperate', async () => {
    await vms().task('delete', { name: 'db', confirm: 'db' });
    await quorate('network security-group delete web --yes');
    const address = (await locate('web-a')).nics[0]?.address ?? '';
    const countPings = () => guest('web-a', "awk '/^Icmp: [0-9]/ { print $10 }' /proc/net/snmp");
    const doPingsArrive = async (): Promise<boolean> => {
      const before = await countPings();
      await canPing('web-b', address);
      return (await countPings()) !== before;
    };
    await expect.poll(doPingsArrive, POLL).toBe(true);
    const { node } = await locate('web-b');
    hosts.get(node)?.agent().signal('SIGKILL');
    await vms().waitForNodeState(node, 'not-ready');
    expect(await doPingsArrive()).toBe(true);
    await quorate(`host remove ${node} --force --yes`);
    await expect.poll(doPingsArrive, POLL).toBe(false);
  });
});
