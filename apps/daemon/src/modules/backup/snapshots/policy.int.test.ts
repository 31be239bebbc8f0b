import { randomBytes } from 'node:crypto';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PreviewBackupPolicyInputSchema, SetBackupPolicyInputSchema } from '@quorate/core/api/backup-policy';
import { rulesTextOf } from '@quorate/core/backup/rules-text';
import { snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { type BackupConfig, BackupConfigSchema, BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import type { Change } from '../../../platform/store/txn';
import { createPolicyEditor, openSecret } from './edit-policy';
import { type BackupMemory, createPolicyHere } from './policy-here';
import { createBackupPolicyStore } from './policy-store';
import { createBackupsStore } from './store';
import { TEST_KEY } from './testing/taking';
import { createTakingReplica, HOUR_MS } from './testing/taking-replica';

let etcd: TestEtcd;
let dir: string;
const stopping = new AbortController();
const { signal } = stopping;
const put = (key: string, value = `${performance.now()}`) =>
  etcd.client.txn({ compares: [], then: [{ kind: 'put', key, value: new TextEncoder().encode(value) }] });
const snapshots = async (): Promise<string[]> =>
  (await readdir(dir)).filter((name) => snapshotTimeOf(name) !== null).sort();
const config = (part: object = {}): BackupConfig =>
  BackupConfigSchema.parse({ enabled: true, dir, retention: 5, ...part });
const clusterKey = () => TEST_KEY;
const hereOf = (
  file: BackupConfig,
  given: {
    said?: object;
    memory?: BackupMemory | null;
    generation?: number;
    remember?: (memory: BackupMemory) => void;
  } = {},
) =>
  createPolicyHere({
    file,
    said: { ...given.said },
    cluster: () => ({ clusterId: 'c1', generation: given.generation ?? 2 }),
    memory: given.memory ?? null,
    dataDir: '/nowhere',
    remember: async (memory) => given.remember?.(memory),
    logger: silentLogger,
  });
const editorOf = (file: BackupConfig, said = {}) =>
  createPolicyEditor({
    policies: createBackupPolicyStore(etcd.client),
    store: createBackupsStore(etcd.client),
    clock: { now: () => Date.UTC(2026, 5, 7) },
    view: () => ({ clusterId: 'c1', generation: 2 }),
    replicas: () => ['n1', 'n2'].map((name) => ({ name, isReachable: true, isLeader: false })),
    self: { replica: 'n1', file, said, dir: () => file.dir },
    refusalOfDir: (wanted) => (wanted === '/etcd' ? 'must lie outside the data of etcd' : null),
    clusterKey,
  });
const asking = (): Change => {
  const seed = randomBytes(32);
  return {
    actor: { name: 'ada' },
    once: { seed: () => seed, isRepeat: false },
    signal,
  };
};
const wish = (part: object = {}) =>
  SetBackupPolicyInputSchema.parse({ ...rulesTextOf(BackupRulesSchema.parse({ enabled: true })), ...part });

beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.81.9' });
});
afterAll(async () => {
  stopping.abort();
  await etcd?.stop();
});
beforeEach(async () => {
  const made = await mkdtemp(join(tmpdir(), 'quorate-policy-'));
  dir = made;
  return async () => {
    await rm(made, { recursive: true, force: true });
    const { kvs } = await etcd.client.range({ prefix: keys.backups });
    for (const { key } of kvs) await etcd.client.txn({ compares: [], then: [{ kind: 'delete', key }] });
  };
});

