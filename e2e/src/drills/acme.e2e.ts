/** Orders certificates for three real replicas with certbot, from Pebble, and with Knot as the name server. */
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect as connectTcp, createServer } from 'node:net';
import path from 'node:path';
import { connect } from 'node:tls';
import { AcmeStatusSchema } from '@quorate/core/api/acme';
import { startTestProxy, type TestProxy } from '@quorate/kit/testing/test-proxy';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { ACME_FIXTURE, type AcmeServers, hasAcmePrograms, startAcmeServers } from '../harness/acme-servers';
import { etcdctlFlags } from '../harness/etcdctl';
import { childEnv, executable } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

const BLOCK = 214;
const SERVER_HOST = `127.0.${BLOCK}.2`;
const TIMEOUT_MS = 180_000;
const { zone, challengePort, dnsPort, eabKey, tsigKey } = ACME_FIXTURE;
const NAMES = ['n0', 'n1', 'n2'].map((name) => `${name}.${zone}`);
const PROXY_PASSWORD = 'p@ss:of/the-proxy';

/** Connects to a replica under a name, and resolves to the certificate's fingerprint if `ca` verifies it. */
const handshake = async ({ address }: Replica, servername: string, ca: string): Promise<string> => {
  const socket = connect({ host: address.host, port: address.publicPort, servername, ca });
  await once(socket, 'secureConnect');
  const { fingerprint256 } = socket.getPeerCertificate();
  socket.destroy();
  return `sha256:${fingerprint256.replaceAll(':', '').toLowerCase()}`;
};

/** Returns the arguments of all running certbot processes that use a directory. */
const listCertbotArguments = (dir: string): string[] =>
  readdirSync('/proc').flatMap((pid) => {
    try {
      const commandLine = readFileSync(`/proc/${pid}/cmdline`, 'utf8');
      return commandLine.includes('certbot') && commandLine.includes(dir) ? [commandLine] : [];
    } catch {
      return [];
    }
  });

let proxy: TestProxy;
let servers: AcmeServers;
let pebble: Awaited<ReturnType<AcmeServers['startPebble']>>;

