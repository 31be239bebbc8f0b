// Tests cluster key rotation with three fake voters that share one real etcd. The tests step each voter's loop
// manually.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isTaskOpen } from '@quorate/core/api/tasks';
import { type KeyRotation, KeyRotationSchema } from '@quorate/core/cluster/key-rotation';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { silentLogger } from '@quorate/kit/logger';
import {
  createClusterKey,
  listKeyIds,
  readClusterKey,
  type StoredClusterKey,
  saveClusterKey,
  splitKeys,
} from '@quorate/pki/cluster-key';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type OperationDefinition, toOperation } from '../../platform/operations/definition';
import { asAdmin, createManualOperations } from '../../platform/operations/testing/manual-operations';
import { keys, keysForKind } from '../../platform/store/keys';
import { type CredentialsRecord, credentialsCodec } from '../access/definitions/user';
import { type ScheduleRecord, scheduleCodec } from '../jobs/schedules/store';
import { createClusterKeyStore } from './cluster-key-store';
import { defineKeyRotation, readKeyLine } from './key-rotation';

const NEVER = new AbortController().signal;
const ID = '00000000000000b1';
const MAX_ITERATIONS = 20;

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.106.12' });
});
afterAll(() => server?.stop());

/** A fake voter with its own key file. `activeKeys` are the keys that it has in memory. */
type Voter = {
  readonly name: string;
  readonly file: string;
  rotator: OperationDefinition<KeyRotation>;
  activeKeys: StoredClusterKey;
  isUp: boolean;
};

let dir = '';
let voters: Voter[] = [];
let initialKey: StoredClusterKey;
let engine: ReturnType<typeof createManualOperations>;
/** The voter to kill and the failpoint at which to kill it. It is reset after one kill. */
let killAt: { name: string; point: string } | null = null;

const createVoter = (name: string, index: number): Voter => {
  const file = join(dir, name, 'cluster.key');
  const voter: Voter = {
    name,
    file,
    activeKeys: initialKey,
    isUp: true,
    rotator: undefined as unknown as Voter['rotator'],
  };
  voter.rotator = defineKeyRotation({
    etcd: server.client,
    file,
    self: () => ({ memberId: String(index + 1), name }),
    members: () =>
      voters.map((candidate, position) => ({ id: String(position + 1), name: candidate.name, role: 'voter' as const })),
    use: (next) => {
      voter.activeKeys = next;
    },
    fetchKey: async (keyId) => {
      for (const other of voters.filter((candidate) => candidate !== voter && candidate.isUp)) {
        const line = await readKeyLine(other.file, keyId);
        if (line !== null) return line;
      }
      return null;
    },
    logger: silentLogger,
    failpoint: (point) => {
      if (killAt?.name !== name || killAt.point !== point) return;
      killAt = null;
      throw new Error('killed');
    },
  });
  return voter;
};