describe('the policy of backups', () => {
  it('is what the files say until one is set, and again when it is removed', async () => {
    const editor = editorOf(config());
    expect(await editor.get(signal)).toMatchObject({
      source: 'files',
      rules: { retention: 5, interval: '6h' },
      setBy: null,
      etag: '0',
    });
    const { before, after } = await editor.set(wish({ retention: 3 }), asking());
    expect([before, after]).toMatchObject([null, { source: 'cluster', rules: { retention: 3 }, setBy: 'ada' }]);
    expect(await editor.get(signal)).toEqual(after);
    const gone = await editor.reset({ ifMatch: after.etag }, asking());
    expect(gone).toMatchObject({
      before: { retention: 3 },
      after: { source: 'files', rules: { retention: 5 }, etag: '0' },
    });
    expect((await editor.reset({}, asking())).before).toBeNull();
  });

  it('refuses a change of what somebody else has changed, and does a repeated one once', async () => {
    const editor = editorOf(config());
    const request = asking();
    const first = await editor.set(wish({ retention: 3, ifMatch: '0' }), request);
    await expect(editor.set(wish({ retention: 4, ifMatch: '0' }), asking())).rejects.toMatchObject({
      code: 'STALE_EDIT',
      data: { etag: first.after.etag },
    });
    await expect(editor.reset({ ifMatch: '7' }, asking())).rejects.toMatchObject({ code: 'STALE_EDIT' });
    const again = await editor.set(wish({ retention: 3, ifMatch: '0' }), {
      ...request,
      once: { ...request.once, isRepeat: true },
    });
    expect(again.after).toEqual(first.after);
  });

  it('tells where the files differ, and begins with those of a replica that takes backups', async () => {
    const other = createTakingReplica(etcd, dir, { name: 'n2', rules: { retention: 9, copies: false } });
    await other.state.tell(signal);
    expect(await editorOf(config({ enabled: false })).get(signal)).toMatchObject({
      rules: { enabled: true, retention: 9 },
      differing: ['enabled', 'retention', 'copies'],
    });
    const { replicas } = await editorOf(config({ enabled: false }), { enabled: '/etc/quorate/quorate.yaml:7' }).get(
      signal,
    );
    expect(replicas).toEqual([
      { replica: 'n1', dir, overrides: [{ key: 'enabled', source: '/etc/quorate/quorate.yaml:7' }], isFollowing: true },
      { replica: 'n2', dir, overrides: [], isFollowing: true },
    ]);
  });

  it('that cannot be read is told, holds nothing up, and can be removed', async () => {
    await put(keys.backupPolicy, '{"v":2}');
    const editor = editorOf(config());
    await expect(editor.get(signal)).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
    const here = hereOf(config());
    here.heard(await createBackupPolicyStore(etcd.client).find(signal));
    // It may keep more than the file does: so nothing goes.
    expect(here.planning().policy).toMatchObject({ enabled: true, retention: { newest: Number.MAX_SAFE_INTEGER } });
    expect((await editor.reset({}, asking())).after.source).toBe('files');
    here.heard(null);
    expect(here.now().retention).toBe(5);
  });
});

describe('the place in a policy', () => {
  const s3 = { endpoint: 'https://s3.example.com', bucket: 'acme', access_key_id: 'AK' };
  const stored = async () => (await createBackupPolicyStore(etcd.client).find(signal))?.row ?? null;

  it('has its secrets sealed in etcd and shown to nobody, and keeps them through edits that do not name them', async () => {
    const editor = editorOf(config());
    await expect(editor.set(wish({ s3 }), asking())).rejects.toMatchObject({ code: 'INVALID_INPUT' });
    const ping_url = 'https://hc.example.com/ping/hidden';
    const { after } = await editor.set(
      wish({ dir: '/mnt/backups', s3: { ...s3, secret_access_key: 'hidden' }, ping_url }),
      asking(),
    );
    expect(after.place).toMatchObject({ dir: '/mnt/backups', s3: { bucket: 'acme' }, pingHost: 'hc.example.com' });
    expect(JSON.stringify([after, await stored()])).not.toContain('hidden');
    await editor.set(wish({ retention: 3, s3: { ...s3, bucket: 'other' } }), asking());
    const place = (await stored())?.place;
    expect(place).toMatchObject({ dir: '/mnt/backups', s3: { bucket: 'other' } });
    expect([
      openSecret(clusterKey, place?.s3?.secret_access_key ?? '', 's3'),
      openSecret(clusterKey, place?.ping_url ?? '', 'ping'),
    ]).toEqual(['hidden', ping_url]);
    expect((await editor.set(wish({ dir: null, s3: null, ping_url: null }), asking())).after.place).toEqual({
      dir: null,
      s3: null,
      pingHost: null,
    });
    await expect(editor.set(wish({ dir: '/etcd' }), asking())).rejects.toMatchObject({ code: 'INVALID_INPUT' });
  });

  it('and its rules hold on a replica but for what its configuration says itself', async () => {
    await editorOf(config()).set(wish({ retention: 3, interval: '1h', dir: '/mnt/backups' }), asking());
    const found = await createBackupPolicyStore(etcd.client).find(signal);
    const free = hereOf(config());
    free.heard(found);
    expect(free.now()).toMatchObject({ retention: 3, interval: HOUR_MS, dir: '/mnt/backups' });
    const bound = hereOf(config(), { said: { retention: 'quorate.yaml:3', dir: 'quorate.yaml:4' } });
    bound.heard(found);
    expect(bound.now()).toMatchObject({ retention: 5, interval: HOUR_MS, dir });
  });
});

