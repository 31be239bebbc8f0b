import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import type { RestorePhase } from '@quorate/core/restore/operation';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock, type FakeClock } from '@quorate/kit/testing/fake-clock';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createFollower } from './follow';
import { type Journal, openJournal } from './journal';
import { createParticipant } from './participant';
import type { Restored } from './store';
import { RESTORE_ID, restoreOperation } from './testing/records';

const SIGNAL = new AbortController().signal;
let dataDir: string;
let clock: FakeClock;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-follow-'));
  clock = createFakeClock(5_000);
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

type Says = RestorePhase | null | 'silent';
/** What etcd holds; `down`: it does not answer. */
type Etcd = { outcome: Restored['outcome'] | null; down?: boolean; told: string[] };
type Given = {
  readonly selfName?: string;
  readonly says: Record<string, Says>;
  readonly etcd?: Partial<Etcd>;
  readonly isCoordinating?: boolean /** Why etcd does not serve. */;
  readonly trouble?: string;
};

/** A replica with this record, and what it can ask. */
const replica = async (
  phase: RestorePhase,
  { selfName = 'n1', says, etcd: held = {}, isCoordinating = false, trouble }: Given,
) => {
  const etcd: Etcd = { outcome: null, told: [], ...held };
  const journal: Journal = await openJournal({ dataDir, clock, failpoint: () => undefined });
  await journal.begin(restoreOperation());
  if (phase !== 'preparing') await journal.advance(RESTORE_ID, phase, { text: phase });
  const restarts: string[] = [];
  const participant = createParticipant({
    journal,
    etcdDir: dataDir,
    selfName,
    generation: 1,
    failpoint: () => undefined,
    logger: silentLogger,
    fetch: () => {
      throw new Error('nothing is fetched here');
    },
    fileOf: (name) => name,
    inspect: async () => ({ sha256: '' }),
    makeMember: async () => undefined,
    clock,
    restartSoon: () => restarts.push('restart'),
    signal: SIGNAL,
  });
  const answer = async <T>(value: T): Promise<T> => {
    if (etcd.down === true) throw new AppError('NO_QUORUM', { message: 'no quorum' });
    return value;
  };
  const turn = createFollower({
    journal,
    participant,
    selfName,
    logger: silentLogger,
    clock,
    hasQuorum: () => true,
    isCoordinating: () => isCoordinating,
    etcdTrouble: () => trouble ?? null,
    restartSoon: () => restarts.push('once more'),
    leftAlone: (reason) => restarts.push(`alone: ${reason}`),
    ask: async (url, id) => {
      const name = url.slice('https://'.length, -':8443'.length);
      const phaseThere = says[name] ?? null;
      if (phaseThere === 'silent') throw new AppError('TIMEOUT', { message: 'silent' });
      return { name, id, phase: phaseThere, reason: null };
    },
    register: {
      standing: () => answer(null),
      ask: () => answer(null),
      outcomeOf: () => answer(etcd.outcome === 'asked' ? null : etcd.outcome),
      decide: () => answer(true),
      close: async ({ row, audit }) => {
        await answer(null);
        if (etcd.outcome === null || row.outcome === 'returned') {
          etcd.outcome = row.outcome;
          etcd.told.push(`${audit.action} ${audit.result}: ${audit.after ?? ''}`);
        }
        return { ...row, outcome: etcd.outcome };
      },
    },
  });
  return {
    journal,
    turn: () => turn(SIGNAL),
    phase: () => journal.current()?.phase,
    record: () => journal.current(),
    etcd,
    restarts,
  };
};

