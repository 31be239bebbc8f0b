// @module-tag extended
import { chmod, cp, readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { MemberListSchema } from '@quorate/core/api/cluster';
import { CreateJoinTokenOutputSchema, ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readLastError } from './last-error';
import { createHost, createQuoratedHarness, type Daemon, type Host, type QuoratedHarness } from './testing/quorated';

let quorated: QuoratedHarness;
beforeAll(async () => {
  quorated = await createQuoratedHarness();
});
afterAll(() => quorated?.remove());

const createToken = async (host: Host) =>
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

  it('stops its etcd when it is killed with SIGKILL, and restarts with its data', async () => {
    const joinToken = await createToken(host);
    daemon.signal('SIGKILL');
    expect(await daemon.exited).toBe('SIGKILL');
    await expect.poll(() => host.isEtcdAlive().catch(() => false), { timeout: 10_000 }).toBe(false);
    daemon = quorated.serve(host.configFile);
    await daemon.ready();
    expect((await tokens(host)).map(({ id }) => id)).toEqual([joinToken.token.id]);
  });

  it('restarts a killed etcd and serves again', async () => {
    const before = await host.etcdPid();
    process.kill(before, 'SIGKILL');
    await expect
      .poll(async () => (await host.etcdPid().catch(() => before)) !== before, { timeout: 20_000 })
      .toBe(true);
    await expect.poll(() => tokens(host).then((list) => list.length), { timeout: 20_000 }).toBe(1);
  });

  it.skipIf(installedQemu === null)(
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
        items: [{ metadata: { name: 'n0' }, status: { state: 'ready', qemuVersion: installedQemu?.version } }],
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

  it('rejects a second daemon on the same data directory, without recording an error for the first', async () => {
    const second = await quorated.run('serve', '--config', host.configFile);
    expect(second.code).toBe(getErrorDefinition('DATA_DIR_LOCKED').exit);
    expect(second.stderr).toMatch(new RegExp(`error DATA_DIR_LOCKED: process ${daemon.pid} `));
    expect(await readLastError(host.dataDir)).toBeNull();
    expect(await members(host)).toHaveLength(1);
  });

  it('shuts down gracefully on SIGTERM, and stops its etcd', async () => {
    daemon.signal('SIGTERM');
    expect(await daemon.exited).toBe(0);
    expect(await host.isEtcdAlive().catch(() => false)).toBe(false);
    expect(daemon.stderr()).toBe('');
  });

  it('rejects an invalid configuration', async () => {
    const rejected = await quorated.run('serve', '--config', host.configFile, '--set', 'etcd.mode=triple');
    expect(rejected.code).toBe(78);
    expect(rejected.stderr).toContain('etcd.mode');
  });

  it('writes a fatal error to last-error.json', async () => {
    const rejected = await quorated.run('serve', '--config', host.configFile, '--set', 'etcd.name=another');
    expect(rejected).toMatchObject({
      code: getErrorDefinition('IDENTITY_MISMATCH').exit,
      stderr: expect.stringContaining('error IDENTITY_MISMATCH'),
    });
    expect(await readLastError(host.dataDir)).toMatchObject({ code: 'IDENTITY_MISMATCH' });
  });
});

describe('etcd.mode: bootstrap', () => {
  const names = ['b0', 'b1'];
  const hostAddress = (index: number) => `127.0.24.${162 + index}`;
  const initialCluster = names.map((name, index) => `${name}=https://${hostAddress(index)}:2380`).join(',');
  let hosts: Host[];

  it('starts all members together, with the CA from "quorated ca init"', async () => {
    const etcd = `  mode: bootstrap\n  initial_cluster: ${initialCluster}\n`;
    hosts = await Promise.all(
      names.map((name, index) => createHost(quorated.directory, { name, address: hostAddress(index), etcd })),
    );
    const [first] = hosts;
    if (!first) throw new Error('there are two hosts');
    const withoutCa = await quorated.run('serve', '--config', first.configFile);
    expect(withoutCa).toMatchObject({
      code: getErrorDefinition('CA_MISSING').exit,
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

  it('creates the setup secret on only one replica', async () => {
    const found = await Promise.all(
      hosts.map(({ dataDir }) => readFile(join(dataDir, 'setup-secret'), 'utf8').catch(() => null)),
    );
    expect(found.filter((secret) => secret !== null)).toHaveLength(1);
  });

  it('accepts a running single replica as a voter through "quorated join", after a --check-only run that changes nothing', async () => {
    const [first] = hosts;
    if (!first) throw new Error('there are two hosts');
    const second = await createHost(quorated.directory, { name: 'j1', address: '127.0.24.167' });
    await quorated.serve(second.configFile).ready();
    const joinToken = await createToken(first);
    const args = ['join', '--config', second.configFile, '--invite', joinToken.invitation, '--name', 'j1'];
    const before = await readFile(second.configFile, 'utf8');

    const checked = await quorated.run(...args, '--check-only');
    expect(checked).toMatchObject({ code: 0, stdout: expect.stringContaining('all checks passed') });
    expect(await readFile(second.configFile, 'utf8')).toBe(before);
    expect(await members(second)).toMatchObject([{ name: 'j1', isLeader: true }]);

    // Join immediately with the same token and a new join ID, which shows that the check left no reservation.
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
