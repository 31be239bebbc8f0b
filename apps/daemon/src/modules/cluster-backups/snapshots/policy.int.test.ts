// Tests editing and applying the backup policy against a real etcd.

import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PreviewBackupPolicyInputSchema, SetBackupPolicyInputSchema } from '@quorate/core/api/backup-policy';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { type BackupConfig, BackupConfigSchema, BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { HOUR_MS } from '@quorate/core/units';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import type { MutationContext } from '../../../platform/store/txn';
import { createPolicyEditor, decryptPolicySecret } from './edit-policy';
import { type BackupMemory, createEffectivePolicy } from './effective-policy';
import { createBackupPolicyStore } from './policy-store';
import { createBackupsStore } from './store';
import { createFakeBackupReplica } from './testing/fake-backup-replica';
import { TEST_KEY } from './testing/snapshot-helpers';

let etcd: TestEtcd;
let dir: string;
const stopping = new AbortController();
const { signal } = stopping;
const put = (key: string, value = `${performance.now()}`) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: new TextEncoder().encode(value) }] });
const snapshots = async (): Promise<string[]> =>
  (await readdir(dir)).filter((name) => parseSnapshotTime(name) !== null).sort();
const config = (overrides: object = {}): BackupConfig =>
  BackupConfigSchema.parse({ enabled: true, dir, retention: 5, ...overrides });
const clusterKey = () => TEST_KEY;
const makeEffectivePolicy = (
  file: BackupConfig,
  options: {
    explicitKeys?: object;
    memory?: BackupMemory | null;
    generation?: number;
    remember?: (memory: BackupMemory) => void;
  } = {},
) =>
  createEffectivePolicy({
    file,
    explicitKeys: { ...options.explicitKeys },
    cluster: () => ({ clusterId: 'c1', generation: options.generation ?? 2 }),
    memory: options.memory ?? null,
    dataDir: '/nowhere',
    remember: async (memory) => options.remember?.(memory),
    logger: silentLogger,
  });
const makeEditor = (file: BackupConfig, explicitKeys = {}, restoringVms: Record<string, string[]> = {}) =>
  createPolicyEditor({
    listVmsRestoringFrom: async (location) => restoringVms[location] ?? [],
    policies: createBackupPolicyStore(etcd.client),
    store: createBackupsStore(etcd.client),
    clock: { now: () => Date.UTC(2026, 5, 7) },
    getLineage: () => ({ clusterId: 'c1', generation: 2 }),
    replicas: () => ['n1', 'n2'].map((name) => ({ name, isReachable: true, isLeader: false })),
    self: { replica: 'n1', file, explicitKeys, dir: () => file.dir },
    validateDir: (requestedDir) => (requestedDir === '/etcd' ? 'must lie outside the data of etcd' : null),
    testDestination: async (replica, { dir: tested = '' }) => ({
      problem: tested === `/missing-on/${replica}` ? { message: 'no such disk', hint: '' } : null,
    }),
    clusterKey,
  });
const makeChange = (): MutationContext => {
  const seed = randomBytes(32);
  return {
    actor: { name: 'ada' },
    idempotency: { seed: () => seed, isRetry: false },
    signal,
  };
};
const makeInput = (overrides: object = {}) =>
  SetBackupPolicyInputSchema.parse({ ...toRulesText(BackupRulesSchema.parse({ enabled: true })), ...overrides });

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.9' });
});
afterAll(async () => {
  stopping.abort();
  await etcd?.stop();
});
beforeEach(async () => {
  const tempDir = await mkdtemp(join(tmpdir(), 'quorate-policy-'));
  dir = tempDir;
  return async () => {
    await rm(tempDir, { recursive: true, force: true });
    const { kvs } = await etcd.client.range({ prefix: keys.backups });
    for (const { key } of kvs) await etcd.client.txn({ compares: [], then: [{ kind: 'delete', key }] });
  };
});

