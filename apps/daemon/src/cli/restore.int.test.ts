// Takes an etcd snapshot of a real daemon with etcdctl, and then verifies and restores it on other simulated hosts.

import { execFileSync } from 'node:child_process';
import { copyFile, cp, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { RestoreStatusOutputSchema } from '@quorate/core/api/restore';
import { ClaimJobsOutputSchema, WorkerSchema } from '@quorate/core/api/workers';
import { getErrorDefinition } from '@quorate/core/errors/codes';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createHost, createQuoratedHarness, type Daemon, type Host, type QuoratedHarness } from './testing/quorated';
import { runInProcess } from './testing/run-in-process';

const ADDRESS = '127.0.82.10';
let quorated: QuoratedHarness;
let first: Host;
let snapshot: string;
let running: Daemon | null = null;

const start = async (host: Host): Promise<void> => {
  running = quorated.serve(host.configFile);
  await running.ready();
};
const stop = async (): Promise<void> => {
  running?.signal('SIGTERM');
  await running?.exited;
  running = null;
};
const users = async (host: Host) =>
  ((await host.call('query', 'access.users.list')) as { users: { userName: string }[] }).users
    .map(({ userName }) => userName)
    .sort();
const tokens = async (host: Host) =>
  ((await host.call('query', 'joinTokens.list')) as { tokens: { id: string }[] }).tokens.map(({ id }) => id);
const createToken = async (host: Host) =>
  ((await host.call('mutation', 'joinTokens.create', { kind: 'cluster' })) as { token: { id: string } }).token.id;
const saveSnapshot = (host: Host, file: string): void => {
  const pki = (name: string) => join(host.dataDir, 'pki', name);
  const tls = [`--cacert=${pki('client-ca.crt')}`, `--cert=${pki('client.crt')}`, `--key=${pki('client.key')}`];
  execFileSync(
    findEtcdTool('etcdctl'),
    [`--endpoints=https://${host.address}:2379`, ...tls, 'snapshot', 'save', file],
    { env: {}, stdio: 'pipe' },
  );
};
const createTestHost = async (name: string, etcd = ''): Promise<Host> =>
  createHost(quorated.directory, { name, address: ADDRESS, etcd });
const copyKeys = (host: Host, to: Host) => cp(join(host.dataDir, 'ca'), join(to.dataDir, 'ca'), { recursive: true });

let token: string;
let apiToken: string;
let job: string;
beforeAll(async () => {
  quorated = await createQuoratedHarness();
  first = await createTestHost('n0');
  await start(first);
  await first.call('mutation', 'access.init', { userName: 'ada', password: 'correct horse battery' });
  token = await createToken(first);
  const created = await first.call('mutation', 'access.tokens.create', { name: 'ci', role: 'admin' });
  apiToken = (created as { plaintext: string }).plaintext;
  const scheduledJob = {
    kind: 'maintenance.compact',
    payload: {},
    runAt: new Date(Date.now() + 86_400_000).toISOString(),
  };
  job = ((await first.call('mutation', 'jobs.enqueue', scheduledJob)) as { job: { id: string } }).job.id;
  snapshot = join(quorated.directory, 'taken.db');
  saveSnapshot(first, snapshot);
  await createToken(first);
  await stop();
});
afterEach(() => stop());
afterAll(() => quorated?.remove());

describe('quorated backup verify', () => {
  it('verifies an etcdctl snapshot without a running daemon, and leaves no files behind', async () => {
    const { configFile } = await createTestHost('v0');
    const { code, stdout } = await runInProcess('backup', 'verify', snapshot, '--config', configFile);
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(
        /footer +passed[\s\S]*restore +passed[\s\S]*records +passed[\s\S]*\nverified: the backup was restored and served requests after \d+ ms\n$/,
      ),
    ]);
    const json = JSON.parse(
      (await runInProcess('backup', 'verify', snapshot, '--json', '--config', configFile)).stdout,
    );
    expect(json).toMatchObject({
      file: snapshot,
      verified: true,
      found: { keys: { access: expect.any(Number), 'join-tokens': 1, ca: 1 } },
    });
    expect(await readdir(join(quorated.directory, '.quorate-opened'))).toEqual([]);
  });

  it('names the failed check of a corrupt snapshot, and exits with status 65', async () => {
    const broken = join(quorated.directory, 'broken.db');
    const bytes = await readFile(snapshot);
    bytes[9_000] = (bytes[9_000] ?? 0) ^ 1;
    await writeFile(broken, bytes);
    const result = await runInProcess('backup', 'verify', broken);
    expect([result.code, result.stdout]).toEqual([
      65,
      expect.stringContaining('FAILED: the backup did not pass the "footer" check'),
    ]);
    expect((await runInProcess('backup', 'verify', join(quorated.directory, 'none.db'))).code).toBe(
      getErrorDefinition('NOT_FOUND').exit,
    );
  });
});

