// @module-tag extended
import { execFileSync } from 'node:child_process';
import { copyFile, cp, mkdir, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createHost, createQuoratedHarness, type Daemon, type Host, type QuoratedHarness } from './testing/quorated';
import { runInProcess } from './testing/run-in-process';

const ADDRESS = '127.0.104.10';
/** A generous timeout, for busy test hosts. */
const POLL_OPTIONS = { timeout: 60_000, interval: 200 };
let quorated: QuoratedHarness;
let host: Host;
let backups: string;
let name: string;
let running: Daemon | null = null;

/** Returns the on-demand backup. A scheduled backup may also exist, from before the first user was created. */
const findOnDemandBackup = async () => {
  const { snapshots } = (await host.call('query', 'backups.list')) as {
    snapshots: {
      name: string;
      origin: string;
      state: string;
      encoding?: { compression: string; encryption: string };
    }[];
  };
  return snapshots.find(({ origin }) => origin === 'on-demand');
};
const totalKeys = (file: string): number =>
  (
    JSON.parse(
      execFileSync(findEtcdTool('etcdutl'), ['snapshot', 'status', file, '-w', 'json'], {
        encoding: 'utf8',
        env: {},
        stdio: ['ignore', 'pipe', 'pipe'],
      }),
    ) as { totalKey: number }
  ).totalKey;
const createHostWithSameCa = async (hostName: string): Promise<Host> => {
  const created = await createHost(quorated.directory, { name: hostName, address: ADDRESS });
  await cp(join(host.dataDir, 'ca'), join(created.dataDir, 'ca'), { recursive: true });
  return created;
};

beforeAll(async () => {
  quorated = await createQuoratedHarness();
  host = await createHost(quorated.directory, { name: 'n0', address: ADDRESS });
  backups = join(quorated.directory, 'backups');
  await mkdir(backups);
  const config = await readFile(host.configFile, 'utf8');
  const policy = `workers:\n  backup: { enabled: true, dir: ${backups}, compression: gzip, encryption: cluster-key }\n`;
  await writeFile(host.configFile, config + policy);
});
afterAll(() => quorated?.remove());