describe('the backup policy', () => {
  it('comes from the configuration files until a policy is set, and again after a reset', async () => {
    const editor = makeEditor(config());
    expect(await editor.get(signal)).toMatchObject({
      source: 'files',
      rules: { retention: 5, interval: '6h' },
      setBy: null,
      etag: '0',
    });
    const { before, after } = await editor.set(makeInput({ retention: 3 }), makeChange());
    expect([before, after]).toMatchObject([null, { source: 'cluster', rules: { retention: 3 }, setBy: 'ada' }]);
    expect(await editor.get(signal)).toEqual(after);
    const resetResult = await editor.reset({ ifMatch: after.etag }, makeChange());
    expect(resetResult).toMatchObject({
      before: { retention: 3 },
      after: { source: 'files', rules: { retention: 5 }, etag: '0' },
    });
    expect((await editor.reset({}, makeChange())).before).toBeNull();
  });

  it('rejects a stale edit and applies a retried request only once', async () => {
    const editor = makeEditor(config());
    const request = makeChange();
    const first = await editor.set(makeInput({ retention: 3, ifMatch: '0' }), request);
    await expect(editor.set(makeInput({ retention: 4, ifMatch: '0' }), makeChange())).rejects.toMatchObject({
      code: 'STALE_EDIT',
      data: { etag: first.after.etag },
    });
    await expect(editor.reset({ ifMatch: '7' }, makeChange())).rejects.toMatchObject({ code: 'STALE_EDIT' });
    const again = await editor.set(makeInput({ retention: 3, ifMatch: '0' }), {
      ...request,
      idempotency: { ...request.idempotency, isRetry: true },
    });
    expect(again.after).toEqual(first.after);
  });

  it('tests a new directory on every replica whose configuration does not override it', async () => {
    const editor = makeEditor(config());
    const set = () => editor.set(makeInput({ dir: '/missing-on/n2' }), makeChange());
    await expect(set()).rejects.toThrow('host n2 cannot use the new directory: no such disk');
    expect((await editor.get(signal)).source).toBe('files');
    const { state } = createFakeBackupReplica(etcd, dir, { name: 'n2' });
    await state.publish(signal);
    await createBackupsStore(etcd.client).changeState(
      'n2',
      () => ({ ...state.now(), explicitKeys: { dir: 'quorate.yaml:4' } }),
      { signal },
    );
    expect((await set()).after.place.dir).toBe('/missing-on/n2');
  });

  it('reports differing configuration files, and shows the rules of a replica that has backups enabled', async () => {
    const other = createFakeBackupReplica(etcd, dir, { name: 'n2', rules: { retention: 9, copies: false } });
    await other.state.publish(signal);
    expect(await makeEditor(config({ enabled: false })).get(signal)).toMatchObject({
      rules: { enabled: true, retention: 9 },
      differing: ['enabled', 'retention', 'copies'],
    });
    const { replicas } = await makeEditor(config({ enabled: false }), { enabled: '/etc/quorate/quorate.yaml:7' }).get(
      signal,
    );
    expect(replicas).toEqual([
      { replica: 'n1', dir, overrides: [{ key: 'enabled', source: '/etc/quorate/quorate.yaml:7' }], isFollowing: true },
      { replica: 'n2', dir, overrides: [], isFollowing: true },
    ]);
  });

  it('is reported as unreadable if it cannot be decoded, does not block backups and can be reset', async () => {
    await put(keys.backupPolicy, '{"v":2}');
    const editor = makeEditor(config());
    await expect(editor.get(signal)).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
    const effective = makeEffectivePolicy(config());
    effective.applyClusterPolicy(await createBackupPolicyStore(etcd.client).find(signal));
    // The unreadable policy may have a higher retention than the file, so nothing may be deleted.
    expect(effective.planning().policy).toMatchObject({
      enabled: true,
      retention: { newest: Number.MAX_SAFE_INTEGER },
    });
    expect((await editor.reset({}, makeChange())).after.source).toBe('files');
    effective.applyClusterPolicy(null);
    expect(effective.now().retention).toBe(5);
  });
});

