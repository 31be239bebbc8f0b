/**
 * Programs that people put in front of replicas, with the configurations of docs/guides/reverse-proxy.md as they stand there, at the root of a site and
 * below a path. Only addresses, names and files are those of this machine.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import https from 'node:https';
import path from 'node:path';
import { VmConsoleSchema } from '@quorate/core/api/vm-console';
import { afterAll, describe, expect, it } from 'vitest';
import { blocksOf, readDocuments } from '../../../scripts/lib/documents.mjs';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { hasQemu } from '../harness/machines';
import { childEnv } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import { runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

const SITE = 'example.net';
const PORT = 9443;
const STREAM_SECONDS = 2;

/** `below`: puts the lines for a path where the document says that they belong. `whole`: the file that the program is started with. */
type Program = {
  readonly name: string;
  readonly language: string;
  readonly command: (file: string, dir: string) => readonly string[];
  readonly below: (text: string, lines: string) => string;
  readonly whole: (text: string, at: { readonly host: string; readonly certificate: string }) => string;
};

const PROGRAMS: readonly Program[] = [
  {
    name: 'HAProxy',
    language: 'haproxy',
    command: (file) => ['haproxy', '-db', '-f', file],
    below: (text, lines) => text.replaceAll(/^backend .*\n/gm, (line) => line + lines),
    whole: (text, { host }) => text.replace('bind :443', `bind ${host}:${PORT}`),
  },
  {
    name: 'Caddy',
    language: 'caddyfile',
    command: (file, dir) => ['env', `HOME=${dir}`, 'caddy', 'run', '--adapter', 'caddyfile', '--config', file],
    below: (text, lines) => text.replace(/^\S*example\.net \{[\s\S]*/m, () => lines),
    whole: (text, { host, certificate }) =>
      `{\n admin off\n auto_https disable_redirects\n https_port ${PORT}\n default_bind ${host}\n}\n${text.replace(/^example\.net \{/m, (line) => `${line}\n tls ${certificate} ${certificate}`)}`,
  },
  {
    name: 'nginx',
    language: 'nginx',
    command: (file, dir) => ['nginx', '-p', dir, '-e', 'stderr', '-c', file],
    below: (text, lines) => text.replace(/^ {4}location \/ \{[\s\S]*?^ {4}\}\n/m, () => lines),
    whole: (text, { host }) =>
      `daemon off;\npid nginx.pid;\nevents {}\nhttp {\naccess_log off;\n${text.replace('listen 443', `listen ${host}:${PORT}`)}}\n`,
  },
];

const isInstalled = ({ language, command }: Program): boolean => {
  const program = command('', '').find((word) => word === language || word === 'caddy') ?? language;
  return (childEnv()['PATH'] ?? '').split(path.delimiter).some((dir) => existsSync(path.join(dir, program)));
};

describe.runIf(process.platform === 'linux')('replicas behind one address', () => {
  const present = useCluster('proxies', {
    count: 3,
    founders: 3,
    block: 118,
    config: {
      advertiseUrl: `https://${SITE}:443/quorate`,
      workers: { backup: { enabled: true } },
      node: { enabled: hasQemu(), accel: 'tcg' },
    },
  });
  const group = createProcessGroup();
  afterAll(() => group.killAll());
  let isFounded = false;

  for (const program of PROGRAMS) {
    it.runIf(isInstalled(program))(
      `are served whole by ${program.name}, also below a path, and while one of them stops`,
      { timeout: 240_000 },
      async () => {
        const cluster = present();
        if (!isFounded) await cluster.found();
        if (!isFounded && hasQemu()) await makeMachine(cluster);
        isFounded = true;
        for (const prefix of ['', '/quorate']) {
          const ask = createAsker(cluster, prefix);
          const proxy = group.start({
            command: program.command(configure(cluster, program, prefix !== ''), dirOf(cluster)),
            env: childEnv(),
            logFile: path.join(dirOf(cluster), 'log'),
            deathSignal: 'SIGKILL',
          });
          try {
            await waitFor(async () => (await ask('/readyz')).status === 200, {
              timeoutMs: 20_000,
              what: `${program.name} to serve`,
            });
            await expectPageAndSession(cluster, ask);
            await expectFiles(cluster, ask);
            if (hasQemu()) await expectConsole(cluster, ask, prefix);
            if (prefix === '') await expectNoGap(cluster, ask);
          } finally {
            await proxy.stop();
          }
        }
      },
    );
  }
});

const dirOf = (cluster: Cluster): string => path.join(cluster.dir, 'proxy');

/** Writes the configuration of the document; resolves to its file. The site has the certificate of a replica, which holds its name. */
const configure = (cluster: Cluster, program: Program, isBelow: boolean): string => {
  const dir = dirOf(cluster);
  const { dataDir, address } = cluster.replica(0);
  const certificate = path.join(dir, 'site.pem');
  mkdirSync(dir, { recursive: true });
  writeFileSync(
    certificate,
    ['crt', 'key'].map((part) => readFileSync(path.join(dataDir, `pki/server.${part}`), 'utf8')).join(''),
    { mode: 0o600 },
  );
  const blocks = blocksOf(readDocuments('docs').get('docs/guides/reverse-proxy.md') ?? '').filter(
    ({ language }) => language === program.language,
  );
  const [text = '', lines = ''] = ['', 'below'].map((wanted) => blocks.find(({ note }) => note === wanted)?.text);
  const here = (isBelow ? program.below(text, lines) : text)
    .replaceAll(`quorate.${SITE}`, SITE)
    .replaceAll(
      /10\.0\.0\.1(\d):8080/g,
      (_, index: string) => `${cluster.replica(Number(index)).address.host}:${address.publicPort}`,
    )
    .replaceAll(/\/etc\/\w+\/quorate-ca\.crt/g, path.join(dataDir, 'ca/cluster-ca.crt'))
    .replaceAll(/\/etc\/\w+\/quorate\.pem/g, certificate);
  const file = path.join(dir, `${program.language}.conf`);
  writeFileSync(file, program.whole(here, { host: address.host, certificate }));
  return file;
};

type Answer = { readonly status: number; readonly text: string };
type Ask = (where: string, options?: readonly string[]) => Promise<Answer>;

/** Asks the site as somebody at an address of their own. */
const createAsker = (cluster: Cluster, prefix: string): Ask => {
  const { dataDir, address } = cluster.replica(0);
  const fixed = [
    '--silent',
    '--max-time',
    '20',
    '--cacert',
    path.join(dataDir, 'ca/cluster-ca.crt'),
    '--resolve',
    `${SITE}:${PORT}:${address.host}`,
  ];
  return async (where, options = []) => {
    const url = `https://${SITE}:${PORT}${prefix}${where}`;
    const { stdout } = await runCommand(
      ['curl', ...fixed, '--interface', clientOf(cluster), '--write-out', '\n%{http_code}', ...options, url],
      {
        env: childEnv(),
      },
    );
    const end = stdout.lastIndexOf('\n');
    return { status: Number(stdout.slice(end + 1)), text: stdout.slice(0, end) };
  };
};

const clientOf = (cluster: Cluster): string => cluster.replica(0).address.host.replace(/\d+$/, '99');
const as = (cluster: Cluster): readonly string[] => ['--header', `authorization: Bearer ${cluster.adminToken()}`];
const JSON_BODY = ['--header', 'content-type: application/json', '--data'];

const expectPageAndSession = async (cluster: Cluster, ask: Ask): Promise<void> => {
  expect(await ask('/')).toMatchObject({ status: 200, text: expect.stringContaining('<html') });
  const body = JSON.stringify({ userName: ADMINISTRATOR, password: readPassword(cluster.replica(0)) });
  const signIn = (origin: string) =>
    ask('/v1/session', ['--include', '--header', `origin: ${origin}`, ...JSON_BODY, body]);
  const answer = await signIn(`https://${SITE}:${PORT}`);
  expect([answer.status, answer.text]).toEqual([
    201,
    expect.stringMatching(/^set-cookie: __Host-quorate-session=.*Secure/im),
  ]);
  expect((await signIn('https://evil.example')).status).toBe(403);
  expect((await ask('/trpc/cluster.status', as(cluster))).status).toBe(200);
  const stream = await ask('/v1/events/watch', [...as(cluster), '--no-buffer', '--max-time', String(STREAM_SECONDS)]);
  expect(stream.text).toContain('"kind":"reset"');
};

/** On the replica that is never stopped. */
const makeMachine = async (cluster: Cluster): Promise<void> => {
  const home = cluster.replica(0);
  const create = () =>
    home
      .tell('vms.create', { name: 'tiny', image: 'tiny', node: home.name, memoryBytes: 2 ** 24, nics: [] })
      .catch(() => null);
  await waitFor(create, { timeoutMs: 60_000, what: 'a node that takes a machine' });
};

/** As a page opens it: the ticket from one replica, the WebSocket at whichever comes next. */
const expectConsole = async (cluster: Cluster, ask: Ask, prefix: string): Promise<void> => {
  const given = async () =>
    VmConsoleSchema.safeParse(
      JSON.parse((await ask('/v1/vms/tiny/console', [...as(cluster), ...JSON_BODY, '{}'])).text),
    ).data;
  const { dataDir, address } = cluster.replica(0);
  const hear = async (): Promise<boolean> => {
    const { path: where = '', protocols = [] } = (await given()) ?? {};
    const site = { host: `${SITE}:${PORT}`, origin: `https://${SITE}:${PORT}` };
    const upgrade = {
      connection: 'Upgrade',
      upgrade: 'websocket',
      'sec-websocket-version': '13',
      'sec-websocket-key': randomBytes(16).toString('base64'),
    };
    const headers = { ...site, ...upgrade, 'sec-websocket-protocol': protocols.join(', ') };
    const ca = readFileSync(path.join(dataDir, 'ca/cluster-ca.crt'));
    const request = https.get({
      host: address.host,
      port: PORT,
      servername: SITE,
      ca,
      path: prefix + where,
      headers,
      agent: false,
    });
    return new Promise((resolve, reject) => {
      request.on('error', reject).on('response', (answer) => resolve(answer.destroy() && false));
      request.on('upgrade', (_answer, socket, head) => {
        let heard = String(head);
        const look = (): void => void (heard.includes('tiny guest') && resolve(Boolean(socket.destroy())));
        socket.setTimeout(10_000, () => socket.destroy());
        socket.on('error', reject).on('close', () => resolve(false));
        socket.on('data', (bytes) => {
          heard += bytes;
          look();
        });
        look();
      });
    });
  };
  await waitFor(hear, { timeoutMs: 60_000, everyMs: 500, what: 'the greeting of a guest through the proxy' });
};

/** Each request may reach another replica than the one before. */
const expectFiles = async (cluster: Cluster, ask: Ask): Promise<void> => {
  const dir = path.join(dirOf(cluster), 'files');
  mkdirSync(dir, { recursive: true });
  const taken = await waitFor(
    async () => {
      const { snapshots } = JSON.parse((await ask('/v1/backups', as(cluster))).text) as {
        snapshots: { name: string }[];
      };
      return snapshots[0]?.name;
    },
    { timeoutMs: 60_000, what: 'a first snapshot' },
  );
  const pathOf = async (name: string, what: 'download' | 'upload'): Promise<string> =>
    (
      JSON.parse((await ask(`/v1/backups/${name}/${what}`, [...as(cluster), '--request', 'POST'])).text) as {
        file: string;
      }
    ).file;
  const first = path.join(dir, 'first.db');
  expect((await ask(await pathOf(taken, 'download'), ['--output', first])).status).toBe(200);
  for (const index of [0, 1, 2]) {
    const name = `quorate-20260101T${String(readdirSync(dir).length).padStart(2, '0')}000${index}Z.db`;
    const sent = await ask(await pathOf(name, 'upload'), [
      '--upload-file',
      first,
      '--header',
      'content-type: application/octet-stream',
    ]);
    expect([sent.status, sent.text]).toEqual([201, expect.stringContaining(name)]);
    const back = path.join(dir, name);
    expect((await ask(await pathOf(name, 'download'), ['--output', back])).status).toBe(200);
    expect(readFileSync(back).equals(readFileSync(first))).toBe(true);
  }
  const { entries } = JSON.parse((await ask('/v1/audit?limit=3', as(cluster))).text) as { entries: { from: string }[] };
  expect(entries.map(({ from }) => from)).toEqual([clientOf(cluster), clientOf(cluster), clientOf(cluster)]);
};

/** A replica that stops says so before it looks at a request, and the proxy leaves it within a second: programs repeat what was refused like that. */
const expectNoGap = async (cluster: Cluster, ask: Ask): Promise<void> => {
  const last = cluster.replica(2);
  const stopped = last.stop();
  const answers: Answer[] = [];
  for (let count = 0; count < 40; count += 1) answers.push(await ask('/v1/cluster', as(cluster)));
  await stopped;
  expect(answers.filter(({ status, text }) => status !== 200 && !text.includes('STOPPING'))).toEqual([]);
  expect(answers.slice(-10).map(({ status }) => status)).toEqual(Array(10).fill(200));
  last.start();
  await last.waitReady();
};
