import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { silentLogger } from '@quorate/kit/logger';
import {
  createClusterKey,
  idsOf,
  readClusterKey,
  type StoredClusterKey,
  saveClusterKey,
} from '@quorate/pki/cluster-key';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { type CredentialsRow, credentialsCodec } from '../../access/users/store';
import { type ScheduleRow, scheduleCodec } from '../../jobs/schedules/store';
import { createClusterKeyStore } from './cluster-key-store';
import { createKeyRotation, type KeyRotationRoom } from './key-rotation';
import { createKeyRotationStore } from './key-rotation-store';

const NEVER = new AbortController().signal;
const ID = '00000000000000b1';
const TURNS = 20;

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.106.12' });
});
afterAll(() => server?.stop());

/** A voter with its own disk; `held` is what its run uses. */
type Voter = {
  readonly name: string;
  readonly file: string;
  room: KeyRotationRoom;
  held: StoredClusterKey;
  isUp: boolean;
};

let dir = '';
let voters: Voter[] = [];
let first: StoredClusterKey;
let events: string[] = [];
/** Throws when the voter reaches the point; once. */
let deadly: { name: string; point: string } | null = null;

const openVoter = (name: string, index: number): Voter => {
  const file = join(dir, name, 'cluster.key');
  const voter: Voter = { name, file, held: first, isUp: true, room: undefined as unknown as KeyRotationRoom };
  voter.room = createKeyRotation({
    store: createKeyRotationStore(server.client),
    file,
    self: () => ({ memberId: String(index + 1), name }),
    members: () => voters.map((one, at) => ({ id: String(at + 1), name: one.name, isVoter: true })),
    use: (next) => {
      voter.held = next;
    },
    fetchKey: async (keyId) => {
      for (const other of voters.filter((one) => one !== voter && one.isUp)) {
        const line = await other.room.lineOf(keyId);
        if (line !== null) return line;
      }
      return null;
    },
    contexts: {
      secondFactor: (userId) => `totp/${userId}`,
      payload: (kind) => `payload/${kind}`,
      channel: (name) => `channel/${name}`,
    },
    clock: { now: Date.now },
    logger: silentLogger,
    failpoint: (point) => {
      if (deadly?.name !== name || deadly.point !== point) return;
      deadly = null;
      throw new Error('killed');
    },
    recordEvent: ({ type }) => events.push(type),
  });
  return voter;
};

const credentials = (id: string, sealed: string | null): CredentialsRow => ({
  v: 1,
  id,
  password: null,
  mustChangePassword: false,
  epoch: 1,
  lastSignInAtMs: null,
  secondFactor: sealed === null ? null : { sealed, confirmedAtMs: 1, lastStep: 0, recovery: [] },
  pending: sealed === null ? null : { sealed, atMs: 1 },
  resetTag: null,
});
const scheduleWith = (sealed: string): ScheduleRow => ({
  v: 1,
  name: 'nightly',
  timing: { everyMs: 3_600_000 },
  job: { kind: 'report.make', payload: { token: '…' }, sealed, queue: 'default', priority: 5 },
  missed: 'once',
  overlap: 'allow',
  isPaused: false,
  createdAtMs: 1,
  createdBy: 'ada',
  edit: '1',
  doneMs: 1,
  last: null,
  missedTicks: 0,
  problem: null,
});
const putCredentials = (row: CredentialsRow) =>
  server.client.txn({
    compares: [],
    then: [{ kind: 'put', key: keys.credentials(row.id), value: credentialsCodec.encode(row) }],
  });
const readCredentials = async (id: string) => {
  const kv = await server.client.get(keys.credentials(id));
  if (kv === null) throw new Error(`there is no ${id}`);
  return credentialsCodec.decode(kv).value;
};