describe('the destination settings of a policy', () => {
  const s3 = { endpoint: 'https://s3.example.com', bucket: 'acme', access_key_id: 'AK' };
  const stored = async () => (await createBackupPolicyStore(etcd.client).find(signal))?.record ?? null;

  it('keep the object store while a VM is being restored from it, but accept new credentials', async () => {
    const restoringVms = { 's3:acme@s3.example.com': ['web'] };
    const editor = makeEditor(config(), {}, restoringVms);
    const inUse = { code: 'IN_USE', data: { vms: ['web'] } };
    await editor.set(makeInput({ s3: { ...s3, secret_access_key: 'old' } }), makeChange());
    for (const changed of [null, { ...s3, bucket: 'other' }, { ...s3, prefix: 'other/' }])
      await expect(editor.set(makeInput({ s3: changed }), makeChange())).rejects.toMatchObject(inUse);
    await expect(editor.reset({}, makeChange())).rejects.toMatchObject(inUse);
    await editor.set(makeInput({ s3: { ...s3, access_key_id: 'NEW', secret_access_key: 'new' } }), makeChange());
    await editor.set(makeInput({ retention: 3 }), makeChange());
    expect((await stored())?.place?.s3).toMatchObject({ bucket: 'acme', access_key_id: 'NEW' });

    const withBucketInFile = makeEditor(config({ s3: { ...s3, secret_access_key: 'new' } }), {}, restoringVms);
    expect((await withBucketInFile.reset({}, makeChange())).after.source).toBe('files');
  });

  it('store secrets encrypted, never return them, and keep them when an edit omits them', async () => {
    const editor = makeEditor(config());
    await expect(editor.set(makeInput({ s3 }), makeChange())).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    const ping_url = 'https://hc.example.com/ping/hidden';
    const { after } = await editor.set(
      makeInput({ dir: '/mnt/backups', s3: { ...s3, secret_access_key: 'hidden' }, ping_url }),
      makeChange(),
    );
    expect(after.place).toMatchObject({ dir: '/mnt/backups', s3: { bucket: 'acme' }, pingHost: 'hc.example.com' });
    expect(JSON.stringify([after, await stored()])).not.toContain('hidden');
    await editor.set(makeInput({ retention: 3, s3: { ...s3, bucket: 'other' } }), makeChange());
    const destination = (await stored())?.place;
    expect(destination).toMatchObject({ dir: '/mnt/backups', s3: { bucket: 'other' } });
    expect([
      decryptPolicySecret(clusterKey, destination?.s3?.secret_access_key ?? '', 's3'),
      decryptPolicySecret(clusterKey, destination?.ping_url ?? '', 'ping'),
    ]).toEqual(['hidden', ping_url]);
    expect((await editor.set(makeInput({ dir: null, s3: null, ping_url: null }), makeChange())).after.place).toEqual({
      dir: null,
      s3: null,
      pingHost: null,
    });
    await expect(editor.set(makeInput({ dir: '/etcd' }), makeChange())).rejects.toMatchObject({
      code: 'INVALID_INPUT',
    });
  });

  it('apply to a replica, like the rules, unless its configuration overrides them', async () => {
    await makeEditor(config()).set(makeInput({ retention: 3, interval: '1h', dir: '/mnt/backups' }), makeChange());
    const found = await createBackupPolicyStore(etcd.client).find(signal);
    const withoutOverrides = makeEffectivePolicy(config());
    withoutOverrides.applyClusterPolicy(found);
    expect(withoutOverrides.now()).toMatchObject({ retention: 3, interval: HOUR_MS, dir: '/mnt/backups' });
    const withOverrides = makeEffectivePolicy(config(), {
      explicitKeys: { retention: 'quorate.yaml:3', dir: 'quorate.yaml:4' },
    });
    withOverrides.applyClusterPolicy(found);
    expect(withOverrides.now()).toMatchObject({ retention: 5, interval: HOUR_MS, dir });
  });
});