describe('quorated restore', () => {
  it('restores the snapshot on an empty host as the next generation, which then accepts new work', async () => {
    const host = await createTestHost('n1');
    await copyKeys(first, host);
    const { code, stdout, stderr } = await runInProcess(
      'restore',
      '--from',
      snapshot,
      '--take-over',
      '--config',
      host.configFile,
    );
    expect([code, stderr, stdout]).toEqual([0, '', expect.stringContaining('restored: generation 2')]);
    expect(stdout).toContain('The state after the backup is lost');
    await start(host);
    const { review } = RestoreStatusOutputSchema.parse(await host.call('query', 'restore.status'));
    expect(review).toMatchObject({ state: 'pending', newerState: 'lost' });
    const listChecks = async () => JSON.stringify(await host.call('query', 'cluster.status'));
    await expect.poll(listChecks, { timeout: 15_000 }).toContain('CLUSTER_ON_HOLD');
    expect(await host.call('query', 'access.sessions.list', { all: true })).toMatchObject({ sessions: [] });
    const request = (bearer: string) =>
      fetch(`http://${ADDRESS}:8080/v1/api-tokens`, { headers: { authorization: `Bearer ${bearer}` } });
    expect(await (await request(apiToken)).text()).toContain('this API token is suspended');
    const signedIn = await fetch(`http://${ADDRESS}:8080/v1/session`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ userName: 'ada', password: 'correct horse battery' }),
    });
    expect((await request(((await signedIn.json()) as { accessToken: string }).accessToken)).status).toBe(200);
    await host.call('mutation', 'restore.accept', { id: review?.id });
    await expect.poll(async () => (await request(apiToken)).status, { timeout: 15_000 }).toBe(200);
    await expect.poll(listChecks, { timeout: 15_000 }).not.toContain('CLUSTER_ON_HOLD');
    expect(await users(host)).toEqual(['ada']);
    expect(await tokens(host)).toEqual([token]);
    expect(await host.call('query', 'jobs.show', { id: job })).toMatchObject({ id: job, phase: 'scheduled' });
    expect(await host.call('query', 'cluster.status')).toMatchObject({
      generation: 2,
      members: [{ name: 'n1', role: 'voter' }],
    });
    // The restored cluster runs jobs and creates tokens.
    const done = (await host.call('mutation', 'jobs.enqueue', { kind: 'maintenance.compact', payload: {} })) as {
      job: { id: string };
    };
    await expect
      .poll(async () => ((await host.call('query', 'jobs.show', { id: done.job.id })) as { phase: string }).phase, {
        timeout: 15_000,
      })
      .toBe('succeeded');
    await createToken(host);
    await stop();
  });

  it('issues higher fencing tokens each time the same snapshot is restored on a new host', {
    tags: ['extended'],
    timeout: 120_000,
  }, async () => {
    /** Each job is a write, so more jobs lead to a higher revision. */
    const fenceAfterRestore = async (name: string, jobCount: number): Promise<bigint> => {
      const host = await createTestHost(name);
      await copyKeys(first, host);
      await runInProcess('restore', '--from', snapshot, '--take-over', '--accept', '--config', host.configFile);
      await start(host);
      for (let count = 0; count < jobCount; count += 1)
        await host.call('mutation', 'jobs.enqueue', { kind: 'test.held' });
      const { id } = WorkerSchema.parse(await host.call('mutation', 'workers.register', { name: 'holder' }));
      const { jobs } = ClaimJobsOutputSchema.parse(
        await host.call('mutation', 'workers.claim', { id, kinds: ['test.held'] }),
      );
      await stop();
      return BigInt(jobs[0]?.fence ?? -1);
    };
    const before = await fenceAfterRestore('f1', 20);
    expect(await fenceAfterRestore('f2', 1)).toBeGreaterThan(before);
  });

  it('asks at a terminal whether the new cluster replaces the original', { tags: ['extended'] }, async () => {
    const host = await createTestHost('n5');
    await copyKeys(first, host);
    const { code, stdout } = await quorated.type('y\n', 'restore', '--from', snapshot, '--config', host.configFile);
    expect([code, stdout]).toEqual([
      0,
      expect.stringMatching(/permanently down[\s\S]*\[y\/N\][\s\S]*restored: generation 2/),
    ]);
    expect(stdout).not.toContain('are suspended until');
  });

  it('rejects a host with missing or different keys, and a host that has data', {
    tags: ['extended'],
  }, async () => {
    const host = await createTestHost('n2');
    const missing = await runInProcess('restore', '--from', snapshot, '--config', host.configFile);
    expect([missing.code, missing.stderr]).toEqual([
      getErrorDefinition('CA_MISSING').exit,
      expect.stringContaining(join(host.dataDir, 'ca', 'cluster-ca.crt')),
    ]);
    await runInProcess('ca', 'init', '--config', host.configFile);
    expect((await runInProcess('restore', '--from', snapshot, '--config', host.configFile)).stderr).toContain(
      'error CA_DIVERGED',
    );
    const full = await runInProcess('restore', '--from', snapshot, '--config', first.configFile);
    expect(full.stderr).toMatch(/error CONFLICT: .* already contains the data[\s\S]*--force/);
  });

  it('with --force sets the existing data aside and restores the snapshot', { tags: ['extended'] }, async () => {
    const { code, stdout } = await runInProcess(
      'restore',
      '--from',
      snapshot,
      '--force',
      '--json',
      '--config',
      first.configFile,
    );
    expect([code, JSON.parse(stdout)]).toEqual([
      0,
      {
        generation: 2,
        revision: expect.any(String),
        setAside: expect.stringContaining('set-aside'),
        review: expect.objectContaining({ newerState: 'known', state: 'not-required' }),
      },
    ]);
    await start(first);
    expect(await tokens(first)).toEqual([token]);
    const locked = await runInProcess('restore', '--from', snapshot, '--force', '--config', first.configFile);
    expect(locked.code).toBe(getErrorDefinition('DATA_DIR_LOCKED').exit);
    await stop();
  });
});