describe('what held before a restore', () => {
  it('goes on to hold where the policy that came back keeps less, until somebody sets it', async () => {
    let memory: BackupMemory | null = null;
    const remember = (next: BackupMemory): void => {
      memory = next;
    };
    const store = createBackupPolicyStore(etcd.client);
    await editorOf(config()).set(wish({ retention: 60 }), asking());
    const before = hereOf(config(), { generation: 1, remember });
    before.heard(await store.find(signal));
    await before.remember();
    await editorOf(config()).reset({}, asking());

    const restored = hereOf(config(), { memory, generation: 2, remember });
    restored.heard(null);
    await restored.remember();
    expect(restored.planning()).toMatchObject({
      policy: { retention: { newest: 60 } },
      wantedRetention: { newest: 5 },
    });
    const again = hereOf(config(), { memory, generation: 2, remember });
    again.heard(null);
    expect(again.now().retention).toBe(60);
    await editorOf(config()).set(wish({ retention: 5 }), asking());
    again.heard(await store.find(signal));
    expect(again.planning()).toMatchObject({ policy: { retention: { newest: 5 } }, wantedRetention: null });
  });
});

describe('a replica under a policy', () => {
  it('takes up each change at once, and prunes and plans by it', async () => {
    const replica = createTakingReplica(etcd, dir);
    const here = hereOf(config());
    const following = new AbortController();
    const followed = (async () => {
      for await (const found of createBackupPolicyStore(etcd.client).follow(following.signal)) {
        here.heard(found);
        replica.state.ruled(here.planning());
      }
    })().catch(() => undefined);
    await here.known(signal);
    for (let i = 0; i < 3; i += 1) {
      await put(keys.ca);
      await replica.turn(signal);
      replica.pass(6 * HOUR_MS);
    }
    const taken = await snapshots();
    expect(taken).toHaveLength(3);

    const editor = editorOf(config());
    const rules = { enabled: true, retention: 1, interval: '1d' };
    const { removed } = await editor.preview(PreviewBackupPolicyInputSchema.parse(rules), signal);
    expect(removed).toEqual(taken.slice(0, 2).map((name) => ({ name, from: ['n1'], isLast: true })));
    const { after } = await editor.set(wish(rules), asking());
    expect(after.replicas[0]).toMatchObject({ replica: 'n1', isFollowing: false });
    await expect.poll(() => here.now().retention).toBe(1);
    await replica.turn(signal);
    expect(await snapshots()).toEqual(taken.slice(2));
    expect((await replica.store.state('n1', signal))?.nextAtMs).toBe(
      (snapshotTimeOf(taken[2] ?? '') ?? 0) + 24 * HOUR_MS,
    );
    expect((await editor.get(signal)).replicas[0]).toMatchObject({ replica: 'n1', isFollowing: true });

    await editor.reset({}, asking());
    await expect.poll(() => here.now().retention).toBe(5);
    following.abort();
    await followed;
  });
});