describe('the retention from before a restore', () => {
  it('stays in effect if the restored retention is lower, until a user sets the policy', async () => {
    let memory: BackupMemory | null = null;
    const remember = (next: BackupMemory): void => {
      memory = next;
    };
    const store = createBackupPolicyStore(etcd.client);
    await makeEditor(config()).set(makeInput({ retention: 60 }), makeChange());
    const before = makeEffectivePolicy(config(), { generation: 1, remember });
    before.applyClusterPolicy(await store.find(signal));
    await before.remember();
    await makeEditor(config()).reset({}, makeChange());

    const restored = makeEffectivePolicy(config(), { memory, generation: 2, remember });
    restored.applyClusterPolicy(null);
    await restored.remember();
    expect(restored.planning()).toMatchObject({
      policy: { retention: { newest: 60 } },
      desiredRetention: { newest: 5 },
    });
    const again = makeEffectivePolicy(config(), { memory, generation: 2, remember });
    again.applyClusterPolicy(null);
    expect(again.now().retention).toBe(60);
    await makeEditor(config()).set(makeInput({ retention: 5 }), makeChange());
    again.applyClusterPolicy(await store.find(signal));
    expect(again.planning()).toMatchObject({ policy: { retention: { newest: 5 } }, desiredRetention: null });
  });
});

describe('a replica that follows the policy', () => {
  it.each(['s3', 'ping'])('uses the re-encrypted %s secret, which does not confirm a lower retention', async (use) => {
    const store = createBackupPolicyStore(etcd.client);
    const s3 = { endpoint: 'https://s3.example.com', bucket: 'acme', access_key_id: 'AK', secret_access_key: 'SK' };
    await makeEditor(config()).set(makeInput({ retention: 3, s3, ping_url: 'https://hc.example.com' }), makeChange());
    const retention = { newest: 60, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
    const memory: BackupMemory = { v: 1, clusterId: 'c1', dir, generation: 1, edit: null, retention, isHeld: false };
    const effective = makeEffectivePolicy(config(), { memory, generation: 2 });
    const found = await store.find(signal);
    effective.applyClusterPolicy(found);
    const planning = effective.planning();
    const getSecret = () => (use === 's3' ? effective.now().s3?.secret_access_key : effective.now().ping_url);

    await put(keys.backupPolicy, JSON.stringify(found?.record).replace(getSecret() ?? '', 'reencrypted'));
    effective.applyClusterPolicy(await store.find(signal));
    expect(getSecret()).toBe('reencrypted');
    expect(effective.planning()).toEqual(planning);
    expect(effective.now().retention).toBe(60);
  });

  it('applies each change immediately to pruning and scheduling', async () => {
    const replica = createFakeBackupReplica(etcd, dir);
    const effective = makeEffectivePolicy(config());
    const following = new AbortController();
    const followed = (async () => {
      for await (const found of createBackupPolicyStore(etcd.client).follow(following.signal)) {
        effective.applyClusterPolicy(found);
        replica.state.setPolicy(effective.planning());
      }
    })().catch(() => undefined);
    await effective.waitUntilLoaded(signal);
    for (let i = 0; i < 3; i += 1) {
      await put(keys.ca);
      await replica.runPass(signal);
      replica.advanceClock(6 * HOUR_MS);
    }
    const createdSnapshots = await snapshots();
    expect(createdSnapshots).toHaveLength(3);

    const editor = makeEditor(config());
    const rules = { enabled: true, retention: 1, interval: '1d' };
    const { removed } = await editor.preview(PreviewBackupPolicyInputSchema.parse(rules), signal);
    expect(removed).toEqual(createdSnapshots.slice(0, 2).map((name) => ({ name, from: ['n1'], isLast: true })));
    const { after } = await editor.set(makeInput(rules), makeChange());
    expect(after.replicas[0]).toMatchObject({ replica: 'n1', isFollowing: false });
    await expect.poll(() => effective.now().retention).toBe(1);
    await replica.runPass(signal);
    expect(await snapshots()).toEqual(createdSnapshots.slice(2));
    expect((await replica.store.state('n1', signal))?.nextAtMs).toBe(
      (parseSnapshotTime(createdSnapshots[2] ?? '') ?? 0) + 24 * HOUR_MS,
    );
    expect((await editor.get(signal)).replicas[0]).toMatchObject({ replica: 'n1', isFollowing: true });

    await editor.reset({}, makeChange());
    await expect.poll(() => effective.now().retention).toBe(5);
    following.abort();
    await followed;
  });
});