const credentials = (id: string, ciphertext: string | null): CredentialsRecord => ({
  v: 1,
  id,
  password: null,
  mustChangePassword: false,
  epoch: 1,
  lastSignInAtMs: null,
  twoFactor: ciphertext === null ? null : { ciphertext, confirmedAtMs: 1, lastStep: 0, recovery: [] },
  pending: ciphertext === null ? null : { ciphertext, atMs: 1 },
  resetTag: null,
});
const scheduleWith = (ciphertext: string): ScheduleRecord => ({
  v: 1,
  name: 'nightly',
  timing: { everyMs: 3_600_000 },
  job: { kind: 'report.make', payload: { token: '…' }, ciphertext, queue: 'default', priority: 5 },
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
/** Builds records by their etcd key. `secret` gets each secret's context, in the order of the stored fields. */
const RECORDS_WITH_SECRETS: Record<string, (secret: (context: string) => string) => object> = {
  [keys.credentials('u1')]: (secret) => ({
    ...credentials('u1', null),
    twoFactor: { ciphertext: secret('totp/u1'), confirmedAtMs: 1, lastStep: 0, recovery: [] },
    pending: { ciphertext: secret('totp/u1'), atMs: 1 },
  }),
  [keys.schedule('nightly')]: (secret) => scheduleWith(secret('payload/report.make')),
  [keysForKind('alerts/channels').getKey('ops')]: (secret) => ({
    v: 1,
    name: 'ops',
    kind: 'webhook',
    origin: 'https://example.com',
    from: null,
    to: [],
    severity: 'critical',
    quiet: null,
    failure: null,
    updatedBy: 'ada',
    ciphertext: secret('alert channel/ops'),
  }),
  [keysForKind('hosts/bmcs').getKey('n1')]: (secret) => ({ v: 1, name: 'n1', ciphertext: secret('bmc/n1') }),
  [keys.acmeSettings]: (secret) => ({
    v: 1,
    edit: '1',
    settings: { domains: ['example.com'], acceptTerms: true, directoryUrl: 'https://ca.example.com' },
    ciphertext: secret('acme/settings'),
    updatedBy: 'ada',
  }),
  [keys.acmeUploaded]: (secret) => ({ v: 1, certPem: 'c', ciphertext: secret('acme/key') }),
  [keys.acmeState]: (secret) => ({
    v: 1,
    account: { thumbprint: 't', ciphertext: secret('acme/account') },
    certificate: {
      certPem: 'c',
      ciphertext: secret('acme/key'),
      directoryUrl: 'u',
      domains: [],
      notBeforeMs: 1,
      notAfterMs: 2,
      orderedAtMs: 1,
    },
    failure: null,
    renewal: null,
  }),
  [keys.backupPolicy]: (secret) => ({
    v: 1,
    place: {
      dir: '/mnt/backups',
      ping_url: secret('backup policy ping'),
      s3: {
        endpoint: 'https://s3.example.com',
        bucket: 'acme',
        access_key_id: 'AK',
        secret_access_key: secret('backup policy s3'),
      },
    },
    rules: toRulesText(BackupRulesSchema.parse({ enabled: true })),
    setBy: 'ada',
    setAtMs: 1,
    edit: '7',
  }),
  [keysForKind('compute/pools').getKey('fast')]: (secret) => ({
    v: 1,
    place: { name: 'fast', type: 'rbd' },
    encryptedSecret: secret('ceph/fast'),
  }),
  [keysForKind('compute/backup-repositories').getKey('r1')]: (secret) => ({
    v: 1,
    id: 'r1',
    project: 'shop',
    password: secret('vm-backup-password/shop'),
    nextPassword: secret('vm-backup-password/shop'),
    retainedBucket: { ciphertext: secret('vm-backup-bucket/r1'), backups: ['b1'] },
    keySalt: 'salt',
  }),
};
const putCredentials = (record: CredentialsRecord) =>
  server.client.txn({
    compares: [],
    then: [{ kind: 'put', key: keys.credentials(record.id), value: credentialsCodec.encode(record) }],
  });
const readCredentials = async (id: string) => {
  const kv = await server.client.get(keys.credentials(id));
  if (kv === null) throw new Error(`there is no ${id}`);
  return credentialsCodec.decode(kv).value;
};

beforeEach(async () => {
  await server.clear();
  dir = await mkdtemp(join(tmpdir(), 'quorate-key-rotation-'));
  initialKey = createClusterKey();
  engine = createManualOperations(server.client);
  killAt = null;
  voters = [];
  voters = ['a', 'b', 'c'].map(createVoter);
  for (const { file } of voters) await saveClusterKey(file, initialKey);
  await createClusterKeyStore(server.client).create({
    v: 1,
    keyId: initialKey.key.keyId,
    createdAtMs: 1,
    createdBy: 'a',
  });
});
afterEach(() => rm(dir, { recursive: true, force: true }));

const start = (id = ID) => {
  const [voter] = voters;
  if (voter === undefined) throw new Error('there is no voter');
  engine.operations.register(voter.rotator);
  return engine.operations.api
    .start({ kind: 'cluster-key.rotate', input: {} }, asAdmin(id))
    .then(({ result }) => KeyRotationSchema.parse(result));
};
const getStatus = () => engine.readLatest();
const follow = async ({ rotator }: Voter): Promise<void> => {
  const latest = await engine.readLatest();
  await rotator.follow?.(latest && isTaskOpen(latest) ? [toOperation(rotator, latest)] : [], NEVER);
};

/** Asserts that every running voter can decrypt what any running voter encrypts. */
const expectAllCanDecrypt = () => {
  const up = voters.filter(({ isUp }) => isUp);
  for (const sender of up)
    for (const receiver of up)
      expect(
        receiver.activeKeys.key.cipher.decrypt(sender.activeKeys.key.cipher.encrypt('secret', 'c'), 'c').toString(),
      ).toBe('secret');
};

const runUntilDone = async (afterIteration: (iteration: number) => Promise<void> | void = () => undefined) => {
  for (let iteration = 0; iteration < MAX_ITERATIONS; iteration += 1) {
    for (const voter of voters.filter(({ isUp }) => isUp)) {
      await follow(voter).catch((error: unknown) => {
        if (!(error instanceof Error) || error.message !== 'killed') throw error;
        voter.isUp = false;
      });
      expectAllCanDecrypt();
    }
    await afterIteration(iteration);
    if ((await getStatus())?.state === 'succeeded') return;
    await engine.lead();
  }
  throw new Error(`not done after ${MAX_ITERATIONS} iterations: ${JSON.stringify(await getStatus())}`);
};

describe('rotating the cluster key', () => {
  it('activates the new key everywhere, keeps the old key, and lets all voters decrypt at every step', async () => {
    const { to, from } = await start();
    await runUntilDone();
    for (const voter of voters) {
      const stored = await readClusterKey(voter.file);
      expect(stored === null ? null : listKeyIds(stored)).toEqual([to, from]);
      expect(voter.activeKeys.key.keyId).toBe(to);
      expect(voter.activeKeys.key.cipher.decrypt(initialKey.key.cipher.encrypt('old', 'c'), 'c').toString()).toBe(
        'old',
      );
    }
    expect((await createClusterKeyStore(server.client).get())?.keyId).toBe(to);
    expect(engine.events).toEqual(['cluster-key.rotated']);
  });

  it('deletes the sessions when it finishes, and keeps the API tokens', async () => {
    const stored = [keys.session('z9z9z9z9z9'), keys.apiToken('z9z9z9z9z9')];
    const exist = () => Promise.all(stored.map(async (key) => (await server.client.get(key)) !== null));
    await server.client.txn({
      compares: [],
      then: stored.map((key) => ({ kind: 'put', key, value: Buffer.from('{}') })),
    });
    await start();
    expect(await exist()).toEqual([true, true]);
    await runUntilDone();
    expect(await exist()).toEqual([false, true]);
  });

  it("re-encrypts the key of an RBD pool, and keeps the pool's other fields", async () => {
    const key = keysForKind('compute/pools').getKey('fast');
    const pool = { v: 1, place: { name: 'fast', type: 'rbd', path: 'vms' }, nodes: ['n1'] };
    const value = Buffer.from(
      JSON.stringify({ ...pool, encryptedSecret: initialKey.key.cipher.encrypt('cephx', 'ceph/fast') }),
    );
    await server.client.txn({ compares: [], then: [{ kind: 'put', key, value }] });
    const { to } = await start();
    await runUntilDone();
    const { encryptedSecret, ...rest } = JSON.parse(
      Buffer.from((await server.client.get(key))?.value ?? []).toString(),
    );
    expect([rest, encryptedSecret.split('.')[1]]).toEqual([pool, to]);
    expect(voters[1]?.activeKeys.key.cipher.decrypt(encryptedSecret, 'ceph/fast').toString()).toBe('cephx');
  });

  it('re-encrypts the retained bucket settings, and keeps the other fields and an unreadable secret', async () => {
    const key = keysForKind('compute/backup-repositories').getKey('r1');
    const context = 'vm-backup-bucket/r1';
    const retainedBucket = { ciphertext: initialKey.key.cipher.encrypt('settings', context), backups: ['b1'] };
    const value = Buffer.from(
      JSON.stringify({ v: 1, id: 'r1', project: 'shop', password: 'unreadable', retainedBucket }),
    );
    await server.client.txn({ compares: [], then: [{ kind: 'put', key, value }] });
    const { to } = await start();
    await runUntilDone();
    const stored = JSON.parse(Buffer.from((await server.client.get(key))?.value ?? []).toString());
    expect(stored).toMatchObject({ project: 'shop', password: 'unreadable', retainedBucket: { backups: ['b1'] } });
    const { ciphertext } = stored.retainedBucket;
    expect(ciphertext.split('.')[1]).toBe(to);
    expect(voters[1]?.activeKeys.key.cipher.decrypt(ciphertext, context).toString()).toBe('settings');
  });

  it('re-encrypts 2FA secrets and schedule secrets, and does not modify users without 2FA', async () => {
    await putCredentials(credentials('u1', initialKey.key.cipher.encrypt('JBSWY3DPEHPK3PXP', 'totp/u1')));
    await putCredentials(credentials('u2', null));
    const before = await server.client.get(keys.credentials('u2'));
    const schedule = scheduleWith(initialKey.key.cipher.encrypt('{"token":"t"}', 'payload/report.make'));
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.schedule('nightly'), value: scheduleCodec.encode(schedule) }],
    });
    const { to } = await start();
    await runUntilDone();
    const storedSchedule = await server.client.get(keys.schedule('nightly'));
    const reencrypted =
      storedSchedule === null ? '' : (scheduleCodec.decode(storedSchedule).value.job.ciphertext ?? '');
    expect([
      reencrypted.split('.')[1],
      voters[1]?.activeKeys.key.cipher.decrypt(reencrypted, 'payload/report.make').toString(),
    ]).toEqual([to, '{"token":"t"}']);
    const { twoFactor, pending } = await readCredentials('u1');
    for (const ciphertext of [twoFactor?.ciphertext ?? '', pending?.ciphertext ?? '']) {
      expect(ciphertext.split('.')[1]).toBe(to);
      expect(voters[1]?.activeKeys.key.cipher.decrypt(ciphertext, 'totp/u1').toString()).toBe('JBSWY3DPEHPK3PXP');
    }
    expect((await server.client.get(keys.credentials('u2')))?.modRevision).toBe(before?.modRevision);
  });

  it.each(Object.entries(RECORDS_WITH_SECRETS))(
    'changes only the secrets of %s, which the new key alone can then decrypt',
    async (key, createRecord) => {
      // Each secret is its own context, so that the test knows how to decrypt it.
      const contexts: string[] = [];
      const record = createRecord((context) => {
        contexts.push(context);
        return initialKey.key.cipher.encrypt(context, context);
      });
      await server.client.txn({
        compares: [],
        then: [{ kind: 'put', key, value: Buffer.from(JSON.stringify(record)) }],
      });
      await start();
      await runUntilDone();
      const [newKey] = splitKeys(voters[1]?.activeKeys ?? initialKey);
      const stored = Buffer.from((await server.client.get(key))?.value ?? []).toString();
      const decrypted = stored.replaceAll(
        /qs1\.[\w.-]+/g,
        (ciphertext) => newKey?.key.cipher.decrypt(ciphertext, contexts.shift() ?? '').toString() ?? '',
      );
      expect(JSON.parse(decrypted)).toMatchObject(createRecord((context) => context));
    },
  );

  it('never stores a key in etcd', async () => {
    await start();
    await runUntilDone();
    const { kvs } = await server.client.range({ prefix: keys.root, limit: 100 });
    for (const { value } of kvs) expect(new TextDecoder().decode(value)).not.toContain('quorate-cluster-key-v1');
  });

  it.each(['key-rotation:distribute', 'key-rotation:use'])('completes after a voter is killed at %s', async (point) => {
    const { to } = await start();
    killAt = { name: 'b', point };
    let waited = 0;
    await runUntilDone(async () => {
      const dead = voters.find(({ isUp }) => !isUp);
      if (dead === undefined) return;
      waited += 1;
      if (waited < 4) return;
      dead.activeKeys = (await readClusterKey(dead.file)) ?? initialKey;
      dead.isUp = true;
    });
    // The voter was killed after it had reported that it completed the phase.
    expect(waited).toBeGreaterThan(0);
    expect((await readClusterKey(voters[1]?.file ?? ''))?.key.keyId).toBe(to);
  });

  it('does not activate the new key until every voter has received it', async () => {
    await start();
    const [, b] = voters;
    if (b !== undefined) b.isUp = false;
    for (let iteration = 0; iteration < 5; iteration += 1) {
      for (const voter of voters.filter(({ isUp }) => isUp)) await follow(voter);
      await engine.lead();
    }
    expect(await getStatus()).toMatchObject({ step: 'distribute', detail: 'waiting for b' });
    expect(voters.map(({ activeKeys }) => activeKeys.key.keyId)).toEqual([
      initialKey.key.keyId,
      initialKey.key.keyId,
      initialKey.key.keyId,
    ]);
  });

  it('is idempotent for the same ID, rejects a concurrent rotation and supports a second rotation', async () => {
    const firstRotation = await start();
    expect(await start()).toEqual(firstRotation);
    await expect(start('00000000000000b2')).rejects.toMatchObject({ code: 'OPERATION_IN_PROGRESS' });
    await runUntilDone();
    const secondRotation = await start('00000000000000b2');
    await runUntilDone();
    expect(voters.map(({ activeKeys }) => listKeyIds(activeKeys))).toEqual(
      [0, 1, 2].map(() => [secondRotation.to, firstRotation.to, initialKey.key.keyId]),
    );
  });
});
