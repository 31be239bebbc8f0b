import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { openJournal } from './journal';
import { type Click, createRestoreRoom, type RestoreRoom, type RoomDeps } from './restore-room';
import type { Restored } from './store';
import { RESTORE_ID, restoreOperation } from './testing/records';

const NAME = 'quorate-20260606T031500Z.db';
const by = {
  actor: { kind: 'session' as const, name: 'ada', id: 'u1', role: 'admin' },
  from: '192.0.2.7',
  requestId: 'r1',
};
const click = (digit = 'a'): Click => ({ id: digit.repeat(16), by });
let directory: string;
let run: AbortController;
let signal: AbortSignal;
let standing: Restored | null;
/** Rooms by name; those that are missing do not answer. */
let rooms: Map<string, RestoreRoom>;
let hours: number;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-room-'));
});
// What still writes when a test is over writes there.
afterAll(() => rm(directory, { recursive: true, force: true }));
beforeEach(() => {
  run = new AbortController();
  signal = run.signal;
  standing = null;
  rooms = new Map();
  hours = 0;
});
afterEach(() => run.abort());

const member = (name: string) =>
  ({ name, role: 'voter', replicaUrl: name, peerUrls: [`https://${name}:2380`] }) as unknown as Member;
const at = (url: string): RestoreRoom => {
  const room = rooms.get(url);
  if (room === undefined) throw new AppError('TIMEOUT', { message: `${url} is not responding` });
  return room;
};

/** What etcd holds is one for all; files and processes are left out, so nothing is ever prepared to its end. */
const open = async (selfName: string, part: Partial<RoomDeps> = {}): Promise<RestoreRoom> => {
  const journal = await openJournal({
    dataDir: await mkdtemp(join(directory, selfName)),
    clock: systemClock,
    failpoint: () => undefined,
  });
  const never = () => new Promise<never>(() => undefined);
  const host = {
    name: selfName,
    generation: 1,
    isLearner: false,
    caFingerprint: 'sha256:aa',
    formerCas: [],
    hasCaKey: true,
    clusterKeyId: 'k',
    freeBytes: 1e12,
    versions: { quorate: '1', etcd: '3.5.36' },
    problem: null,
  };
  const deps: RoomDeps = {
    journal,
    etcdDir: directory,
    selfName,
    generation: 1,
    clusterToken: 'token',
    failpoint: () => undefined,
    logger: silentLogger,
    clock: { ...systemClock, now: () => systemClock.now() + hours * 3_600_000 },
    signal,
    restartSoon: () => undefined,
    fetch: () => {
      throw new Error('nothing is fetched here');
    },
    fileOf: (name) => join(directory, name),
    makeMember: never,
    takeSafety: never,
    etcdTrouble: () => null,
    inspect: async () => ({ sizeBytes: 1, sha256: 'ab'.repeat(32), problem: null, encoding: null }),
    formOf: async () => null,
    verificationOf: async () => ({
      v: 1,
      atMs: 1,
      by: 'n0',
      checks: [],
      restoreMs: 1,
      found: { revision: '7', keys: {}, caFingerprint: 'sha256:aa', dbSizeBytes: 1 },
    }),
    members: () => ['n0', 'n1'].map(member),
    joins: () => 0,
    hasQuorum: () => true,
    store: { kindsSince: async () => ({}), revision: async () => 1n },
    host: async () => host,
    readinessOf: async (url) => at(url).readiness(),
    ask: async (url, id) => at(url).progress(id),
    order: async (url, order) => at(url).obey(order, { memberName: selfName }),
    elsewhere: async () => null,
    planAt: async (url, name) => at(url).planHere(name, signal),
    askAt: async (url, asked) => at(url).applyHere(asked),
    register: {
      standing: async () => standing,
      ask: async (row, { over }) => {
        if (
          standing !== null &&
          (standing.id === row.id || (standing.id !== over && ['asked', 'decided'].includes(standing.outcome)))
        )
          return standing;
        standing = row;
        return null;
      },
      outcomeOf: async (id) => (standing?.id !== id || standing.outcome === 'asked' ? null : standing.outcome),
      decide: never,
      close: async ({ row }) => {
        if (standing?.id === row.id && standing.outcome !== 'asked') return standing;
        standing = row;
        return row;
      },
    },
    ...part,
  };
  const room = createRestoreRoom(deps);
  rooms.set(selfName, room);
  return room;
};
const apply = (room: RestoreRoom, one = click()) => room.apply({ name: NAME, confirm: NAME }, one, signal);

