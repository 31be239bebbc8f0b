import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type AskedRecovery, openAskedJournal } from './asked';
import { tellRecovery } from './tell';
import { describeRecovery, undoRefusalOf } from './tell-status';

const BY: AskedRecovery['by'] = {
  kind: 'session',
  name: 'ada',
  id: 'u1',
  role: 'admin',
  from: '192.0.2.1',
  requestId: 'r1',
};
const WISH = {
  memberName: 'n1',
  peerUrl: 'https://n1:2380',
  clusterToken: 't',
  fromGeneration: 1,
  toGeneration: 2,
  losses: ['writes of n2'],
};

let dataDir: string;
let points: string[];
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-asked-'));
  points = [];
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

const open = () =>
  openAskedJournal({
    dataDir,
    clock: { now: () => Date.UTC(2026, 10, 21) },
    failpoint: (name) => void points.push(name),
  });

describe('what was asked of a replica', () => {
  it('is on disk before anything follows from it, with every step of it', async () => {
    const journal = await open();
    expect(journal.current()).toBeNull();
    await journal.begin({ kind: 'recover', by: BY, wish: WISH });
    await Promise.all([journal.note('one'), journal.note('two')]);
    expect((await open()).current()).toMatchObject({
      outcome: 'open',
      steps: [
        { text: 'ada requested recovery as a single-replica cluster on this host' },
        { text: 'one' },
        { text: 'two' },
      ],
    });
    await journal.end('failed', 'no room');
    expect((await open()).current()).toMatchObject({ outcome: 'failed', problem: 'no room', isTold: false });
    expect(points).toEqual(['recover:asked', 'recover:ended']);
  });

  it('is past once there are others again, and not before it is over', async () => {
    const journal = await open();
    await journal.outlived();
    await journal.begin({ kind: 'recover', by: BY, wish: WISH });
    await journal.outlived();
    expect((await open()).current()).toMatchObject({ isPast: false });
    await journal.end('done', null);
    await journal.outlived();
    expect((await open()).current()).toMatchObject({ outcome: 'done', isPast: true });
    await journal.begin({ kind: 'undo', by: BY, wish: WISH });
    expect((await open()).current()).toMatchObject({ isPast: false });
  });

  it('that a command did is over from the start', async () => {
    const journal = await open();
    await journal.keep({ kind: 'undo', by: BY, wish: WISH });
    expect((await open()).current()).toMatchObject({ kind: 'undo', outcome: 'done', isTold: false });
  });

  it('and cannot be read is DATA_DIR_CORRUPT, never "nothing"', async () => {
    await (await open()).keep({ kind: 'recover', by: BY, wish: WISH });
    const file = join(dataDir, 'recovery', 'asked.json');
    await writeFile(file, (await readFile(file, 'utf8')).slice(0, 20));
    await expect(open()).rejects.toMatchObject({ code: 'DATA_DIR_CORRUPT' });
  });
});

describe('what the next generation is told', () => {
  const tell = async () => {
    const told: unknown[] = [];
    await tellRecovery({
      journal: await open(),
      selfName: 'n1',
      appendAudit: async (entry) => void told.push(entry),
      recordEvent: (event) => void told.push(event),
    });
    return told;
  };

  it('is who asked, from where, and what may be lost: once', async () => {
    await (await open()).keep({ kind: 'recover', by: BY, wish: WISH });
    expect(await tell()).toEqual([
      expect.objectContaining({
        action: 'recovery.start',
        actor: { kind: 'session', name: 'ada', id: 'u1', role: 'admin' },
        from: '192.0.2.1',
        target: 'n1',
        after: JSON.stringify({ generation: 2, losses: ['writes of n2'] }),
      }),
      {
        type: 'cluster.recovered',
        subject: 'n1',
        detail: 'Recovered by ada as generation 2. Possible data loss: writes of n2',
      },
    ]);
    expect(await tell()).toEqual([]);
  });

  it('is also that it was taken back', async () => {
    await (await open()).keep({ kind: 'undo', by: BY, wish: WISH });
    expect(await tell()).toEqual([
      expect.objectContaining({ action: 'recovery.undo', before: '{"generation":2}', after: '{"generation":1}' }),
      { type: 'cluster.recovery-undone', subject: 'n1', detail: 'Undone by ada. The cluster is back at generation 1.' },
    ]);
  });

  it('is nothing of what is under way or was given up', async () => {
    const journal = await open();
    await journal.begin({ kind: 'recover', by: BY, wish: WISH });
    expect(await tell()).toEqual([]);
    await journal.end('failed', 'no room');
    expect(await tell()).toEqual([]);
  });

  it('is told by the next start where it could not be written', async () => {
    await (await open()).keep({ kind: 'recover', by: BY, wish: WISH });
    const failing = {
      selfName: 'n1',
      appendAudit: () => Promise.reject(new Error('no quorum')),
      recordEvent: () => undefined,
    };
    await expect(tellRecovery({ journal: await open(), ...failing })).rejects.toThrow('no quorum');
    expect(await tell()).toHaveLength(2);
  });
});

describe('whether it can be taken back', () => {
  const why = async (part: Partial<Parameters<typeof undoRefusalOf>[0]> = {}) =>
    undoRefusalOf({ dataDir, journal: await open(), voters: () => 1, generation: 2, ...part });

  it('says why not', async () => {
    expect(await why()).toMatch(/no recovery/);
    const journal = await open();
    await journal.begin({ kind: 'recover', by: BY, wish: WISH });
    expect(await why()).toMatch(/still in progress/);
    await journal.end('done', null);
    expect(await why({ generation: 3 })).toMatch(/restored or recovered again/);
    expect(await why()).toMatch(/no longer on this host/);
  });

  it('is told in the words of the API, with what the data say', async () => {
    const journal = await open();
    await journal.begin({ kind: 'recover', by: BY, wish: WISH });
    const asked = journal.current();
    if (asked === null) throw new Error('it was asked for');
    expect(await describeRecovery(dataDir, asked)).toMatchObject({
      by: 'ada',
      outcome: 'open',
      phase: null,
      verification: null,
      losses: ['writes of n2'],
    });
  });
});
