/**
 * Runs HAProxy (to all replicas, and to the leader only), nginx and keepalived with the configurations from
 * docs/guides/proxies.md, with one writer through each. The leader is partitioned, the next leader is killed, and
 * no acknowledged write may be lost.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ListKvOutputSchema } from '@quorate/core/api/kv';
import { afterAll, describe, expect, it } from 'vitest';
import { findCodeBlocks, readDocuments } from '../../../scripts/lib/documents.mjs';
import type { Cluster } from '../harness/cluster';
import { hasNamespaces } from '../harness/namespaces';
import { childEnv } from '../harness/paths';
import { type Child, createProcessGroup } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { runOnHost } from '../traffic/virtual-ip-failover';

const BLOCK = 174;
const VIRTUAL_IP = `10.99.${BLOCK}.100`;
const FRONTENDS = {
  spread: '127.0.0.1:9001',
  leader: '127.0.0.1:9002',
  nginx: '127.0.0.1:9003',
  keepalived: `${VIRTUAL_IP}:8080`,
};
const WAIT = { timeoutMs: 40_000, everyMs: 200 };
const isInstalled = ['haproxy', 'nginx', 'keepalived'].every((name) => existsSync(`/usr/sbin/${name}`));

/**
 * A script that writes keys in sequence through each load balancer, each on a new connection with a verified
 * certificate. It prints the acknowledged keys.
 */
const WRITERS = `
const [fronts, token, caFile] = process.argv.slice(1);
const ca = require('node:fs').readFileSync(caFile);
const headers = { authorization: 'Bearer ' + token, 'content-type': 'application/json' };
const write = (name, at, count) =>
  require('node:https')
    .request('https://' + at + '/v1/kv/keys/' + name + '/' + count, { method: 'PUT', headers, ca, agent: false, signal: AbortSignal.timeout(2000), servername: 'quorate.example.net' },
      (answer) => answer.resume().statusCode < 300 && console.log(name + '/' + count))
    .on('error', () => {})
    .on('close', () => setTimeout(write, 100, name, at, count + 1))
    .end('{"value":"x"}');
for (const [name, at] of Object.entries(JSON.parse(fronts))) write(name, at, 0);`;

