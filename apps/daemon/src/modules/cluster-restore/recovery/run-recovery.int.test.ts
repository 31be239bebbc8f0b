// @module-tag extended
import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { openRecoveryJournal, type RecoveryJournal } from './journal';
import type { RecoverDeps } from './recover-member';
import { readRecoveryState } from './recovery-state';
import { prepareRequestedRecovery, resumeRecoveryAtBoot } from './run-recovery';

const REQUESTER = {
  kind: 'session',
  name: 'ada',
  id: 'u1',
  role: 'admin',
  from: '192.0.2.1',
  requestId: 'r1',
} as const;
const PARAMS = {
  memberName: 'm0',
  peerUrl: 'https://127.0.108.1:2380',
  clusterToken: 'recovered',
  fromGeneration: 1,
  toGeneration: 2,
  losses: [],
};

let root: string;
let survivorDir: string;
let dataDir: string;
/** Runs `callback` against a real, private etcd that is started on the given data directory. */
const withEtcd = async <T>(
  etcdDir: string,
  callback: (client: Awaited<ReturnType<typeof startPrivateEtcd>>['client']) => Promise<T>,
): Promise<T> => {
  const options = {
    binary: findEtcdTool('etcd'),
    path: testPath(),
    dataDir: etcdDir,
    directory: root,
    name: 'm0',
    logger: silentLogger,
  };
  const { client, stop } = await startPrivateEtcd(options, new AbortController().signal);
  try {
    return await callback(client);
  } finally {
    await stop({ graceful: true });
  }
};

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-carry-'));
  survivorDir = join(root, 'survivor');
  await mkdir(survivorDir);
  const put = (key: string) => ({ compares: [], then: [{ kind: 'put' as const, key, value: Buffer.from('x') }] });
  await withEtcd(survivorDir, async (client) => {
    for (let i = 0; i < 20; i += 1) await client.txn(put(`known/${i}`));
  });
});
afterAll(() => rm(root, { recursive: true, force: true }));

class Killed extends Error {}
let stopping: AbortController;
const deps = (crashAt: string | null = null, overrides: Partial<RecoverDeps> = {}): RecoverDeps => ({
  etcd: findEtcdTool('etcd'),
  etcdutl: findEtcdTool('etcdutl'),
  searchPath: testPath(),
  // A killed process runs no cleanup code. Aborting the signal has the same effect here.
  failpoint: (name) => {
    if (name !== crashAt) return;
    stopping.abort();
    throw new Killed(name);
  },
  report: () => undefined,
  signal: stopping.signal,
  clock: systemClock,
  paths: { dataDir, etcdDir: join(dataDir, 'etcd'), pkiDir: join(dataDir, 'pki') },
  writeIdentity: (generation) => writeFile(join(dataDir, 'identity.json'), JSON.stringify({ generation })),
  ...overrides,
});
beforeEach(async () => {
  stopping = new AbortController();
  dataDir = await mkdtemp(join(root, 'data-'));
  await cp(survivorDir, join(dataDir, 'etcd'), { recursive: true });
  await mkdir(join(dataDir, 'pki'));
  await writeFile(join(dataDir, 'identity.json'), JSON.stringify({ generation: 1 }));
});

const open = (): Promise<RecoveryJournal> =>
  openRecoveryJournal({ dataDir, clock: systemClock, failpoint: () => undefined });
const requestOperation = async (): Promise<RecoveryJournal> => {
  const journal = await open();
  await journal.begin({ by: REQUESTER, parameters: PARAMS });
  return journal;
};
/** Simulates the recovery step of a replica's startup. */
const start = async (recoverDeps = deps()): Promise<RecoveryJournal> => {
  const journal = await open();
  await resumeRecoveryAtBoot(journal, { dataDir, createRecoverDeps: async () => recoverDeps });
  return journal;
};
const generation = async (): Promise<unknown> =>
  JSON.parse(await readFile(join(dataDir, 'identity.json'), 'utf8')).generation;
const countKeys = () =>
  withEtcd(join(dataDir, 'etcd'), async (client) => Number((await client.range({ prefix: 'known/' })).count));

describe('a recovery requested through the running daemon', () => {
  it('is prepared next to the old data and installed at the next startup', async () => {
    const journal = await requestOperation();
    expect(await prepareRequestedRecovery({ journal, recoverDeps: deps() })).toBe(true);
    expect(await generation()).toBe(1);
    expect(await readRecoveryState(dataDir)).toMatchObject({ phase: 'verified', summary: { keys: '20' } });
    expect((await start()).current()).toMatchObject({ outcome: 'done' });
    expect([await generation(), await countKeys()]).toEqual([2, 20]);
  });

  it('is finished by the next startup after a crash at each step', async () => {
    const journal = await requestOperation();
    await expect(prepareRequestedRecovery({ journal, recoverDeps: deps('recover:started') })).rejects.toThrow(Killed);
    for (const step of ['verified', 'clearing', 'done']) {
      stopping = new AbortController();
      await expect(start(deps(`recover:${step}`)), step).rejects.toThrow(Killed);
      expect((await open()).current(), step).toMatchObject({ outcome: 'open' });
    }
    stopping = new AbortController();
    expect((await start()).current()).toMatchObject({ outcome: 'done' });
    expect([await generation(), await countKeys()]).toEqual([2, 20]);
    // A further startup must not start a new recovery.
    const { folder } = (await readRecoveryState(dataDir)) ?? {};
    await start();
    expect((await readRecoveryState(dataDir))?.folder).toBe(folder);
  });

  it('is not repeated after a crash just before the journal was marked as done', async () => {
    await requestOperation();
    await start();
    const before = await readRecoveryState(dataDir);
    // Reopen the request, as if the outcome had not been written to disk.
    await requestOperation();
    expect((await start()).current()).toMatchObject({ outcome: 'done' });
    expect(await readRecoveryState(dataDir)).toEqual(before);
    // The offline command writes the journal only at its end.
    await rm(join(dataDir, 'recovery', 'requests.json'));
    expect((await start()).current()).toMatchObject({ outcome: 'done', parameters: { toGeneration: 2 } });
  });

  it('is aborted if the rebuild fails, and the replica keeps its old data', async () => {
    const journal = await requestOperation();
    expect(await prepareRequestedRecovery({ journal, recoverDeps: deps(null, { etcdutl: '/bin/false' }) })).toBe(false);
    expect(journal.current()).toMatchObject({ outcome: 'failed', problem: expect.stringContaining('etcdutl') });
    await start();
    expect([await generation(), await countKeys()]).toEqual([1, 20]);
    expect(await readdir(join(dataDir, 'recovery'))).toEqual(['requests.json', 'state.json']);
  });

  it('is aborted if it fails at startup before any data has moved', async () => {
    await requestOperation();
    expect((await start(deps(null, { etcd: '/bin/false' }))).current()).toMatchObject({ outcome: 'failed' });
    expect(await readRecoveryState(dataDir)).toMatchObject({ phase: 'undone' });
    expect(await generation()).toBe(1);
  });

  it('discards the copy of an interrupted offline recovery that has moved no data', async () => {
    const journal = await requestOperation();
    await prepareRequestedRecovery({ journal, recoverDeps: deps() });
    await rm(join(dataDir, 'recovery', 'requests.json'));
    await start();
    expect([await generation(), await readdir(join(dataDir, 'recovery'))]).toEqual([1, ['state.json']]);
    expect(await readRecoveryState(dataDir)).toMatchObject({ phase: 'undone' });
  });
});