describe('one click', () => {
  it('is one restore, however often it arrives and where', async () => {
    const first = await open('n0');
    const second = await open('n1');
    const answers = await Promise.all([apply(first), apply(first), apply(second)]);
    expect(new Set(answers.map(({ id }) => id))).toEqual(new Set([click().id]));
    expect(standing).toMatchObject({ outcome: 'asked', coordinator: 'n0' });
    await vi.waitFor(async () =>
      expect((await second.status(signal)).restore).toMatchObject({
        id: click().id,
        coordinator: 'n0',
        phase: 'preparing',
      }),
    );
    expect(await apply(second)).toEqual({ id: click().id });
  });

  it('is known everywhere while the replica that it reached stands still, and given up in the end', async () => {
    const other = await open('n1');
    void apply(await open('n0', { inspect: () => new Promise<never>(() => undefined) }));
    await vi.waitFor(() => expect(standing?.outcome).toBe('asked'));
    rooms.delete('n0');
    expect(await apply(other)).toEqual({ id: click().id });
    expect((await other.status(signal)).restore).toMatchObject({ id: click().id, phase: 'preparing' });
    await expect(apply(other, click('b'))).rejects.toMatchObject({
      code: 'RESTORE_REFUSED',
      data: { underWay: click().id },
    });
    standing = standing && { ...standing, atMs: standing.atMs - 20_000 };
    expect(await other.status(signal)).toMatchObject({
      restore: null,
      refused: { id: click().id, reason: 'the coordinating replica n0 is not responding' },
    });
    await expect(apply(other)).rejects.toMatchObject({ message: 'the coordinating replica n0 is not responding' });
  });

  it('that was refused is refused again, and told for an hour', async () => {
    const room = await open('n0');
    await expect(apply(room)).rejects.toMatchObject({
      code: 'RESTORE_REFUSED',
      message: expect.stringContaining('n1: the replica is not responding'),
    });
    await expect(apply(await open('n1'))).rejects.toMatchObject({
      message: expect.stringContaining('n1: the replica is not responding'),
    });
    expect((await room.status(signal)).refused?.reason).toContain('is not responding');
    hours = 2;
    expect((await room.status(signal)).refused).toBeNull();
  });

  it('is given up when its replica began anew before anything had changed', async () => {
    void apply(await open('n0', { inspect: () => new Promise<never>(() => undefined) }));
    await vi.waitFor(() => expect(standing?.outcome).toBe('asked'));
    const again = await open('n0');
    await open('n1');
    expect((await again.status(signal)).refused?.reason).toBe(
      'the coordinating replica n0 was interrupted before any data was changed',
    );
    expect(await apply(again, click('b'))).toEqual({ id: click('b').id });
  });

  it('is passed on to a replica that has the snapshot', async () => {
    await open('n1');
    const room = await open('n0', { elsewhere: async () => 'n1' });
    expect((await room.plan(NAME, signal)).name).toBe(NAME);
    await apply(room);
    expect(standing).toMatchObject({ coordinator: 'n1', asker: by });
  });
});

it('a restore that is given up already may be given up once more', async () => {
  const room = await open('n0');
  await open('n1');
  const { id } = await apply(room);
  await room.abort(id, by, signal);
  await room.abort(id, by, signal);
  expect(standing).toMatchObject({ id, outcome: 'aborted' });
});

describe('why a run ends that never served what was restored', () => {
  const placed = async () => {
    const journal = await openJournal({
      dataDir: await mkdtemp(join(directory, 'placed')),
      clock: systemClock,
      failpoint: () => undefined,
    });
    await journal.begin(restoreOperation());
    await journal.advance(RESTORE_ID, 'switched', { text: 'switched' });
    return { journal, room: await open('n0', { journal }) };
  };

  it('is told to the others first', async () => {
    const { journal, room } = await placed();
    const ended = room.verdictOn(new AppError('ETCD_START_FAILED', { message: 'etcd exited with status 1' }), signal);
    await vi.waitFor(() =>
      expect(journal.current()).toMatchObject({ phase: 'failed', reason: 'etcd exited with status 1' }),
    );
    run.abort();
    expect(await ended).toMatchObject({ code: 'ETCD_START_FAILED' });
  });

  it('is no matter of the restore where the cluster went on without this replica', async () => {
    const { journal, room } = await placed();
    expect(
      (await room.verdictOn(new AppError('GENERATION_FENCED', { message: 'outdated generation' }), signal)).code,
    ).toBe('GENERATION_FENCED');
    expect(journal.current()?.phase).toBe('switched');
  });
});
