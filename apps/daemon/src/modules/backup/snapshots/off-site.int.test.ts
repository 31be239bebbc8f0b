import { createHash, randomBytes } from 'node:crypto';
import { mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BackupState, CatalogueRecord } from '@quorate/core/backup/catalogue';
import { NEVER_FOLLOWED } from '@quorate/core/backup/follow-up';
import { manifestNameOf, snapshotNameAt, verificationNameOf } from '@quorate/core/backup/snapshot-name';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { createTestCerts } from '@quorate/etcd/testing/test-certs';
import { type ObjectStore, openObjectStore } from '@quorate/host/object-store';
import { startTestStore, type TestStore } from '@quorate/host/testing/test-store';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { openPass } from '@quorate/kit/testing/open-pass';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { createOutwardStore } from '../../cluster/suspension/store';
import { snapshotsNow } from './backups';
import { OWNER_FILE } from './bucket-owner';
import type { ReplicaNow } from './choose-replica';
import { fetchCopy } from './fetch-copy';
import { createOffSiteTurn, type OffSiteDeps } from './off-site';
import { createOwnState } from './own-state';
import { type BackupsStore, createBackupsStore } from './store';
import { makeCatalogueRecord, makeManifest } from './testing/backup-fixtures';

const signal = openPass(new AbortController().signal);
const BUCKET = 'backups';
const PLACE = `s3:${BUCKET}@store`;
const OWN = { place: PLACE, folder: 'site/c1/' };
const CLUSTER = { clusterId: 'c1', generation: 1, caFingerprint: 'ff', memberId: 'a1' };
const retention = { newest: 3, hourly: 0, daily: 0, weekly: 0, monthly: 0 };

let etcd: TestEtcd;
let s3: TestStore;
let root: string;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.105.2' });
});
afterAll(() => etcd?.stop());
beforeEach(async () => {
  s3 = await startTestStore({ address: '127.0.105.3', bucket: BUCKET });
  root = await mkdtemp(join(tmpdir(), 'quorate-off-site-'));
});
afterEach(async () => {
  await s3.stop();
  await rm(root, { recursive: true, force: true });
  await etcd.clear();
});

