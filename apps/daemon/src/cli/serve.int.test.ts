// @module-tag extended
import { chmod, cp, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { MemberListSchema } from '@quorate/core/api/cluster';
import { CreateJoinTokenOutputSchema, ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { errorRow } from '@quorate/core/errors/codes';
import { qemuHere } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readLastError } from './last-error';
import { createHost, type Daemon, type Host, openQuorated, type Quorated } from './testing/quorated';

let quorated: Quorated;
beforeAll(async () => {
  quorated = await openQuorated();
});
afterAll(() => quorated?.remove());

const mint = async (host: Host) =>
  CreateJoinTokenOutputSchema.parse(await host.call('mutation', 'joinTokens.create', { kind: 'cluster' }));
const tokens = async (host: Host) =>
  ListJoinTokensOutputSchema.parse(await host.call('query', 'joinTokens.list')).tokens;
const members = async (host: Host) => MemberListSchema.parse(await host.call('query', 'cluster.members')).members;

describe('quorated serve', () => {
  let host: Host;
  let daemon: Daemon;
  beforeAll(async () => {
    host = await createHost(quorated.directory, { name: 'n0', address: '127.0.24.161' });
    daemon = quorated.serve(host.configFile);
    await daemon.ready();
  });

  it('killed with -9 takes its etcd along, and comes back with its data', async () => {
    const minted = await mint(host);
    daemon.signal('SIGKILL');
    expect(await daemon.ended).toBe('SIGKILL');
    await expect.poll(() => host.isEtcdAlive().catch(() => false), { timeout: 10_000 }).toBe(false);
    daemon = quorated.serve(host.configFile);
    await daemon.ready();
    expect((await tokens(host)).map(({ id }) => id)).toEqual([minted.token.id]);
  });

  it('restarts an etcd that is killed, and serves again by itself', async () => {
    const before = await host.etcdPid();
    process.kill(before, 'SIGKILL');
    await expect
      .poll(async () => (await host.etcdPid().catch(() => before)) !== before, { timeout: 20_000 })
      .toBe(true);
    await expect.poll(() => tokens(host).then((list) => list.length), { timeout: 20_000 }).toBe(1);
  });

  it.skipIf(qemuHere === null)(
    'becomes a ready node with "quorated node enable", which does nothing the second time',
    async () => {
      await chmod(host.configFile, 0o640);
      const before = await readFile(host.configFile, 'utf8');
      const first = await quorated.run('node', 'enable', '--config', host.configFile);
      expect(first, first.stderr).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/restarting n0.*node n0 is ready/s),
      });
      expect(await host.call('query', 'nodes.list')).toMatchObject({
        nodes: [{ name: 'n0', state: 'ready', qemuVersion: qemuHere?.version }],
      });
      const etcdPid = await host.etcdPid();
      const second = await quorated.run('node', 'enable', '--config', host.configFile);
      expect(second, second.stderr).toMatchObject({ code: 0, stdout: expect.not.stringContaining('restarting') });
      expect(await host.etcdPid()).toBe(etcdPid);
      expect(await readFile(host.configFile, 'utf8')).toBe(`${before}node:\n  enabled: true\n`);
      expect((await stat(host.configFile)).mode & 0o777).toBe(0o640);
    },
    120_000,
  );

  it('cannot be started twice on the same data: terminal and exit status say why, and the one that runs is not said to have failed', async () => {
    const second = await quorated.run('serve', '--config', host.configFile);
    expect(second.code).toBe(errorRow('DATA_DIR_LOCKED').exit);
    expect(second.stderr).toMatch(new RegExp(`error DATA_DIR_LOCKED: process ${daemon.pid} `));
    expect(await readLastError(host.dataDir)).toBeNull();
    expect(await members(host)).toHaveLength(1);
  });

  it('ends politely on SIGTERM, and its etcd with it', async () => {
    daemon.signal('SIGTERM');
    expect(await daemon.ended).toBe(0);
    expect(await host.isEtcdAlive().catch(() => false)).toBe(false);
    expect(daemon.stderr()).toBe('');
  });

  it('refuses a configuration that it cannot follow before it touches anything', async () => {
    const refused = await quorated.run('serve', '--config', host.configFile, '--set', 'etcd.mode=triple');
    expect(refused.code).toBe(78);
    expect(refused.stderr).toContain('etcd.mode');
  });

  it('leaves why it could not run for commands that wait for it', async () => {
    const refused = await quorated.run('serve', '--config', host.configFile, '--set', 'etcd.name=another');
    expect(refused).toMatchObject({
      code: errorRow('IDENTITY_MISMATCH').exit,
      stderr: expect.stringContaining('error IDENTITY_MISMATCH'),
    });
    expect(await readLastError(host.dataDir)).toMatchObject({ code: 'IDENTITY_MISMATCH' });
  });
});