describe('a compressed and encrypted cluster backup', () => {
  it('can be created, verified and browsed', { timeout: 180_000 }, async () => {
    running = quorated.serve(host.configFile);
    await running.ready();
    await host.call('mutation', 'access.init', { userName: 'ada', password: 'correct horse battery' });
    await host.call('mutation', 'backups.create');
    await expect.poll(async () => (await findOnDemandBackup())?.state, POLL_OPTIONS).toBe('verified');
    const snapshot = await findOnDemandBackup();
    expect(snapshot?.encoding).toMatchObject({ compression: 'gzip', encryption: 'cluster-key' });
    name = snapshot?.name ?? '';
    const kinds = (await host.call('query', 'browse.kinds', { name })) as { kinds: { kind: string }[] };
    expect(kinds.kinds.length).toBeGreaterThan(0);
  });

  it('can be restored without leaving a decrypted file behind', { timeout: 180_000 }, async () => {
    const tokens = async () => ((await host.call('query', 'joinTokens.list')) as { tokens: unknown[] }).tokens.length;
    await host.call('mutation', 'joinTokens.create', { kind: 'cluster' });
    expect(await tokens()).toBe(1);
    const plan = (await host.call('query', 'restore.plan', { name })) as {
      checks: { verdict: string; detail: string }[];
    };
    expect(plan.checks.filter(({ verdict }) => verdict === 'fail')).toEqual([]);
    const { id } = (await host.call('mutation', 'restore.start', { name, confirm: name })) as { id: string };
    const phase = async () =>
      ((await host.call('query', 'restore.status')) as { restore: { id: string; phase: string } | null }).restore;
    await expect.poll(() => phase().catch(() => null), POLL_OPTIONS).toMatchObject({ id, phase: 'done' });
    await expect.poll(() => tokens().catch(() => null), POLL_OPTIONS).toBe(0);
    expect((await readdir(join(host.dataDir, 'etcd'))).filter((entry) => entry.endsWith('.db'))).toEqual([]);
    // The safety backup of the previous state is encrypted too.
    const { snapshots } = (await host.call('query', 'backups.list')) as {
      snapshots: { origin: string; encoding?: object }[];
    };
    expect(snapshots.find(({ origin }) => origin === 'safety')?.encoding).toMatchObject({ encryption: 'cluster-key' });
    running?.signal('SIGTERM');
    await running?.exited;
  });

  it('names its cluster key in an age header, and is rejected by etcdutl', async () => {
    const head = (await readFile(join(backups, name))).subarray(0, 400).toString('latin1');
    const clusterKey = await readFile(join(host.dataDir, 'ca', 'cluster.key'), 'utf8');
    expect(head).toContain(`age-encryption.org/v1\n-> quorate ${clusterKey.trim().split('.').at(-1)} gzip `);
    expect(() => totalKeys(join(backups, name))).toThrow();
  });

  it('can be verified and decoded with the configured key or with --key', async () => {
    const file = join(backups, name);
    const verified = await runInProcess('backup', 'verify', file, '--config', host.configFile);
    expect([verified.code, verified.stdout]).toEqual([
      0,
      expect.stringMatching(/^decode +passed .*gzip, age with cluster key [0-9a-f]{16}/),
    ]);
    const to = join(quorated.directory, 'plain.db');
    const decoded = await runInProcess('backup', 'decode', file, '--to', to, '--config', host.configFile);
    expect([decoded.code, decoded.stderr, decoded.stdout]).toEqual([0, '', expect.stringContaining(`Wrote ${to}`)]);
    expect([totalKeys(to) > 0, (await stat(to)).mode & 0o777]).toEqual([true, 0o600]);
    expect((await runInProcess('backup', 'decode', file, '--to', to, '--config', host.configFile)).stderr).toContain(
      'error CONFLICT',
    );
    const key = join(quorated.directory, 'copied.key');
    await copyFile(join(host.dataDir, 'ca', 'cluster.key'), key);
    const json = await runInProcess('backup', 'decode', file, '--to', `${to}2`, '--key', key, '--json');
    expect(JSON.parse(json.stdout)).toMatchObject({ file: `${to}2`, sizeBytes: (await stat(to)).size });
  });

  it('cannot be decoded without its key, and the error names the key', async () => {
    const otherHost = await createHost(quorated.directory, { name: 'n1', address: ADDRESS });
    const to = join(quorated.directory, 'never.db');
    const args = ['backup', 'decode', join(backups, name), '--to', to, '--config', otherHost.configFile];
    expect((await runInProcess(...args)).stderr).toContain('error CLUSTER_KEY_MISSING');
    await runInProcess('ca', 'init', '--config', otherHost.configFile);
    const rejected = await runInProcess(...args);
    expect([rejected.code, rejected.stderr]).toEqual([
      getErrorDefinition('SNAPSHOT_KEY_UNKNOWN').exit,
      expect.stringMatching(/error SNAPSHOT_KEY_UNKNOWN: .* cluster key [0-9a-f]{16}/),
    ]);
    expect(await stat(to).catch(() => null)).toBeNull();
  });

  it('can be restored on a new host', { timeout: 180_000 }, async () => {
    const fresh = await createHostWithSameCa('n2');
    const { code, stderr, stdout } = await runInProcess(
      'restore',
      '--from',
      join(backups, name),
      '--config',
      fresh.configFile,
    );
    expect([code, stderr, stdout]).toEqual([
      0,
      '',
      expect.stringMatching(/decode +passed[\s\S]*restored: generation 2/),
    ]);
    expect((await readdir(join(fresh.dataDir, 'etcd'))).filter((entry) => entry.includes('plain'))).toEqual([]);
    await rm(backups, { recursive: true, force: true });
    running = quorated.serve(fresh.configFile);
    await running.ready();
    const users = async () =>
      ((await fresh.call('query', 'access.users.list')) as { users: { userName: string }[] }).users.map(
        ({ userName }) => userName,
      );
    await expect.poll(users, POLL_OPTIONS).toEqual(['ada']);
    running.signal('SIGTERM');
    await running.exited;
  });
});