const sha256 = (content: Uint8Array): string => createHash('sha256').update(content).digest('hex');
/** As etcd writes it: its last 32 bytes are the SHA-256 of what precedes them. */
const whole = (bytes: number): Buffer => {
  const content = randomBytes(bytes);
  return Buffer.concat([content, createHash('sha256').update(content).digest()]);
};
/** Weeks ago: what is from the future decides nothing. */
const BEGIN_MS = Date.now() - 30 * 86_400_000;
const nameOf = (at: number): string => snapshotNameAt(BEGIN_MS + at * 3_600_000);
const proven = (by: string): CatalogueRecord['verification'] => ({
  v: 1,
  atMs: 1,
  by,
  checks: [{ check: 'footer', outcome: 'passed', detail: 'whole' }],
  found: { revision: '1', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
  restoreMs: 1,
});
const open = (part: Partial<Parameters<typeof openObjectStore>[0]> = {}): Promise<ObjectStore> =>
  openObjectStore({
    endpoint: s3.endpoint,
    bucket: BUCKET,
    region: 'us-east-1',
    accessKeyId: s3.accessKeyId,
    secretAccessKey: s3.secretAccessKey,
    pathStyle: true,
    caPem: null,
    proxySettings: DIRECT,
    ...part,
  });
/** Keys in the bucket, as the store itself lists them; without what tells whose it is. */
const keysIn = async (prefix = ''): Promise<string[]> => {
  const objects = await open();
  const found = (await objects.list(prefix, signal))
    .map(({ key }) => key)
    .filter((key) => !key.endsWith(`/${OWNER_FILE}`));
  objects.close();
  return found.toSorted();
};

/** A replica of a cluster of two, with a directory of its own. */
const replicaOf = async (name: string, given: Partial<OffSiteDeps> = {}) => {
  const store: BackupsStore = createBackupsStore(etcd.client);
  const dir = await mkdtemp(join(root, `${name}-`));
  const policy: BackupState['policy'] = {
    enabled: true,
    intervalMs: 1,
    dir,
    retention,
    each: false,
    copies: true,
    targetAgeMs: 1,
  };
  const offSite = { ...NEVER_FOLLOWED, place: PLACE };
  const state = createOwnState(
    { store, clock: systemClock, logger: silentLogger, onTold: () => undefined },
    { replica: name, policy, offSite },
  );
  const replicas: ReplicaNow[] = ['n1', 'n2'].map((one) => ({ name: one, isReachable: true, isLeader: one === 'n1' }));
  let failures = 0;
  let turns = 0;
  const rivals: { readonly isOlder: boolean }[] = [];
  const deps: OffSiteDeps = {
    store,
    state,
    snapshots: (at) => snapshotsNow({ store, view: () => CLUSTER, replicas: () => replicas }, at),
    replicas: () => replicas,
    open: () => open(),
    places: async () => ({ own: OWN, former: [], earlier: `s3:${BUCKET}`, isContested: false }),
    owner: {
      marks: createOutwardStore(etcd.client),
      runsSinceMs: 1_000,
      onRival: async (rival) => void rivals.push(rival),
    },
    dir,
    replica: name,
    bytesPerSecond: () => 0,
    // A quarter of an hour passes between two turns.
    clock: { ...systemClock, monotonic: () => systemClock.monotonic() + turns * 900_000 },
    logger: silentLogger,
    onFailed: () => (failures += 1),
    ...given,
  };
  const has = async (at: number, content: Buffer, part: Partial<CatalogueRecord> = {}): Promise<string> => {
    const file = nameOf(at);
    const manifest = makeManifest({
      name: file,
      sizeBytes: content.length,
      sha256: sha256(content),
      cluster: { ...CLUSTER, replica: 'n1' },
    });
    await writeFile(join(dir, file), content);
    await store.change(
      { replica: name, name: file },
      () => makeCatalogueRecord(manifest, { verification: proven(name), ...part }),
      { signal },
    );
    return file;
  };
  const turn = createOffSiteTurn(deps);
  return {
    name,
    store,
    state,
    dir,
    deps,
    has,
    rivals,
    failures: () => failures,
    turn: () => turn(signal).finally(() => (turns += 1)),
  };
};
type Replica = Awaited<ReturnType<typeof replicaOf>>;
const placesOf = async (replica: Replica): Promise<string[][]> =>
  (await replica.deps.snapshots(signal)).map(({ name, copies }) => [name, ...copies.map((copy) => copy.replica)]);

describe('a snapshot that is verified', () => {
  it('is brought to the object store with what is told of it, in parts when it is large, and listed as a copy there', async () => {
    const replica = await replicaOf('n1');
    const content = whole(20_000_000);
    const name = await replica.has(1, content);
    await replica.turn();
    expect(await keysIn()).toEqual(
      [name, manifestNameOf(name), verificationNameOf(name)].map((one) => `site/c1/${one}`),
    );
    const objects = await open();
    const pieces: Uint8Array[] = [];
    for await (const piece of objects.get(`site/c1/${name}`, signal)) pieces.push(piece);
    expect(sha256(Buffer.concat(pieces))).toBe(sha256(content));
    expect(JSON.parse((await objects.getText(`site/c1/${manifestNameOf(name)}`, signal)) ?? '')).toMatchObject({
      name,
      sha256: sha256(content),
    });
    objects.close();
    const [snapshot] = await replica.deps.snapshots(signal);
    expect(snapshot?.copies.at(-1)).toMatchObject({
      replica: PLACE,
      copiedFrom: 'n1',
      isReachable: true,
      verification: { state: 'verified' },
    });
    expect(await replica.store.state('n1', signal)).toMatchObject({
      offSite: { place: PLACE, failuresInRow: 0, lastSuccessAtMs: expect.any(Number) },
    });
  });

  it('is brought by one of two replicas that have it, and waits while it is not verified', async () => {
    const first = await replicaOf('n1');
    const second = await replicaOf('n2');
    const content = whole(1_000);
    await first.has(1, content);
    await second.has(1, content, { copiedFrom: 'n1' });
    await second.has(2, whole(2_000), { verification: null });
    await first.state.tell(signal);
    await second.turn();
    expect(await keysIn()).toEqual([]);
    await first.turn();
    await second.turn();
    expect(await placesOf(first)).toEqual([
      [nameOf(2), 'n2'],
      [nameOf(1), 'n1', 'n2', PLACE],
    ]);
  });

  it('that is no longer what was verified is not brought, and says so', async () => {
    const replica = await replicaOf('n1');
    const bad = whole(9_000_000);
    const good = whole(1_000);
    await replica.has(1, good);
    const name = await replica.has(2, bad);
    bad[8_500_000] = (bad[8_500_000] ?? 0) ^ 1;
    await writeFile(join(replica.dir, name), bad);
    await expect(replica.turn()).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
    expect((await keysIn()).filter((key) => key.endsWith('.db'))).toEqual([`site/c1/${nameOf(1)}`]);
    expect(replica.state.now().offSite).toMatchObject({ failuresInRow: 1, lastFailure: { code: 'SNAPSHOT_CORRUPT' } });
  });
});

describe('a file that is gone', { tags: ['extended'] }, () => {
  it('is not brought, and is no failure of the object store', async () => {
    const replica = await replicaOf('n1');
    const name = await replica.has(1, whole(1_000));
    await rm(join(replica.dir, name));
    await replica.turn();
    expect(await keysIn()).toEqual([]);
    expect([replica.failures(), replica.state.now().offSite?.lastFailure]).toEqual([0, null]);
    const objects = await open();
    const file = { path: join(replica.dir, name), sizeBytes: 1_032, sha256: 'ab' };
    await expect(objects.putFile('k', file, { pace: async () => undefined, signal })).rejects.toMatchObject({
      code: 'BACKUP_DIR_UNUSABLE',
    });
    objects.close();
  });
});

describe('what lies there', () => {
  it('is pruned as on disk, and nothing foreign is touched', async () => {
    const replica = await replicaOf('n1');
    const objects = await open();
    const foreign = [
      'notes.txt',
      'site/notes.txt',
      `site/other/${nameOf(0)}`,
      'site/c1/notes.txt',
      `site/c1/${nameOf(0)}`,
    ];
    for (const key of foreign) await objects.putText(key, 'of somebody else', signal);
    for (const at of [1, 2, 3]) await replica.has(at, whole(1_000 + at));
    await replica.turn();
    for (const at of [4, 5]) await replica.has(at, whole(1_000 + at));
    await replica.turn();
    await replica.turn();
    const left = await keysIn();
    expect(left.filter((key) => !foreign.includes(key) && key.endsWith('.db'))).toEqual(
      [5, 4, 3].map((at) => `site/c1/${nameOf(at)}`).toSorted(),
    );
    expect(left).toEqual(expect.arrayContaining(foreign));
    expect(left).toHaveLength(foreign.length + 9);
    expect((await replica.store.listOf(PLACE, signal)).map(({ name }) => name)).toEqual([3, 4, 5].map(nameOf));
    objects.close();
  });

  it('goes when somebody wishes it, and does not come again while the wish for the file on disk stands', async () => {
    const replica = await replicaOf('n1');
    const name = await replica.has(1, whole(1_000));
    await replica.turn();
    for (const one of [PLACE, 'n1'])
      await replica.store.wishDeletion({ replica: one, name }, { v: 1, by: 'ada', atMs: 1 }, { signal });
    await replica.turn();
    expect(await keysIn()).toEqual([]);
    expect(await placesOf(replica)).toEqual([[name, 'n1']]);
    await replica.turn();
    expect(await keysIn()).toEqual([]);
    await replica.store.forget({ replica: 'n1', name }, { signal });
  });

  it('is found again by a replica that knows nothing of it, and missed when it is gone', async () => {
    const before = await replicaOf('n1');
    const name = await before.has(1, whole(1_000));
    await before.turn();
    await before.store.change({ replica: PLACE, name }, () => null, { signal });
    const after = await replicaOf('n1');
    await after.turn();
    expect((await after.store.find(PLACE, name, signal))?.record).toMatchObject({
      copiedFrom: 'n1',
      verification: { by: 'n1' },
    });
    await after.store.forget({ replica: 'n1', name }, { signal });
    const objects = await open();
    await objects.remove(`site/c1/${name}`, signal);
    objects.close();
    const later = await replicaOf('n1');
    await later.turn();
    expect(await later.store.listOf(PLACE, signal)).toEqual([]);
  });
});

describe('another cluster with the same identity', () => {
  const LATER = { place: `${PLACE}#g2-aaaaaa`, folder: 'site/c1/g2-aaaaaa/' };

  it('that came of a restore has a folder of its own, finds what was brought before, and deletes nothing of it', async () => {
    const before = await replicaOf('n1');
    const old = [await before.has(1, whole(1_001)), await before.has(2, whole(1_002))];
    await before.turn();
    for (const name of old)
      for (const replica of ['n1', PLACE]) await before.store.forget({ replica, name }, { signal });
    const places = async () => ({ own: LATER, former: [OWN], earlier: `s3:${BUCKET}`, isContested: false });
    const after = await replicaOf('n1', { places });
    for (const at of [11, 12, 13, 14]) {
      await after.has(at, whole(1_000 + at));
      await after.turn();
    }
    await after.turn();
    expect((await keysIn()).filter((key) => key.endsWith('.db'))).toEqual([
      ...[12, 13, 14].map((at) => `${LATER.folder}${nameOf(at)}`),
      ...old.map((name) => `${OWN.folder}${name}`),
    ]);
    expect((await after.store.listOf(PLACE, signal)).map(({ name }) => name)).toEqual(old);
  });

  /** What a cluster knows of its own marks: a clone begins with the same. */
  const knowing = (known: string[]): OffSiteDeps['owner']['marks'] => ({
    marksAt: async () => known,
    addMark: async (_place, nonce) => void known.push(nonce),
  });

  it('that is a clone is noticed by whoever comes second; neither deletes anything then', async () => {
    const known: string[] = [];
    const owner = { ...(await replicaOf('n1')).deps.owner, marks: knowing(known) };
    const one = await replicaOf('n1', { owner });
    await one.has(1, whole(1_001));
    await one.turn();
    const clones = await Promise.all(
      [2_000, 3_000].map(async (runsSinceMs) => {
        const rivals: boolean[] = [];
        const onRival = async ({ isOlder }: { readonly isOlder: boolean }) => void rivals.push(isOlder);
        return {
          rivals,
          replica: await replicaOf('n1', { owner: { runsSinceMs, marks: knowing([...known]), onRival } }),
        };
      }),
    );
    const [original, clone] = clones;
    if (original === undefined || clone === undefined) throw new Error('two of them');
    const keysBefore = await keysIn();
    await clone.replica.turn();
    // It ran before the clone did: it goes on, but not there; the clone hears of it.
    await expect(original.replica.turn()).rejects.toMatchObject({ code: 'CONFLICT' });
    await clone.replica.has(5, whole(1_005));
    await expect(clone.replica.turn()).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('n1 of another cluster with the same cluster ID'),
    });
    expect([original.rivals, clone.rivals]).toEqual([[false], [true]]);
    expect(await keysIn()).toEqual(keysBefore);
  });
});