describe('mode bootstrap', () => {
  const names = ['b0', 'b1'];
  const addressOf = (index: number) => `127.0.24.${162 + index}`;
  const initialCluster = names.map((name, index) => `${name}=https://${addressOf(index)}:2380`).join(',');
  let hosts: Host[];

  it('begins with all members at once, which share the CA of "quorated ca init"', async () => {
    const etcd = `  mode: bootstrap\n  initial_cluster: ${initialCluster}\n`;
    hosts = await Promise.all(
      names.map((name, index) => createHost(quorated.directory, { name, address: addressOf(index), etcd })),
    );
    const [first] = hosts;
    if (!first) throw new Error('there are two hosts');
    const alone = await quorated.run('serve', '--config', first.configFile);
    expect(alone).toMatchObject({
      code: errorRow('CA_MISSING').exit,
      stderr: expect.stringContaining('error CA_MISSING'),
    });
    await quorated.run('ca', 'init', '--config', first.configFile);
    for (const host of hosts.slice(1))
      await cp(join(first.dataDir, 'ca'), join(host.dataDir, 'ca'), { recursive: true });
    const daemons = hosts.map((host) => quorated.serve(host.configFile));
    for (const daemon of daemons) await daemon.ready();
    for (const host of hosts)
      await expect
        .poll(async () => (await members(host)).map(({ name, role, phase }) => `${name} ${role} ${phase}`))
        .toEqual(names.map((name) => `${name} voter ready`));
  });

  it('has one set-up secret for all', async () => {
    const found = await Promise.all(
      hosts.map(({ dataDir }) => readFile(join(dataDir, 'setup-secret'), 'utf8').catch(() => null)),
    );
    expect(found.filter((secret) => secret !== null)).toHaveLength(1);
  });

  it('is joined by a host: "quorated join" checks without leaving a trace, then turns a running single replica into a voter', async () => {
    const [first] = hosts;
    if (!first) throw new Error('there are two hosts');
    const second = await createHost(quorated.directory, { name: 'j1', address: '127.0.24.167' });
    await quorated.serve(second.configFile).ready();
    const minted = await mint(first);
    const args = ['join', '--config', second.configFile, '--invite', minted.invitation, '--name', 'j1'];
    const before = await readFile(second.configFile, 'utf8');

    const checked = await quorated.run(...args, '--check-only');
    expect(checked).toMatchObject({ code: 0, stdout: expect.stringContaining('all checks passed') });
    expect(await readFile(second.configFile, 'utf8')).toBe(before);
    expect(await members(second)).toMatchObject([{ name: 'j1', isLeader: true }]);

    // At once, with the token that was only looked at, under another id: the look left no reservation behind.
    const joined = await quorated.run(...args);
    expect(joined, joined.stdout).toMatchObject({
      code: 0,
      stderr: '',
      stdout: expect.stringContaining('this host joined the cluster as a voter'),
    });
    for (const line of ['admitted as learner', 'moved the previous local data', 'promoted to voter', 'CA key received'])
      expect(joined.stdout).toContain(line);
    expect((await members(second)).map(({ name, role }) => [name, role])).toEqual([
      ['b0', 'voter'],
      ['b1', 'voter'],
      ['j1', 'voter'],
    ]);
    expect((await tokens(first)).map(({ state, uses }) => [state, uses.length])).toEqual([['exhausted', 1]]);
    expect(await readFile(second.configFile, 'utf8')).toContain('mode: join');
  });
});