describe('a prepared replica whose coordinator is gone', () => {
  it('goes forward as soon as etcd says that it was decided', async () => {
    const own = await replica('prepared', { says: { n0: 'silent', n2: 'prepared' }, etcd: { outcome: 'decided' } });
    await own.turn();
    expect([own.phase(), own.restarts]).toEqual(['committed', ['restart']]);
  });

  it('has patience while nothing is decided, then gives it up for all, and tells of it', async () => {
    const own = await replica('prepared', { says: { n0: 'silent', n2: 'prepared' } });
    await own.turn();
    await clock.advance(14_000);
    await own.turn();
    expect([own.phase(), own.etcd.outcome]).toEqual(['prepared', null]);
    await clock.advance(2_000);
    await own.turn();
    expect([own.phase(), own.etcd.outcome]).toEqual(['aborted', 'aborted']);
    expect(own.etcd.told).toEqual([expect.stringMatching(/^restore\.start failed: .*n0 is unreachable/)]);
    await own.turn();
    expect(own.record()?.isTold).toBe(true);
    expect(own.etcd.told).toHaveLength(1);
  });

  it('begins its patience anew when the coordinator was heard in between', async () => {
    const says: Record<string, Says> = { n0: 'silent' };
    const own = await replica('prepared', { says });
    await own.turn();
    await clock.advance(14_000);
    says['n0'] = 'prepared';
    await own.turn();
    says['n0'] = 'silent';
    await clock.advance(2_000);
    await own.turn();
    expect(own.phase()).toBe('prepared');
  });

  it('changes nothing while etcd does not answer', async () => {
    const own = await replica('prepared', { says: { n0: 'silent' }, etcd: { down: true } });
    await own.turn();
    await clock.advance(60_000);
    await own.turn();
    expect(own.phase()).toBe('prepared');
    own.etcd.down = false;
    own.etcd.outcome = 'decided';
    await own.turn();
    expect(own.phase()).toBe('committed');
  });

  it('gives up at once what the coordinator has forgotten, unless it was decided', async () => {
    const forgotten = await replica('prepared', { says: { n0: null } });
    await forgotten.turn();
    expect(forgotten.phase()).toBe('aborted');
  });

  it('believes another replica without asking etcd', async () => {
    const own = await replica('prepared', { says: { n0: 'silent', n2: 'switched' }, etcd: { down: true } });
    await own.turn();
    expect(own.phase()).toBe('committed');
  });
});

describe('the coordinator after a crash', () => {
  it('goes forward when its decision stands, although its own record does not say so', async () => {
    const own = await replica('prepared', {
      selfName: 'n0',
      says: { n1: 'prepared', n2: 'prepared' },
      etcd: { outcome: 'decided' },
    });
    await own.turn();
    expect(own.phase()).toBe('committed');
  });

  it('gives up at once what it had not decided', async () => {
    const own = await replica('prepared', { selfName: 'n0', says: { n1: 'prepared', n2: 'prepared' } });
    await own.turn();
    expect([own.phase(), own.etcd.outcome]).toEqual(['aborted', 'aborted']);
  });

  it('does not get in the way of its own run', async () => {
    const own = await replica('prepared', {
      selfName: 'n0',
      says: { n1: 'prepared', n2: 'prepared' },
      isCoordinating: true,
    });
    await own.turn();
    expect([own.phase(), own.etcd.outcome]).toEqual(['prepared', null]);
  });
});

describe('what is over', () => {
  it('is left alone once it was told', async () => {
    const own = await replica('done', { says: { n0: 'aborted', n2: 'aborted' } });
    await own.turn();
    expect(own.phase()).toBe('done');
  });

  it('goes back when the others gave it up before this one served', async () => {
    const own = await replica('switched', { says: { n0: 'aborted', n2: 'aborted' } });
    await own.turn();
    expect([own.phase(), own.restarts]).toEqual(['returning', ['restart']]);
  });
});

describe('what etcd cannot serve', () => {
  it('is told, and taken back by all when no majority is left for it', async () => {
    const own = await replica('switched', { says: { n0: 'failed', n2: 'switched' }, trouble: 'etcd ended' });
    await own.turn();
    expect(own.record()).toMatchObject({ phase: 'failed', reason: 'etcd ended', failures: 1 });
    await own.turn();
    expect(own.record()).toMatchObject({
      phase: 'returning',
      reason: 'n1 failed to start with the restored data, n0 failed to start with the restored data',
    });
  });

  it('is tried again while the others serve it, and then this replica needs their data', async () => {
    const own = await replica('switched', { says: { n0: 'done', n2: 'done' }, trouble: 'etcd ended' });
    await own.turn();
    await own.turn();
    expect(own.restarts).toEqual(['once more']);
    for (let count = 0; count < 2; count += 1) await own.journal.fail(RESTORE_ID, 'again');
    await own.turn();
    expect(own.restarts.at(-1)).toBe('alone: n0 is already serving the restored data');
  });

  it('is told in the data from before as one that was taken back', async () => {
    const own = await replica('aborted', { says: {}, etcd: { outcome: 'decided' } });
    await own.turn();
    expect([own.etcd.outcome, own.record()?.isTold]).toEqual(['returned', true]);
  });
});