describe.skipIf(!hasAcmePrograms)('ACME certificates', { timeout: 2 * TIMEOUT_MS }, () => {
  beforeAll(async () => {
    proxy = await startTestProxy(`ada:${PROXY_PASSWORD}`);
  });
  const getCluster = useCluster('acme', {
    ...{ count: 3, founders: 3, block: BLOCK, story: true, config: { hasTls: true, acmePort: challengePort } },
    getDaemonEnv: () => ({ HTTPS_PROXY: proxy.origin.replace('//', `//ada:${encodeURIComponent(PROXY_PASSWORD)}@`) }),
  });
  afterAll(() => Promise.all([servers?.stop(), proxy.stop()]));

  const certificate = (args: string, stdin = '') =>
    getCluster()
      .replica(0)
      .quorate(['cluster', 'certificate', ...args.split(' ')], { stdin, timeoutMs: TIMEOUT_MS });
  const set = (domains: string, options = '', stdin = '') =>
    certificate(
      `acme --accept-terms --directory-url ${pebble.directoryUrl} --directory-ca ${servers.caFile} --domains ${domains}${options}`,
      stdin,
    );
  const getStatus = async (index = 0) => AcmeStatusSchema.parse(await getCluster().replica(index).query('acme.get'));
  const until = <T>(description: string, check: () => T | Promise<T>) =>
    waitFor(check, { timeoutMs: TIMEOUT_MS, description, everyMs: 250 });
  const listChecks = async (index: number) =>
    (await getCluster().status(getCluster().replica(index))).healthChecks.filter(
      ({ code }) => code === 'CERTIFICATE_FAILING',
    );
  const waitUntilServed = async (name: string): Promise<string | undefined> => {
    const expected = (await getStatus()).certificate?.fingerprint;
    for (const replica of getCluster().replicas)
      await until(
        `${replica.name} to serve it`,
        async () => (await handshake(replica, name, pebble.rootPem)) === expected,
      );
    return expected;
  };
  /** A replica also runs certbot briefly to list its plugins. */
  const waitUntilClean = ({ dataDir }: Replica) =>
    until("certbot's files to be deleted", () => readdirSync(path.join(dataDir, 'acme')).length === 0);
  const readClusterCa = () => readFileSync(path.join(getCluster().replica(0).dataDir, 'ca/cluster-ca.crt'), 'utf8');
  const dumpEtcd = async (prefix: string): Promise<string> => {
    const command = ['etcdctl', ...etcdctlFlags(getCluster().replica(0)), 'get', '--prefix', prefix];
    return expectSuccess('etcdctl', await runCommand(command, { env: childEnv() })).stdout;
  };
  const RFC_2136 = ` --dns rfc2136 --dns-server ${SERVER_HOST} --dns-port ${dnsPort} --dns-key-name acme --dns-propagation-seconds`;

  it('rejects HTTP-01 while another program uses the port', async () => {
    const cluster = getCluster();
    const records = Object.fromEntries(cluster.replicas.map(({ address }, index) => [`n${index}`, address.host]));
    servers = await startAcmeServers(path.join(cluster.dir, 'ca'), SERVER_HOST, { ...records, closed: SERVER_HOST });
    pebble = await servers.startPebble(14_000);
    await cluster.bootstrap();
    const other = createServer().listen(challengePort, cluster.replica(0).address.host);
    const rejected = await set(NAMES.join(' ')).finally(() => other.close());
    expect(rejected.stderr).toContain('ACME_PORT_UNAVAILABLE');
    expect((await getStatus()).phase).toBe('off');
  });

  it('validates each name on another replica with one order, and serves the result everywhere', async () => {
    expectSuccess('set', await set(NAMES.join(' '), ' --email ops@example.net'));
    await waitUntilServed(`n1.${zone}`);
    expect(pebble.countOrders()).toBe(1);
    const list = expectSuccess('list', await getCluster().replica(0).quorate(['cluster', 'certificate', 'list']));
    expect(list.stdout.match(/ acme /g)).toHaveLength(3);
    expectSuccess('the same settings', await set(NAMES.toReversed().join(' '), ' --email ops@example.net'));
    expect(pebble.countOrders()).toBe(1);
  });

  it('keeps serving clients that pin the cluster CA, also under a name of the ACME certificate', async () => {
    const cluster = getCluster();
    const replica = cluster.replica(0);
    await handshake(replica, '', readClusterCa());
    // The preloaded module resolves the name, which only the drill's name server knows.
    const resolver = path.join(cluster.dir, 'resolve.cjs');
    const lookup = `(_, options, done) => lookup('${replica.address.host}', options, done)`;
    writeFileSync(resolver, `const dns = require('node:dns'); const { lookup } = dns; dns.lookup = ${lookup};`);
    writeFileSync(path.join(cluster.dir, 'root.crt'), pebble.rootPem);
    const cli = [
      process.execPath,
      '--require',
      resolver,
      executable('quorate'),
      '--endpoint',
      `https://n0.${zone}:8080`,
    ];
    for (const trust of [
      ['--ca-fingerprint', (await cluster.status(replica)).caFingerprint],
      ['--ca-file', path.join(replica.dataDir, 'ca/cluster-ca.crt')],
      ['--ca-file', path.join(cluster.dir, 'root.crt')],
    ]) {
      const env = childEnv({ QUORATE_TOKEN: cluster.adminToken() });
      expectSuccess(
        trust.join(' '),
        await runCommand([...cli, ...trust, 'account', 'show'], { env, timeoutMs: TIMEOUT_MS }),
      );
    }
  });

  it('reports a failed order on every replica, keeps the certificate, and waits before it retries', async () => {
    const failed = await set(`closed.${zone}`, ' --email ops@example.net');
    expect(failed.stderr).toMatch(/closed\.example\.test.*connection refused/);
    const { phase, failure, nextOrderAt } = await getStatus();
    expect({ phase, attempts: failure?.attempts }).toEqual({ phase: 'failed', attempts: 1 });
    expect(Date.parse(nextOrderAt ?? '') - Date.parse(failure?.at ?? '')).toBe(300_000);
    await until('the health check', async () => (await listChecks(2))[0]?.code === 'CERTIFICATE_FAILING');
    await waitUntilServed(`n1.${zone}`);
    expect(pebble.countOrders()).toBe(2);
    expectSuccess('set', await set(NAMES.join(' '), ' --email ops@example.net'));
    await until('the health check to pass', async () => (await listChecks(2)).length === 0);
  });

  it('creates a new account if the CA has lost the old one', async () => {
    await pebble.stop();
    pebble = await servers.startPebble(14_000);
    expectSuccess('renew', await certificate('acme --renew'));
    await waitUntilServed(`n2.${zone}`);
  });

  it('orders a wildcard with DNS-01 and an account binding through the proxy, and exposes no secret', async () => {
    const cluster = getCluster();
    await pebble.stop();
    // The proxy connects every name to 127.0.0.1, and nothing else can resolve this one.
    const probe = createServer().listen(0, '127.0.0.1');
    await once(probe, 'listening');
    const { port } = probe.address() as AddressInfo;
    await once(probe.close(), 'close');
    const proxied = await servers.startPebble(port, { listenHost: '127.0.0.1', requiresEab: true });
    pebble = { ...proxied, directoryUrl: `https://ca.${zone}:${port}/dir` };
    const options = `${RFC_2136} 1 --dns-secret-stdin --eab-key-id kid-1 --eab-secret-stdin`;
    const wrongBinding = await set(`*.${zone}`, options, `${tsigKey}\n${'A'.repeat(64)}\n`);
    expect(wrongBinding.stderr).toContain('urn:ietf:params:acme:error:unauthorized');

    const seen = new Set<string>();
    const sampler = setInterval(() => {
      for (const commandLine of listCertbotArguments(cluster.dir)) seen.add(commandLine);
    }, 100);
    expectSuccess(
      'set',
      await set(`*.${zone}`, options, `${tsigKey}\n${eabKey}\n`).finally(() => clearInterval(sampler)),
    );
    await waitUntilServed(`any.${zone}`);
    expect(proxy.requests).toContain(`CONNECT ca.${zone}:${port}`);
    expect([...seen].join()).toMatch(/register.*certonly/s);
    await expect(once(connectTcp(challengePort, cluster.replica(1).address.host), 'connect')).rejects.toThrow();

    const exported = expectSuccess('show', await certificate('show --acme -o yaml')).stdout;
    const visible = [
      ...seen,
      exported,
      await dumpEtcd('/quorate/'),
      ...cluster.replicas.map(({ logFile }) => readFileSync(logFile, 'utf8')),
    ].join();
    expect(visible).toContain('acme.set');
    for (const secret of [tsigKey, eabKey, 'PRIVATE KEY', 'of/the-proxy', 'the-proxy@'])
      expect(visible).not.toContain(secret);
    for (const replica of cluster.replicas) await waitUntilClean(replica);

    const manifest = path.join(cluster.dir, 'acme.yaml');
    writeFileSync(manifest, exported.replace('propagationSeconds: 1', 'propagationSeconds: 5'));
    expectSuccess('apply', await cluster.replica(0).quorate(['apply', '-f', manifest, '--yes']));
    expect((await getStatus()).settings?.dns).toMatchObject({ propagationSeconds: 5 });
  });

  it('re-encrypts its secrets in a key rotation, and finishes an order after its replica is killed', async () => {
    const cluster = getCluster();
    const listKeyIds = async () => new Set((await dumpEtcd('/quorate/v1/acme/')).match(/qs1\.\w+/g));
    const [oldKey = ''] = await listKeyIds();
    await cluster.replica(0).mutate('tasks.start', { kind: 'cluster-key.rotate' });
    await until('the rotation', async () => !(await listKeyIds()).has(oldKey));

    const before = (await getStatus()).certificate?.fingerprint;
    expectSuccess('renew', await certificate('acme --renew --no-wait'));
    const isOrdering = ({ dataDir }: Replica) => listCertbotArguments(dataDir).join().includes('certonly');
    const victim = await until('an order', () => cluster.replicas.find(isOrdering));
    await victim.killAll();
    const survivor = cluster.replicas.findIndex((replica) => replica !== victim);
    await until(
      'another replica to order',
      async () => (await getStatus(survivor)).certificate?.fingerprint !== before,
    );
    victim.start();
    await victim.waitReady({ timeoutMs: TIMEOUT_MS });
    await waitUntilServed(`any.${zone}`);
    await waitUntilClean(victim);
  });

  it('serves the certificate after a restart without quorum', async () => {
    const cluster = getCluster();
    const expected = await waitUntilServed(`any.${zone}`);
    await Promise.all(cluster.replicas.map((replica) => replica.killAll()));
    cluster.replica(0).start();
    expect(await until('the listener', () => handshake(cluster.replica(0), `any.${zone}`, pebble.rootPem))).toBe(
      expected,
    );
    for (const replica of cluster.replicas.slice(1)) replica.start();
    for (const replica of cluster.replicas) await replica.waitReady({ timeoutMs: TIMEOUT_MS });
  });

  it('renews a short-lived certificate automatically, and returns to the cluster CA after a deletion', async () => {
    const cluster = getCluster();
    pebble = await servers.startPebble(14_010, { lifetimeSeconds: 30 });
    expectSuccess('set', await set(`n1.${zone}`));
    const first = (await getStatus()).certificate?.fingerprint;
    await until(
      'the renewal',
      async () => (await handshake(cluster.replica(2), `n1.${zone}`, pebble.rootPem)) !== first,
    );

    expectSuccess('delete', await certificate('delete --acme --yes'));
    for (const replica of cluster.replicas) {
      await until('the copy to be deleted', () => !existsSync(path.join(replica.dataDir, 'pki/acme.json')));
      await expect(handshake(replica, `n1.${zone}`, pebble.rootPem)).rejects.toThrow(/self.signed|issuer/);
    }
  });
});
