// @module-tag extended
import { cp, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startPrivateEtcd } from '@quorate/etcd/private-etcd';
import { findEtcdTool, testPath } from '@quorate/etcd/testing/etcd-binary';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type AskedJournal, openAskedJournal } from './asked';
import { prepareAsked, settleAsked } from './carry-out';
import type { RecoverDeps } from './recover-member';
import { readRecoveryState, refuseUnfinishedRecovery } from './recovery-state';
import { undoRefusalOf } from './tell-status';

const BY = { kind: 'session', name: 'ada', id: 'u1', role: 'admin', from: '192.0.2.1', requestId: 'r1' } as const;
const WISH = {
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
const serving = async <T>(
  etcdDir: string,
  act: (client: Awaited<ReturnType<typeof startPrivateEtcd>>['client']) => Promise<T>,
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
    return await act(client);
  } finally {
    await stop({ isKept: true });
  }
};

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-carry-'));
  survivorDir = join(root, 'survivor');
  await mkdir(survivorDir);
  const put = (key: string) => ({ compares: [], then: [{ kind: 'put' as const, key, value: Buffer.from('x') }] });
  await serving(survivorDir, async (client) => {
    for (let i = 0; i < 20; i += 1) await client.txn(put(`known/${i}`));
  });
});
afterAll(() => rm(root, { recursive: true, force: true }));

class Killed extends Error {}
let stopping: AbortController;
const deps = (dieAt: string | null = null, part: Partial<RecoverDeps> = {}): RecoverDeps => ({
  etcd: findEtcdTool('etcd'),
  etcdutl: findEtcdTool('etcdutl'),
  searchPath: testPath(),
  // A killed process does nothing more: neither does one whose signal has aborted.
  failpoint: (name) => {
    if (name !== dieAt) return;
    stopping.abort();
    throw new Killed(name);
  },
  report: () => undefined,
  signal: stopping.signal,
  clock: systemClock,
  paths: { dataDir, etcdDir: join(dataDir, 'etcd'), pkiDir: join(dataDir, 'pki') },
  writeIdentity: (generation) => writeFile(join(dataDir, 'identity.json'), JSON.stringify({ generation })),
  ...part,
});
beforeEach(async () => {
  stopping = new AbortController();
  dataDir = await mkdtemp(join(root, 'data-'));
  await cp(survivorDir, join(dataDir, 'etcd'), { recursive: true });
  await mkdir(join(dataDir, 'pki'));
  await writeFile(join(dataDir, 'identity.json'), JSON.stringify({ generation: 1 }));
});

const open = (): Promise<AskedJournal> => openAskedJournal({ dataDir, clock: systemClock, failpoint: () => undefined });
const asked = async (kind: 'recover' | 'undo' = 'recover'): Promise<AskedJournal> => {
  const journal = await open();
  await journal.begin({ kind, by: BY, wish: WISH });
  return journal;
};
/** What a start of the replica does. */
const start = async (hands = deps()): Promise<AskedJournal> => {
  const journal = await open();
  await settleAsked(journal, { dataDir, hands: async () => hands });
  return journal;
};
const generation = async (): Promise<unknown> =>
  JSON.parse(await readFile(join(dataDir, 'identity.json'), 'utf8')).generation;
const keysServed = () =>
  serving(join(dataDir, 'etcd'), async (client) => Number((await client.range({ prefix: 'known/' })).count));
const canUndo = async () => undoRefusalOf({ dataDir, journal: await open(), voters: () => 1, generation: 2 });

describe('a recovery that was asked of a running replica', () => {
  it('is prepared beside the old data, and put in place by the next start', async () => {
    const journal = await asked();
    expect(await prepareAsked({ journal, hands: deps() })).toBe(true);
    expect(await generation()).toBe(1);
    expect(await readRecoveryState(dataDir)).toMatchObject({ phase: 'proven', proof: { keys: '20' } });
    expect((await start()).current()).toMatchObject({ outcome: 'done' });
    expect([await generation(), await keysServed(), await canUndo()]).toEqual([2, 20, null]);
  });

  it('and killed after every step is finished by the next start', async () => {
    const journal = await asked();
    await expect(prepareAsked({ journal, hands: deps('recover:begun') })).rejects.toThrow(Killed);
    for (const step of ['proven', 'clearing', 'done']) {
      stopping = new AbortController();
      await expect(start(deps(`recover:${step}`)), step).rejects.toThrow(Killed);
      expect((await open()).current(), step).toMatchObject({ outcome: 'open' });
    }
    stopping = new AbortController();
    expect((await start()).current()).toMatchObject({ outcome: 'done' });
    expect([await generation(), await keysServed()]).toEqual([2, 20]);
    // Another start begins nothing anew.
    const { folder } = (await readRecoveryState(dataDir)) ?? {};
    await start();
    expect((await readRecoveryState(dataDir))?.folder).toBe(folder);
  });

  it('and killed before it was noted as done is not done twice', async () => {
    await asked();
    await start();
    const before = await readRecoveryState(dataDir);
    // As if the note had not reached the disk.
    await asked();
    expect((await start()).current()).toMatchObject({ outcome: 'done' });
    expect(await readRecoveryState(dataDir)).toEqual(before);
  });

  it('that cannot be made is given up, and the replica goes on with its old data', async () => {
    const journal = await asked();
    expect(await prepareAsked({ journal, hands: deps(null, { etcdutl: '/bin/false' }) })).toBe(false);
    expect(journal.current()).toMatchObject({ outcome: 'failed', problem: expect.stringContaining('etcdutl') });
    await start();
    expect([await generation(), await keysServed()]).toEqual([1, 20]);
    expect(await readdir(join(dataDir, 'recovery'))).toEqual(['asked.json', 'state.json']);
  });

  it('that fails at the start is given up there, as long as nothing has moved', async () => {
    await asked();
    expect((await start(deps(null, { etcd: '/bin/false' }))).current()).toMatchObject({ outcome: 'failed' });
    await refuseUnfinishedRecovery(dataDir);
    expect(await generation()).toBe(1);
  });

  it('is not begun for a command that did not finish: the command goes on', async () => {
    const journal = await asked();
    await prepareAsked({ journal, hands: deps() });
    await rm(join(dataDir, 'recovery', 'asked.json'));
    await expect(start()).rejects.toMatchObject({ code: 'RECOVERY_UNFINISHED' });
  });
});

describe('taking it back', () => {
  beforeEach(async () => {
    await asked();
    await start();
  });

  it('is finished by the next start when it was killed after every step', async () => {
    await asked('undo');
    for (const step of ['undoing', 'returning', 'returned']) {
      await expect(start(deps(`recover:${step}`)), step).rejects.toThrow(Killed);
      stopping = new AbortController();
    }
    expect((await start()).current()).toMatchObject({ kind: 'undo', outcome: 'done' });
    expect([await generation(), await keysServed()]).toEqual([1, 20]);
    expect(await canUndo()).toMatch(/no recovery/);
  });

  it('is given up when the old data are gone: the new generation goes on', async () => {
    const { folder } = (await readRecoveryState(dataDir)) ?? {};
    await rm(join(dataDir, 'set-aside', folder ?? ''), { recursive: true });
    expect(await canUndo()).toMatch(/no longer on this host/);
    await asked('undo');
    expect((await start()).current()).toMatchObject({
      outcome: 'failed',
      problem: expect.stringContaining('set-aside'),
    });
    expect([await generation(), await keysServed()]).toEqual([2, 20]);
  });
});