describe('an object store that cannot be used', { tags: ['extended'] }, () => {
  it.each([
    ['wrong secret', { secretAccessKey: 'wrong' }, 'OBJECT_STORE_DENIED'],
    ['unknown key', { accessKeyId: 'nobody' }, 'OBJECT_STORE_DENIED'],
    ['no such bucket', { bucket: 'elsewhere' }, 'BUCKET_MISSING'],
    ['nobody there', { endpoint: 'http://127.0.105.3:1' }, 'OBJECT_STORE_UNREACHABLE'],
  ])('%s: it is told with a code, counted, and forgotten when it works', async (_title, part, code) => {
    let isMended = false;
    const replica = await replicaOf('n1', { open: () => open(isMended ? {} : part) });
    await replica.has(1, whole(1_000));
    await expect(replica.turn()).rejects.toMatchObject({ code });
    await expect(replica.turn()).rejects.toMatchObject({ code });
    expect(replica.failures()).toBe(2);
    expect(await replica.store.state('n1', signal)).toMatchObject({
      offSite: { failuresInRow: 2, lastFailure: { code } },
    });
    isMended = true;
    await replica.turn();
    expect(await replica.store.state('n1', signal)).toMatchObject({ offSite: { failuresInRow: 0, lastFailure: null } });
    expect(await keysIn('site/')).toHaveLength(3);
  });

  it('that is cut off half-way leaves nothing under the name, and the next attempt succeeds', async () => {
    const replica = await replicaOf('n1');
    const content = whole(20_000_000);
    const name = await replica.has(1, content);
    s3.cutAfter(3_000_000);
    await expect(replica.turn()).rejects.toMatchObject({ code: 'OBJECT_STORE_UNREACHABLE' });
    s3.cutAfter(null);
    expect((await keysIn()).filter((key) => key.endsWith('.db'))).toEqual([]);
    // What had come is given back.
    expect(s3.requests().filter((request) => /^DELETE .*uploadId=/.test(request))).toHaveLength(1);
    await replica.turn();
    expect((await keysIn()).filter((key) => key.endsWith('.db'))).toEqual([`site/c1/${name}`]);
  });

  it('that is full says so, and fails nothing but the copy', async () => {
    const replica = await replicaOf('n1');
    const name = await replica.has(1, whole(1_000));
    s3.refuse({ status: 403, code: 'QuotaExceeded' });
    await expect(replica.turn()).rejects.toMatchObject({
      code: 'OBJECT_STORE_FULL',
      message: expect.stringContaining('bucket backups on 127.0.105.3'),
    });
    expect(replica.state.now()).toMatchObject({ lastFailure: null, failuresInRow: 0, offSite: { failuresInRow: 1 } });
    s3.refuse(null);
    await replica.turn();
    expect(await placesOf(replica)).toEqual([[name, 'n1', PLACE]]);
  });

  it('that shows a certificate of its own authority is trusted with that authority alone', async () => {
    const certs = createTestCerts(root, { commonName: 'store', addresses: ['127.0.105.5'] });
    const safe = await startTestStore({ address: '127.0.105.5', bucket: BUCKET, tls: certs });
    try {
      const unsafe = await open({ endpoint: safe.endpoint });
      await expect(unsafe.list('', signal)).rejects.toMatchObject({
        code: 'OBJECT_STORE_UNREACHABLE',
        message: expect.stringMatching(/certificate|SIGNATURE/i),
      });
      unsafe.close();
      const objects = await open({ endpoint: safe.endpoint, caPem: certs.caPem });
      await objects.putText('a', 'over TLS', signal);
      expect(await objects.getText('a', signal)).toBe('over TLS');
      objects.close();
    } finally {
      await safe.stop();
    }
  });

  it('ends with the signal of who asked', async () => {
    const replica = await replicaOf('n1');
    const content = whole(20_000_000);
    const name = await replica.has(1, content);
    const stopping = new AbortController();
    const objects = await open();
    const file = { path: join(replica.dir, name), sizeBytes: content.length, sha256: sha256(content) };
    const pace = async (): Promise<void> => stopping.abort(new Error('enough'));
    await expect(objects.putFile(`site/c1/${name}`, file, { pace, signal: openPass(stopping.signal) })).rejects.toThrow(
      'enough',
    );
    objects.close();
    expect(await keysIn()).toEqual([]);
  });
});