beforeEach(async () => {
  await server.clear();
  dir = await mkdtemp(join(tmpdir(), 'quorate-key-rotation-'));
  first = createClusterKey();
  events = [];
  deadly = null;
  voters = [];
  voters = ['a', 'b', 'c'].map(openVoter);
  for (const { file } of voters) await saveClusterKey(file, first);
  await createClusterKeyStore(server.client).create({ v: 1, keyId: first.key.keyId, createdAtMs: 1, createdBy: 'a' });
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const start = (id = ID) => {
  const [voter] = voters;
  if (voter === undefined) throw new Error('there is no voter');
  return voter.room.start({ by: 'ada', id }, NEVER);
};
const statusOf = () => voters[0]?.room.status(NEVER);

/** What any voter seals, any other opens. */
const expectAllOpen = () => {
  const up = voters.filter(({ isUp }) => isUp);
  for (const one of up)
    for (const other of up)
      expect(other.held.key.sealer.open(one.held.key.sealer.seal('secret', 'c'), 'c').toString()).toBe('secret');
};

const runUntilDone = async (each: (turn: number) => Promise<void> | void = () => undefined) => {
  for (let turn = 0; turn < TURNS; turn += 1) {
    for (const voter of voters.filter(({ isUp }) => isUp)) {
      await voter.room.follow(NEVER).catch((error: unknown) => {
        if (!(error instanceof Error) || error.message !== 'killed') throw error;
        voter.isUp = false;
      });
      expectAllOpen();
    }
    await each(turn);
    if ((await statusOf())?.phase === 'done') return;
    await voters.find(({ isUp }) => isUp)?.room.lead(NEVER);
  }
  throw new Error(`not done after ${TURNS} turns: ${JSON.stringify(await statusOf())}`);
};

describe('replacing the cluster key', () => {
  it('ends with a new key in use everywhere and the old one kept, and what any voter seals any other opens all the way', async () => {
    const { to, from } = await start();
    await runUntilDone();
    for (const voter of voters) {
      const stored = await readClusterKey(voter.file);
      expect(stored === null ? null : idsOf(stored)).toEqual([to, from]);
      expect(voter.held.key.keyId).toBe(to);
      expect(voter.held.key.sealer.open(first.key.sealer.seal('old', 'c'), 'c').toString()).toBe('old');
    }
    expect((await createClusterKeyStore(server.client).get())?.keyId).toBe(to);
    expect(events).toEqual(['cluster-key.rotated']);
    expect(await statusOf()).toMatchObject({
      phase: 'done',
      now: null,
      replicas: [{ isStepComplete: true }, { isStepComplete: true }, { isStepComplete: true }],
    });
  });

  it('seals second factors and the secrets of schedules anew, and leaves users without one as they are', async () => {
    await putCredentials(credentials('u1', first.key.sealer.seal('JBSWY3DPEHPK3PXP', 'totp/u1')));
    await putCredentials(credentials('u2', null));
    const before = await server.client.get(keys.credentials('u2'));
    const schedule = scheduleWith(first.key.sealer.seal('{"token":"t"}', 'payload/report.make'));
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.schedule('nightly'), value: scheduleCodec.encode(schedule) }],
    });
    const { to } = await start();
    await runUntilDone();
    const kept = await server.client.get(keys.schedule('nightly'));
    const sealedAnew = kept === null ? '' : (scheduleCodec.decode(kept).value.job.sealed ?? '');
    expect([
      sealedAnew.split('.')[1],
      voters[1]?.held.key.sealer.open(sealedAnew, 'payload/report.make').toString(),
    ]).toEqual([to, '{"token":"t"}']);
    const { secondFactor, pending } = await readCredentials('u1');
    for (const sealed of [secondFactor?.sealed ?? '', pending?.sealed ?? '']) {
      expect(sealed.split('.')[1]).toBe(to);
      expect(voters[1]?.held.key.sealer.open(sealed, 'totp/u1').toString()).toBe('JBSWY3DPEHPK3PXP');
    }
    expect((await server.client.get(keys.credentials('u2')))?.modRevision).toBe(before?.modRevision);
  });

  it('never stores a key', async () => {
    await start();
    await runUntilDone();
    const { kvs } = await server.client.range({ prefix: keys.root, limit: 100 });
    for (const { value } of kvs) expect(new TextDecoder().decode(value)).not.toContain('quorate-cluster-key-v1');
  });

  it.each(['key-rotation:hand-out', 'key-rotation:use'])(
    'goes on when a voter was killed at %s, without it or with it',
    async (point) => {
      const { to } = await start();
      deadly = { name: 'b', point };
      let waited = 0;
      await runUntilDone(async () => {
        const dead = voters.find(({ isUp }) => !isUp);
        if (dead === undefined) return;
        waited += 1;
        if (waited < 4) return;
        dead.held = (await readClusterKey(dead.file)) ?? first;
        dead.isUp = true;
      });
      // It was killed once it had said that it is there.
      expect(waited).toBeGreaterThan(0);
      expect((await readClusterKey(voters[1]?.file ?? ''))?.key.keyId).toBe(to);
    },
  );

  it('does not let anybody use the key while one voter has not received it', async () => {
    await start();
    const [, b] = voters;
    if (b !== undefined) b.isUp = false;
    for (let turn = 0; turn < 5; turn += 1) {
      for (const voter of voters.filter(({ isUp }) => isUp)) await voter.room.follow(NEVER);
      await voters[0]?.room.lead(NEVER);
    }
    expect(await statusOf()).toMatchObject({ phase: 'hand-out', now: 'waiting for b' });
    expect(voters.map(({ held }) => held.key.keyId)).toEqual([first.key.keyId, first.key.keyId, first.key.keyId]);
  });

  it('can be done again, and said twice with one id is one beginning', async () => {
    const begun = await start();
    expect(await start()).toEqual(begun);
    await expect(start('00000000000000b2')).rejects.toMatchObject({ code: 'CONFLICT' });
    await runUntilDone();
    const again = await start('00000000000000b2');
    await runUntilDone();
    expect(voters.map(({ held }) => idsOf(held))).toEqual([0, 1, 2].map(() => [again.to, begun.to, first.key.keyId]));
  });
});
