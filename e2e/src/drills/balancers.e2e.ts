/**
 * HAProxy (to all, and to the leader alone), nginx and keepalived at once, as docs/guides/reverse-proxy.md configures them, with a writer behind each: the leader is
 * cut off from the others, the next one dies, and every write that was acknowledged is there.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ListKvOutputSchema } from '@quorate/core/api/kv';
import { afterAll, describe, expect, it } from 'vitest';
import { blocksOf, readDocuments } from '../../../scripts/lib/documents.mjs';
import type { Cluster } from '../harness/cluster';
import { hasNamespaces } from '../harness/namespaces';
import { childEnv } from '../harness/paths';
import { type Child, createProcessGroup } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';
import { onHost } from '../traffic/address-moves';

const BLOCK = 174;
const SHARED = `10.99.${BLOCK}.100`;
const FRONTS = {
  spread: '127.0.0.1:9001',
  leader: '127.0.0.1:9002',
  nginx: '127.0.0.1:9003',
  keepalived: `${SHARED}:8080`,
};
const WAIT = { timeoutMs: 40_000, everyMs: 200 };
const isInstalled = ['haproxy', 'nginx', 'keepalived'].every((name) => existsSync(`/usr/sbin/${name}`));

/** Behind each front one key after the other, each over a new connection whose certificate is checked. Prints those that are acknowledged. */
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

describe.runIf(isInstalled && (await hasNamespaces()))('replicas behind balancers', () => {
  const config = { advertiseUrl: 'https://quorate.example.net:443' };
  const present = useCluster('balancers', { count: 3, founders: 3, block: BLOCK, isolated: true, story: true, config });
  const group = createProcessGroup();
  const children: Record<string, Child> = {};
  afterAll(async () => {
    // Politely: each has children of its own.
    await Promise.all(Object.values(children).map((child) => child.stop({ graceMs: 3_000 })));
    await group.killAll();
  });

  const acknowledged = (): string[] => (children['writers']?.output() ?? '').split('\n').slice(0, -1);
  const expectServed = async (): Promise<void> => {
    const before = acknowledged().length;
    const lacking = () =>
      Object.keys(FRONTS).filter(
        (name) =>
          acknowledged()
            .slice(before)
            .filter((key) => key.startsWith(`${name}/`)).length < 5,
      );
    await expect.poll(lacking, { timeout: WAIT.timeoutMs }).toEqual([]);
  };
  /** Those that HAProxy, by its log, takes for the leader. */
  const takenForLeader = (): string[] => {
    const log = children['leader']?.output() ?? '';
    const names = present().replicas.map(({ name }) => name);
    return names.filter(
      (name) => log.lastIndexOf(`replicas/${name} is DOWN`) <= log.lastIndexOf(`replicas/${name} is UP`),
    );
  };
  /** The one that holds keepalived's address is made the leader, so that one fault hits all fronts. */
  const aim = async (): Promise<Replica> => {
    const cluster = present();
    const holder = await waitFor(
      async () => {
        const shown = await Promise.all(
          cluster.replicas.map((_, index) => onHost(cluster, index, 'ip address show dev eth0')),
        );
        const holders = cluster.replicas.filter((_, index) => shown[index]?.includes(`${SHARED}/`));
        return holders.length === 1 ? holders[0] : undefined;
      },
      { ...WAIT, what: 'one host to hold the address' },
    );
    const to = (await cluster.status(holder)).servedBy.memberId;
    await waitFor(() => holder.tell('cluster.transferLeadership', { to }), { ...WAIT, what: `${holder.name} to lead` });
    await expect.poll(takenForLeader, { timeout: WAIT.timeoutMs }).toEqual([holder.name]);
    await expectServed();
    return holder;
  };

  it('are written to through each of them', { timeout: 120_000 }, async () => {
    const cluster = present();
    for (const one of cluster.replicas) {
      one.ensureConfig();
      writeFileSync(
        one.configFile,
        readFileSync(one.configFile, 'utf8').replace(`"${one.address.host}:8080"`, '"[::]:8080"'),
      );
    }
    const first = await cluster.found();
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
      start(name, cluster.namespaces?.networkOf(index).enter, [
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
      JSON.stringify(FRONTS),
      cluster.adminToken(),
      path.join(first.dataDir, 'ca/cluster-ca.crt'),
    ]);
    await expectServed();
  });

  it('go on when the leader is cut off from the others, which never again says that it leads or is ready', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    const cut = await aim();
    const index = cluster.replicas.indexOf(cut);
    await cluster.namespaces?.cutFromOthers(index);
    const askBoth = () =>
      Promise.all(
        ['/api/leader-check', '/readyz'].map(async (at) => (await cut.call({ method: 'OPTIONS', path: at })).status),
      );
    expect(await askBoth()).toEqual([404, 503]);
    await expectServed();
    expect(await askBoth()).toEqual([404, 503]);
    expect(takenForLeader()).not.toContain(cut.name);
    await cluster.namespaces?.healFromOthers(index);
    await cut.waitReady();
  });

  it('go on when the leader dies, and have lost no write that was acknowledged', { timeout: 120_000 }, async () => {
    const dying = await aim();
    await dying.killAll();
    await expectServed();
    await children['writers']?.stop();
    const survivor = present().replicas.find((one) => one !== dying);
    const stored: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null; ) {
      const page = ListKvOutputSchema.parse(await survivor?.ask('kv.list', { limit: 200, cursor }));
      stored.push(...page.entries.map(({ key }) => key));
      cursor = page.nextCursor;
    }
    process.stderr.write(`${acknowledged().length} writes were acknowledged\n`);
    expect(acknowledged().filter((key) => !stored.includes(key))).toEqual([]);
  });
});

/** Writes the configurations of the document, with the addresses and files of this cluster. */
const configure = (cluster: Cluster): Record<keyof typeof FRONTS, string> => {
  const { dataDir } = cluster.replica(0);
  const write = (name: string, text: string): string => {
    writeFileSync(path.join(cluster.dir, name), text, { mode: 0o600 });
    return path.join(cluster.dir, name);
  };
  const certificate = write(
    'site.pem',
    ['crt', 'key'].map((part) => readFileSync(path.join(dataDir, `pki/server.${part}`), 'utf8')).join(''),
  );
  const blocks = blocksOf(readDocuments('docs').get('docs/guides/reverse-proxy.md') ?? '');
  const block = (wanted: string, withNote = ''): string =>
    (blocks.find(({ language, note }) => language === wanted && note === withNote)?.text ?? '')
      .replaceAll('10.0.0.100', SHARED)
      .replaceAll(/10\.0\.0\.1(\d):/g, (_, index: string) => `${cluster.replica(Number(index)).address.host}:`)
      .replaceAll(/\/etc\/\w+\/quorate-ca\.crt/g, path.join(dataDir, 'ca/cluster-ca.crt'))
      .replaceAll(/\/etc\/\w+\/quorate\.pem/g, certificate);
  const haproxy = (at: string) => block('haproxy').replace('bind :443', `bind ${at}`);
  return {
    spread: write('spread.conf', haproxy(FRONTS.spread)),
    leader: write(
      'leader.conf',
      haproxy(FRONTS.leader).replace(/^backend replicas\n(?: .*\n)+/m, () => block('haproxy', 'leader')),
    ),
    nginx: write(
      'nginx.conf',
      `daemon off;\npid nginx.pid;\nevents {}\nhttp {\naccess_log off;\n${block('nginx').replace('listen 443', `listen ${FRONTS.nginx}`)}}\n`,
    ),
    keepalived: write('keepalived.conf', block('keepalived')),
  };
};