describe('a copy that is fetched', { tags: ['extended'] }, () => {
  const fetchTo = async (replica: Replica, name: string, at = signal) => {
    const verified: string[] = [];
    const seen: number[] = [];
    const deps = {
      ...replica.deps,
      places: [OWN],
      requireMounted: async () => undefined,
      bytesPerSecond: 0,
      retention,
      verify: async (file: string) => verified.push(file),
    };
    const fetched = await fetchCopy(deps, name, { onProgress: ({ bytes }) => void seen.push(bytes), signal: at });
    return { fetched, verified, seen };
  };

  it('is the very file, is to be verified, and stays for a while whatever its age', async () => {
    const taker = await replicaOf('n1');
    const other = await replicaOf('n2');
    const content = whole(9_000_000);
    const name = await taker.has(1, content);
    await taker.turn();
    const { fetched, verified, seen } = await fetchTo(other, name);
    expect([fetched, verified, seen.at(-1)]).toEqual([
      { name, bytes: content.length, isNew: true },
      [name],
      content.length,
    ]);
    expect(sha256(await readFile(join(other.dir, name)))).toBe(sha256(content));
    const record = (await other.store.find('n2', name, signal))?.record;
    expect(record).toMatchObject({ copiedFrom: PLACE, verification: null });
    expect(record?.keptUntilMs).toBeGreaterThan(Date.now() + 3_600_000);
    expect((await fetchTo(other, name)).fetched.isNew).toBe(false);
  });

  it('that is not the file that was brought leaves nothing behind', async () => {
    const taker = await replicaOf('n1');
    const other = await replicaOf('n2');
    const name = await taker.has(1, whole(1_000));
    await taker.turn();
    const objects = await open();
    const swapped = join(root, 'swapped');
    const content = whole(1_000);
    await writeFile(swapped, content);
    await objects.putFile(
      `site/c1/${name}`,
      { path: swapped, sizeBytes: content.length, sha256: sha256(content) },
      { pace: async () => undefined, signal },
    );
    await expect(fetchTo(other, name)).rejects.toMatchObject({ code: 'SNAPSHOT_CORRUPT' });
    await objects.remove(`site/c1/${name}`, signal);
    await expect(fetchTo(other, name)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    expect((await readdir(other.dir)).sort()).toEqual([]);
    objects.close();
  });

  it('of which nothing is on record is refused', async () => {
    await expect(fetchTo(await replicaOf('n1'), nameOf(7))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
