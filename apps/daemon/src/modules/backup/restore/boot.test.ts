import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RestoreOperation, RestorePhase } from '@quorate/core/restore/operation';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { settleAtBoot } from './boot';
import { type Journal, openJournal } from './journal';

const ID = '00112233445566aa';
const UNDO = '00112233445566bb';
let dataDir: string;
let etcdDir: string;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-restore-'));
  etcdDir = join(dataDir, 'etcd');
  await put('member', 'live');
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const put = async (name: string, text: string): Promise<void> => {
  await mkdir(join(etcdDir, name), { recursive: true });
  await writeFile(join(etcdDir, name, 'db'), text);
};
const serves = () => readFile(join(etcdDir, 'member', 'db'), 'utf8');

const operation = (part: Partial<RestoreOperation> = {}): RestoreOperation => ({
  id: ID,
  kind: 'restore',
  undoes: null,
  coordinator: 'n0',
  by: 'ada',
  asker: null,
  beganAtMs: 1,
  source: { name: 's', sha256: 'ab'.repeat(32), sizeBytes: 1, revision: null, keys: null },
  voters: ['n0', 'n1', 'n2'].map((name) => ({
    name,
    peerUrl: `https://${name}:2380`,
    replicaUrl: `https://${name}:8443`,
  })),
  clusterToken: 'token',
  fromGeneration: 1,
  toGeneration: 2,
  ...part,
});

class Died extends Error {}
const open = (diesAt: string | null = null): Promise<Journal> =>
  openJournal({
    dataDir,
    clock: { now: () => 1 },
    failpoint: (name) => {
      if (name === diesAt) throw new Died(name);
    },
  });

const begin = async (phase: RestorePhase, part: Partial<RestoreOperation> = {}): Promise<void> => {
  const journal = await open();
  await journal.begin(operation(part));
  await journal.advance(part.id ?? ID, phase, { text: phase });
};

/** One start of the replica, which dies at this point. */
const boot = async (selfName: string, diesAt: string | null = null) => {
  let generation: number | null = null;
  const journal = await open(diesAt);
  await settleAtBoot({
    journal,
    etcdDir,
    selfName,
    failpoint: (name) => {
      if (name === diesAt) throw new Died(name);
    },
    setGeneration: async (next) => {
      generation = next;
    },
    report: () => undefined,
  });
  return { phase: journal.current()?.phase, generation };
};

describe('a start within a restore', () => {
  it('that was decided puts the data in place, wherever an earlier start died', async () => {
    for (const point of ['restore:aside', 'restore:moved', 'restore:identity', null]) {
      await rm(etcdDir, { recursive: true, force: true });
      await put('member', 'live');
      await put(`restored-${ID}/member`, 'restored');
      await begin('committed');
      if (point !== null) await expect(boot('n1', point)).rejects.toThrow(Died);
      expect(await boot('n1')).toEqual({ phase: 'switched', generation: 2 });
      expect(await serves()).toBe('restored');
      expect(await readFile(join(etcdDir, `member.before-${ID}`, 'db'), 'utf8')).toBe('live');
    }
  });

  it('that cannot have been decided, because this replica was not prepared, is given up', async () => {
    for (const name of ['n0', 'n1']) {
      await put(`restored-${ID}/member`, 'restored');
      await begin('preparing');
      expect(await boot(name)).toEqual({ phase: 'aborted', generation: null });
      expect([await serves(), await readdir(etcdDir)]).toEqual(['live', ['member']]);
    }
  });

  it('leaves a prepared replica as it is, also the one that was to decide: it has to ask', async () => {
    for (const name of ['n0', 'n1']) {
      await put(`restored-${ID}/member`, 'restored');
      await begin('prepared');
      expect(await boot(name)).toEqual({ phase: 'prepared', generation: null });
      expect(await serves()).toBe('live');
    }
  });

  it('takes back what the others gave up, and forgets nothing of either', async () => {
    await put(`restored-${ID}/member`, 'restored');
    await begin('committed');
    await boot('n1');
    await begin('returning');
    expect(await boot('n1')).toEqual({ phase: 'aborted', generation: 1 });
    expect(await serves()).toBe('live');
    expect(await readFile(join(etcdDir, `restored-${ID}`, 'member', 'db'), 'utf8')).toBe('restored');
  });

  it('puts the data from before back for an undo', async () => {
    await put(`member.before-${ID}`, 'before');
    await begin('committed', { id: UNDO, kind: 'undo', undoes: ID, fromGeneration: 2, toGeneration: 3 });
    expect(await boot('n2')).toEqual({ phase: 'switched', generation: 3 });
    expect(await serves()).toBe('before');
    expect(await readFile(join(etcdDir, `member.before-${UNDO}`, 'db'), 'utf8')).toBe('live');
  });

  it('refuses to guess where neither set of data is, or the record cannot be read', async () => {
    await begin('committed');
    await rm(join(etcdDir, 'member'), { recursive: true });
    await expect(boot('n1')).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
    await writeFile(join(dataDir, 'restore.json'), '{');
    await expect(open()).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});
