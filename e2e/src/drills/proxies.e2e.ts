/**
 * Runs HAProxy, Caddy and nginx in front of real replicas with the configurations from docs/guides/proxies.md,
 * both at the site root and under a path prefix. Only addresses, host names and file paths are substituted.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import https from 'node:https';
import path from 'node:path';
import { VmConsoleSchema } from '@quorate/core/api/vm-console';
import { afterAll, describe, expect, it } from 'vitest';
import { findCodeBlocks, readDocuments } from '../../../scripts/lib/documents.mjs';
import { ADMINISTRATOR, readPassword } from '../harness/administrator';
import type { Cluster } from '../harness/cluster';
import { childEnv } from '../harness/paths';
import { createProcessGroup } from '../harness/processes';
import { runCommand } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { hasQemu } from '../harness/vm-processes';
import { TINY_GUEST, toNewVm } from '../harness/vm-requests';
import { waitFor } from '../harness/wait-for';

const SITE = 'example.net';
const PORT = 9443;
const STREAM_SECONDS = 2;

/**
 * Describes a reverse proxy. `addPathPrefix` inserts the guide's lines for a path prefix into the configuration.
 * `toConfigFile` turns the guide's snippet into a complete configuration file.
 */
type ProxySpec = {
  readonly name: string;
  readonly language: string;
  readonly command: (file: string, dir: string) => readonly string[];
  readonly addPathPrefix: (text: string, lines: string) => string;
  readonly toConfigFile: (text: string, at: { readonly host: string; readonly certificate: string }) => string;
};