describe.runIf(isInstalled && (await hasNamespaces()))('replicas behind load balancers', () => {
  const config = { advertiseUrl: 'https://quorate.example.net:443' };
  const getCluster = useCluster('balancers', {
    count: 3,
    founders: 3,
    block: BLOCK,
    isolated: true,
    story: true,
    config,
  });
  const group = createProcessGroup();
  const children: Record<string, Child> = {};
  afterAll(async () => {
    // Stop them gracefully, because each load balancer has its own child processes.
    await Promise.all(Object.values(children).map((child) => child.stop({ graceMs: 3_000 })));
    await group.killAll();
  });

  const acknowledged = (): string[] => (children['writers']?.output() ?? '').split('\n').slice(0, -1);
  const expectServed = async (): Promise<void> => {
    const before = acknowledged().length;
    const stalledFrontends = () =>
      Object.keys(FRONTENDS).filter(
        (name) =>
          acknowledged()
            .slice(before)
            .filter((key) => key.startsWith(`${name}/`)).length < 5,
      );
    await expect.poll(stalledFrontends, { timeout: WAIT.timeoutMs }).toEqual([]);
  };
  /** Returns the replicas that the leader-only HAProxy considers up, according to its log. */
  const leadersInHaproxy = (): string[] => {
    const log = children['leader']?.output() ?? '';
    const names = getCluster().replicas.map(({ name }) => name);
    return names.filter(
      (name) => log.lastIndexOf(`replicas/${name} is DOWN`) <= log.lastIndexOf(`replicas/${name} is UP`),
    );
  };
  /**
   * Transfers leadership to the replica that holds keepalived's address, so that one fault affects all load balancers.
   */
  const makeHolderLeader = async (): Promise<Replica> => {
    const cluster = getCluster();
    const holder = await waitFor(
      async () => {
        const addressLists = await Promise.all(
          cluster.replicas.map((_, index) => runOnHost(cluster, index, 'ip address show dev eth0')),
        );
        const holders = cluster.replicas.filter((_, index) => addressLists[index]?.includes(`${VIRTUAL_IP}/`));
        return holders.length === 1 ? holders[0] : undefined;
      },
      { ...WAIT, description: 'one host to hold the virtual IP' },
    );
    const to = (await cluster.status(holder)).servedBy.memberId;
    // On a busy host, the cluster can move the leadership away from a slow leader, so the transfer is repeated.
    const transferLeadership = async (): Promise<boolean> => {
      if ((await cluster.status(holder)).leaderId !== to) await holder.mutate('cluster.transferLeadership', { to });
      return (await cluster.status(holder)).leaderId === to && leadersInHaproxy().join() === holder.name;
    };
    await waitFor(transferLeadership, { ...WAIT, description: `HAProxy to select only ${holder.name} as the leader` });
    await expectServed();
    return holder;
  };

  it('accept writes through each load balancer', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    for (const replica of cluster.replicas) {
      replica.ensureConfig();
      writeFileSync(
        replica.configFile,
        readFileSync(replica.configFile, 'utf8').replace(`"${replica.address.host}:8080"`, '"[::]:8080"'),
      );
    }
    const first = await cluster.bootstrap();
    const start = (name: string, enter: readonly string[] = [], command: readonly string[]) => {
      children[name] = group.start({
        command: [...enter, ...command],
        env: childEnv(),
        logFile: path.join(cluster.dir, `${name}.log`),
        deathSignal: 'SIGTERM',
      });
    };
    const operator = cluster.namespaces?.enterOperator;
    const files = configure(cluster);
    for (const name of ['spread', 'leader'] as const)
      start(name, operator, ['/usr/sbin/haproxy', '-db', '-f', files[name]]);
    start('nginx', operator, ['/usr/sbin/nginx', '-p', cluster.dir, '-e', 'stderr', '-c', files.nginx]);
    for (const [index, { dir, name }] of cluster.replicas.entries())
      start(name, cluster.namespaces?.getNetwork(index).enter, [
        '/usr/sbin/keepalived',
        '-nlP',
        '-f',
        files.keepalived,
        '-p',
        `${dir}/main.pid`,
        '-r',
        `${dir}/vrrp.pid`,
      ]);
    start('writers', operator, [
      process.execPath,
      '--eval',
      WRITERS,
      JSON.stringify(FRONTENDS),
      cluster.adminToken(),
      path.join(first.dataDir, 'ca/cluster-ca.crt'),
    ]);
    await expectServed();
  });

  it('keep serving when the leader is partitioned, and the old leader fails its leader and readiness checks', {
    timeout: 120_000,
  }, async () => {
    const cluster = getCluster();
    const partitioned = await makeHolderLeader();
    const index = cluster.replicas.indexOf(partitioned);
    await cluster.namespaces?.partitionFromPeers(index);
    const probeStatuses = () =>
      Promise.all(
        ['/api/leader-check', '/readyz'].map(
          async (endpoint) => (await partitioned.call({ method: 'OPTIONS', path: endpoint })).status,
        ),
      );
    expect(await probeStatuses()).toEqual([404, 503]);
    await expectServed();
    expect(await probeStatuses()).toEqual([404, 503]);
    expect(leadersInHaproxy()).not.toContain(partitioned.name);
    await cluster.namespaces?.healPeerPartition(index);
    await partitioned.waitReady();
  });

  it('keep serving when the leader dies, and lose no acknowledged write', { timeout: 120_000 }, async () => {
    const victim = await makeHolderLeader();
    await victim.killAll();
    await expectServed();
    await children['writers']?.stop();
    const survivor = getCluster().replicas.find((replica) => replica !== victim);
    const stored: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page = ListKvOutputSchema.parse(await survivor?.query('kv.list', { limit: 200, cursor }));
      stored.push(...page.entries.map(({ key }) => key));
      cursor = page.nextCursor;
    }
    process.stderr.write(`${acknowledged().length} writes were acknowledged\n`);
    expect(acknowledged().filter((key) => !stored.includes(key))).toEqual([]);
  });
});

/** Writes the configurations from the guide, with this cluster's addresses and files substituted. */
const configure = (cluster: Cluster): Record<keyof typeof FRONTENDS, string> => {
  const { dataDir } = cluster.replica(0);
  const write = (name: string, text: string): string => {
    writeFileSync(path.join(cluster.dir, name), text, { mode: 0o600 });
    return path.join(cluster.dir, name);
  };
  const certificate = write(
    'site.pem',
    ['crt', 'key'].map((part) => readFileSync(path.join(dataDir, `pki/server.${part}`), 'utf8')).join(''),
  );
  const blocks = findCodeBlocks(readDocuments('docs').get('docs/guides/proxies.md') ?? '');
  const block = (blockLanguage: string, withNote = ''): string =>
    (blocks.find(({ language, note }) => language === blockLanguage && note === withNote)?.text ?? '')
      .replaceAll('10.0.0.100', VIRTUAL_IP)
      .replaceAll(/10\.0\.0\.1(\d):/g, (_, index: string) => `${cluster.replica(Number(index)).address.host}:`)
      .replaceAll(/\/etc\/\w+\/quorate-ca\.crt/g, path.join(dataDir, 'ca/cluster-ca.crt'))
      .replaceAll(/\/etc\/\w+\/quorate\.pem/g, certificate);
  const haproxy = (endpoint: string) => block('haproxy').replace('bind :443', `bind ${endpoint}`);
  return {
    spread: write('spread.conf', haproxy(FRONTENDS.spread)),
    leader: write(
      'leader.conf',
      haproxy(FRONTENDS.leader).replace(/^backend replicas\n(?: .*\n)+/m, () => block('haproxy', 'leader')),
    ),
    nginx: write(
      'nginx.conf',
      `daemon off;\npid nginx.pid;\nevents {}\nhttp {\naccess_log off;\n${block('nginx').replace('listen 443', `listen ${FRONTENDS.nginx}`)}}\n`,
    ),
    keepalived: write('keepalived.conf', block('keepalived')),
  };
};