describe('etcd.restore_from', { tags: ['extended'] }, () => {
  it('restores the snapshot at the first start, and is ignored afterwards', async () => {
    const moved = join(quorated.directory, 'at-boot.db');
    await copyFile(snapshot, moved);
    const host = await createTestHost('n3', `  restore_from: ${moved}\n`);
    await copyKeys(first, host);
    await start(host);
    expect(await tokens(host)).toEqual([token]);
    const newToken = await createToken(host);
    await stop();
    await rm(moved);
    await start(host);
    expect((await tokens(host)).sort()).toEqual([token, newToken].sort());
    await stop();
  });
});

describe('a manual restore with etcdutl', { tags: ['extended'] }, () => {
  it("is served under the host's existing identity", async () => {
    const { dataDir, configFile } = await createTestHost('n4');
    const host = await createTestHost('n4');
    await copyKeys(first, host);
    await start(host);
    const savedToken = await createToken(host);
    saveSnapshot(host, join(quorated.directory, 'by-hand.db'));
    const laterToken = await createToken(host);
    await stop();
    await mkdir(join(dataDir, 'old'));
    await rename(join(dataDir, 'etcd'), join(dataDir, 'old', 'etcd'));
    const peer = `https://${ADDRESS}:2380`;
    execFileSync(
      findEtcdTool('etcdutl'),
      [
        'snapshot',
        'restore',
        join(quorated.directory, 'by-hand.db'),
        `--data-dir=${dataDir}/etcd`,
        '--name=n4',
        `--initial-cluster=n4=${peer}`,
        `--initial-advertise-peer-urls=${peer}`,
        '--bump-revision=1000000000',
        '--mark-compacted',
      ],
      { env: {}, stdio: 'pipe' },
    );
    running = quorated.serve(configFile);
    await running.ready();
    expect(await tokens(host)).toEqual([savedToken]);
    expect(await tokens(host)).not.toContain(laterToken);
    await stop();
  });
});