const PROXIES: readonly ProxySpec[] = [
  {
    name: 'HAProxy',
    language: 'haproxy',
    command: (file) => ['haproxy', '-db', '-f', file],
    addPathPrefix: (text, lines) => text.replaceAll(/^backend .*\n/gm, (line) => line + lines),
    toConfigFile: (text, { host }) => text.replace('bind :443', `bind ${host}:${PORT}`),
  },
  {
    name: 'Caddy',
    language: 'caddyfile',
    command: (file, dir) => ['env', `HOME=${dir}`, 'caddy', 'run', '--adapter', 'caddyfile', '--config', file],
    addPathPrefix: (text, lines) => text.replace(/^\S*example\.net \{[\s\S]*/m, () => lines),
    toConfigFile: (text, { host, certificate }) =>
      `{\n admin off\n auto_https disable_redirects\n https_port ${PORT}\n default_bind ${host}\n}\n${text.replace(/^example\.net \{/m, (line) => `${line}\n tls ${certificate} ${certificate}`)}`,
  },
  {
    name: 'nginx',
    language: 'nginx',
    command: (file, dir) => ['nginx', '-p', dir, '-e', 'stderr', '-c', file],
    addPathPrefix: (text, lines) => text.replace(/^ {4}location \/ \{[\s\S]*?^ {4}\}\n/m, () => lines),
    toConfigFile: (text, { host }) =>
      `daemon off;\npid nginx.pid;\nevents {}\nhttp {\naccess_log off;\n${text.replace('listen 443', `listen ${host}:${PORT}`)}}\n`,
  },
];

const isInstalled = ({ language, command }: ProxySpec): boolean => {
  const program = command('', '').find((arg) => arg === language || arg === 'caddy') ?? language;
  return (childEnv()['PATH'] ?? '').split(path.delimiter).some((dir) => existsSync(path.join(dir, program)));
};

describe.runIf(process.platform === 'linux')('replicas behind a reverse proxy', () => {
  const getCluster = useCluster('proxies', {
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
  let isBootstrapped = false;

  for (const program of PROXIES) {
    it.runIf(isInstalled(program))(
      `serve all features through ${program.name}, also under a path prefix and while one replica stops`,
      { timeout: 240_000 },
      async () => {
        const cluster = getCluster();
        if (!isBootstrapped) await cluster.bootstrap();
        if (!isBootstrapped && hasQemu()) await createVm(cluster);
        isBootstrapped = true;
        for (const prefix of ['', '/quorate']) {
          const send = createProxyClient(cluster, prefix);
          const proxy = group.start({
            command: program.command(configure(cluster, program, prefix !== ''), proxyDir(cluster)),
            env: childEnv(),
            logFile: path.join(proxyDir(cluster), 'log'),
            deathSignal: 'SIGKILL',
          });
          try {
            await waitFor(async () => (await send('/readyz')).status === 200, {
              timeoutMs: 20_000,
              description: `${program.name} to serve requests`,
            });
            await expectPageAndSession(cluster, send);
            await expectFiles(cluster, send);
            if (hasQemu()) await expectConsole(cluster, send, prefix);
            if (prefix === '') await expectNoGap(cluster, send);
          } finally {
            await proxy.stop();
          }
        }
      },
    );
  }
});

const proxyDir = (cluster: Cluster): string => path.join(cluster.dir, 'proxy');

/**
 * Writes the guide's configuration and returns the file's path. The proxy uses a replica's certificate, which includes
 * the site's name.
 */
const configure = (cluster: Cluster, program: ProxySpec, hasPathPrefix: boolean): string => {
  const dir = proxyDir(cluster);
  const { dataDir, address } = cluster.replica(0);
  const certificate = path.join(dir, 'site.pem');
  mkdirSync(dir, { recursive: true });
  writeFileSync(
    certificate,
    ['crt', 'key'].map((part) => readFileSync(path.join(dataDir, `pki/server.${part}`), 'utf8')).join(''),
    { mode: 0o600 },
  );
  const blocks = findCodeBlocks(readDocuments('docs').get('docs/guides/proxies.md') ?? '').filter(
    ({ language }) => language === program.language,
  );
  const [text = '', lines = ''] = ['', 'below'].map(
    (wantedNote) => blocks.find(({ note }) => note === wantedNote)?.text,
  );
  const configText = (hasPathPrefix ? program.addPathPrefix(text, lines) : text)
    .replaceAll(`quorate.${SITE}`, SITE)
    .replaceAll(
      /10\.0\.0\.1(\d):8080/g,
      (_, index: string) => `${cluster.replica(Number(index)).address.host}:${address.publicPort}`,
    )
    .replaceAll(/\/etc\/\w+\/quorate-ca\.crt/g, path.join(dataDir, 'ca/cluster-ca.crt'))
    .replaceAll(/\/etc\/\w+\/quorate\.pem/g, certificate);
  const file = path.join(dir, `${program.language}.conf`);
  writeFileSync(file, program.toConfigFile(configText, { host: address.host, certificate }));
  return file;
};

type ProxyResponse = { readonly status: number; readonly text: string };
type SendRequest = (urlPath: string, options?: readonly string[]) => Promise<ProxyResponse>;

/** Returns a function that sends requests to the proxy with curl, from a separate client address. */
const createProxyClient = (cluster: Cluster, prefix: string): SendRequest => {
  const { dataDir, address } = cluster.replica(0);
  const commonArgs = [
    '--silent',
    '--max-time',
    '20',
    '--cacert',
    path.join(dataDir, 'ca/cluster-ca.crt'),
    '--resolve',
    `${SITE}:${PORT}:${address.host}`,
  ];
  return async (urlPath, options = []) => {
    const url = `https://${SITE}:${PORT}${prefix}${urlPath}`;
    const { stdout } = await runCommand(
      ['curl', ...commonArgs, '--interface', clientAddress(cluster), '--write-out', '\n%{http_code}', ...options, url],
      {
        env: childEnv(),
      },
    );
    const end = stdout.lastIndexOf('\n');
    return { status: Number(stdout.slice(end + 1)), text: stdout.slice(0, end) };
  };
};

const clientAddress = (cluster: Cluster): string => cluster.replica(0).address.host.replace(/\d+$/, '99');
const authArgs = (cluster: Cluster): readonly string[] => ['--header', `authorization: Bearer ${cluster.adminToken()}`];
const JSON_BODY = ['--header', 'content-type: application/json', '--data'];

const expectPageAndSession = async (cluster: Cluster, send: SendRequest): Promise<void> => {
  expect(await send('/')).toMatchObject({ status: 200, text: expect.stringContaining('<html') });
  const body = JSON.stringify({ userName: ADMINISTRATOR, password: readPassword(cluster.replica(0)) });
  const signIn = (origin: string) =>
    send('/v1/session', ['--include', '--header', `origin: ${origin}`, ...JSON_BODY, body]);
  const response = await signIn(`https://${SITE}:${PORT}`);
  expect([response.status, response.text]).toEqual([
    201,
    expect.stringMatching(/^set-cookie: __Host-quorate-session=.*Secure/im),
  ]);
  expect((await signIn('https://evil.example')).status).toBe(403);
  expect((await send('/trpc/cluster.status', authArgs(cluster))).status).toBe(200);
  const stream = await send('/v1/events/watch', [
    ...authArgs(cluster),
    '--no-buffer',
    '--max-time',
    String(STREAM_SECONDS),
  ]);
  expect(stream.text).toContain('"kind":"reset"');
};

/** Creates a VM on the replica that the test never stops. */
const createVm = async (cluster: Cluster): Promise<void> => {
  const firstReplica = cluster.replica(0);
  const create = () =>
    firstReplica
      .mutate('vms.create', toNewVm('tiny', { ...TINY_GUEST, node: firstReplica.name, nics: [] }))
      .catch(() => null);
  await waitFor(create, { timeoutMs: 60_000, description: 'a node to accept the VM' });
};

/** Opens a VM console as the dashboard does: one replica issues the ticket, and any replica may get the WebSocket. */
const expectConsole = async (cluster: Cluster, send: SendRequest, prefix: string): Promise<void> => {
  const requestTicket = async () =>
    VmConsoleSchema.safeParse(
      JSON.parse((await send('/v1/vms/tiny/console', [...authArgs(cluster), ...JSON_BODY, '{}'])).text),
    ).data;
  const { dataDir, address } = cluster.replica(0);
  const readsGreeting = async (): Promise<boolean> => {
    const { path: urlPath = '', protocols = [] } = (await requestTicket()) ?? {};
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
      path: prefix + urlPath,
      headers,
      agent: false,
    });
    return new Promise((resolve, reject) => {
      request.on('error', reject).on('response', (response) => resolve(response.destroy() && false));
      request.on('upgrade', (_response, socket, head) => {
        let received = String(head);
        const checkGreeting = (): void => void (received.includes('tiny guest') && resolve(Boolean(socket.destroy())));
        socket.setTimeout(10_000, () => socket.destroy());
        socket.on('error', reject).on('close', () => resolve(false));
        socket.on('data', (bytes) => {
          received += bytes;
          checkGreeting();
        });
        checkGreeting();
      });
    });
  };
  await waitFor(readsGreeting, {
    timeoutMs: 60_000,
    everyMs: 500,
    description: "the guest's greeting to arrive through the proxy",
  });
};

/** Downloads and uploads backups. Each request may reach a different replica. */
const expectFiles = async (cluster: Cluster, send: SendRequest): Promise<void> => {
  const dir = path.join(proxyDir(cluster), 'files');
  mkdirSync(dir, { recursive: true });
  const snapshotName = await waitFor(
    async () => {
      const { snapshots } = JSON.parse((await send('/v1/backups', authArgs(cluster))).text) as {
        snapshots: { name: string }[];
      };
      return snapshots[0]?.name;
    },
    { timeoutMs: 60_000, description: 'the first snapshot' },
  );
  const getTransferPath = async (name: string, direction: 'download' | 'upload'): Promise<string> =>
    (
      JSON.parse(
        (await send(`/v1/backups/${name}/${direction}`, [...authArgs(cluster), '--request', 'POST'])).text,
      ) as {
        file: string;
      }
    ).file;
  const first = path.join(dir, 'first.db');
  expect((await send(await getTransferPath(snapshotName, 'download'), ['--output', first])).status).toBe(200);
  for (const index of [0, 1, 2]) {
    const name = `quorate-20260101T${String(readdirSync(dir).length).padStart(2, '0')}000${index}Z.db`;
    const sent = await send(await getTransferPath(name, 'upload'), [
      '--upload-file',
      first,
      '--header',
      'content-type: application/octet-stream',
    ]);
    expect([sent.status, sent.text]).toEqual([201, expect.stringContaining(name)]);
    const downloaded = path.join(dir, name);
    expect((await send(await getTransferPath(name, 'download'), ['--output', downloaded])).status).toBe(200);
    expect(readFileSync(downloaded).equals(readFileSync(first))).toBe(true);
  }
  const { entries } = JSON.parse((await send('/v1/audit?limit=3', authArgs(cluster))).text) as {
    entries: { from: string }[];
  };
  expect(entries.map(({ from }) => from)).toEqual([
    clientAddress(cluster),
    clientAddress(cluster),
    clientAddress(cluster),
  ]);
};

/**
 * Asserts that stopping a replica causes no errors except STOPPING, which clients can safely retry because the request
 * was not processed. The proxy stops using the replica within a second.
 */
const expectNoGap = async (cluster: Cluster, send: SendRequest): Promise<void> => {
  const last = cluster.replica(2);
  const stopped = last.stop();
  const responses: ProxyResponse[] = [];
  for (let count = 0; count < 40; count += 1) responses.push(await send('/v1/cluster', authArgs(cluster)));
  await stopped;
  expect(responses.filter(({ status, text }) => status !== 200 && !text.includes('STOPPING'))).toEqual([]);
  expect(responses.slice(-10).map(({ status }) => status)).toEqual(Array(10).fill(200));
  last.start();
  await last.waitReady();
};
