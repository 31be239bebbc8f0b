import { readdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import type { ClusterCa } from '@quorate/pki/api';
import { createClusterCa } from '@quorate/pki/ca';
import { readClusterCa } from '@quorate/pki/ca-files';
import { readFormerCas } from '@quorate/pki/ca-trust';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createRotatingCluster, type RotatingCluster } from './testing/rotating-cluster';

const NEVER = new AbortController().signal;
const ID = '00000000000000a1';
/** Far more turns than any way through takes. */
const TURNS = 60;

let server: TestEtcd;
let cas: readonly ClusterCa[];
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.106.11' });
  const first = await createClusterCa({ now: Date.now });
  const made = { now: Date.now, clusterId: first.clusterId };
  cas = [first, await createClusterCa(made), await createClusterCa(made)];
}, 120_000);
afterAll(() => server?.stop());

let cluster: RotatingCluster;
/** Who is killed, and where; once. */
let deadly: { replica: string; point: string } | null = null;
beforeEach(async () => {
  deadly = null;
  await server.clear();
  cluster = await createRotatingCluster(server.client, ['a', 'b', 'c'], {
    cas,
    failpoint: (replica, point) => {
      if (deadly?.replica !== replica || deadly.point !== point) return;
      deadly = null;
      throw new Error('killed');
    },
  });
});
afterEach(() => cluster?.remove());

const start = (id = ID) =>
  cluster.room.start({ by: 'ada', confirm: cluster.replicas[0]?.ca().fingerprint ?? '', id }, NEVER);
const phase = async () => (await cluster.store.get())?.value.phase;

/** Nobody that runs shows a certificate that another that runs does not trust. */
const expectAllTrusted = () => {
  const up = cluster.replicas.filter(({ isUp }) => isUp());
  for (const one of up)
    for (const other of up) expect(other.trusts(), `${other.name} trusts ${one.name}`).toContain(one.issuer());
};

/** Lets everybody take turns until the rotation is in that phase; each step is looked at. */
const runUntil = async (wanted: string, each: () => Promise<void> = async () => undefined) => {
  for (let turn = 0; turn < TURNS; turn += 1) {
    for (const replica of cluster.replicas) {
      await replica.turn();
      expectAllTrusted();
    }
    await each();
    if ((await phase()) === wanted) return;
    await cluster.room.lead(NEVER);
  }
  throw new Error(`not ${wanted} after ${TURNS} turns: ${JSON.stringify(await cluster.room.status(NEVER))}`);
};
const caFiles = (index: number) => readdir(dirname(cluster.replicas[index]?.files.certFile ?? ''));

describe('replacing the CA', () => {
  it('ends with the new CA alone everywhere, two restarts each, and nobody distrusted on the way', async () => {
    const old = cluster.replicas[0]?.ca();
    const { to } = await start();
    await runUntil('done');
    for (const [index, replica] of cluster.replicas.entries()) {
      await replica.turn();
      expect(replica.trusts()).toEqual([to.fingerprint]);
      expect(await readClusterCa(replica.files)).toMatchObject({
        fingerprint: to.fingerprint,
        clusterId: old?.clusterId,
        keyPem: expect.stringContaining('KEY'),
      });
      expect(replica.restarts()).toBe(2);
      expect(await readFormerCas(replica.files.certFile)).toEqual([old?.fingerprint]);
      expect((await caFiles(index)).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key', 'former-cas']);
    }
    expect(await cluster.caRow.get()).toMatchObject({ fingerprint: to.fingerprint, former: [old?.fingerprint] });
    expect(cluster.events).toEqual(['ca.rotation-started', 'ca.rotated']);
  });

  it('never writes the key of a CA to etcd', async () => {
    await start();
    await runUntil('done');
    const { kvs } = await server.client.range({ prefix: keys.root, limit: 100 });
    for (const { value } of kvs) expect(new TextDecoder().decode(value)).not.toContain('PRIVATE KEY');
  });

  it('waits where all trust both when it is to be held, hands out both meanwhile, and goes on when somebody says so', {
    tags: ['extended'],
  }, async () => {
    const { from, to } = await cluster.room.start(
      { by: 'ada', confirm: cluster.replicas[0]?.ca().fingerprint ?? '', id: ID, hold: true },
      NEVER,
    );
    for (let turn = 0; turn < TURNS; turn += 1) {
      for (const replica of cluster.replicas) await replica.turn();
      await cluster.room.lead(NEVER);
    }
    expect(await cluster.room.status(NEVER)).toMatchObject({ phase: 'trust-both', isHeld: true, canAbort: true });
    expect(cluster.replicas.map((replica) => replica.trusts().length)).toEqual([2, 2, 2]);
    expect(await cluster.room.trusted(NEVER)).toEqual([from, to]);
    await cluster.room.resume(NEVER);
    await runUntil('done');
    expect(cluster.replicas.map((replica) => replica.issuer())).toEqual([
      to.fingerprint,
      to.fingerprint,
      to.fingerprint,
    ]);
  });

  it('can be done again', { tags: ['extended'] }, async () => {
    await start();
    await runUntil('done');
    const { to } = await start('00000000000000a2');
    await runUntil('done');
    expect(cluster.replicas.map(({ issuer }) => issuer())).toEqual([to.fingerprint, to.fingerprint, to.fingerprint]);
    expect(await readFormerCas(cluster.replicas[1]?.files.certFile ?? '')).toHaveLength(2);
  });

  it.each([
    ['a', 'ca-rotation:trust-both'],
    ['b', 'ca-rotation:trust-both'],
    ['b', 'ca-rotation:replaced'],
    ['c', 'ca-rotation:issue'],
    ['a', 'ca-rotation:replaced'],
    ['c', 'ca-rotation:drop-old'],
  ])('goes on when %s is killed at %s, and waits for it meanwhile', { tags: ['extended'] }, async (replica, point) => {
    const { to } = await start();
    deadly = { replica, point };
    let waited = 0;
    await runUntil('done', async () => {
      const dead = cluster.replicas.find(({ isUp }) => !isUp());
      if (dead === undefined) return;
      waited += 1;
      if (waited < 5) {
        expect((await cluster.room.status(NEVER))?.now).toContain(dead.name);
        return;
      }
      await dead.start();
      expectAllTrusted();
    });
    expect(waited).toBeGreaterThanOrEqual(5);
    expect(cluster.replicas.map(({ trusts }) => trusts())).toEqual([
      [to.fingerprint],
      [to.fingerprint],
      [to.fingerprint],
    ]);
  });

  it('waits before the old CA is dropped for a replica that is away, and says so', { tags: ['extended'] }, async () => {
    await start();
    await runUntil('issue');
    cluster.replicas[2]?.kill();
    for (let turn = 0; turn < 10; turn += 1) {
      for (const replica of cluster.replicas) await replica.turn();
      await cluster.room.lead(NEVER);
    }
    expect(await cluster.room.status(NEVER)).toMatchObject({
      phase: 'issue',
      now: 'c is unreachable',
      canAbort: false,
    });
    await cluster.replicas[2]?.start();
    await runUntil('done');
  });
});

describe('taking it back', { tags: ['extended'] }, () => {
  it('leaves the old CA alone everywhere, also where both were trusted already', async () => {
    const old = cluster.replicas[0]?.ca().fingerprint;
    await start();
    // Until one has restarted with both.
    while (!cluster.replicas.some(({ trusts }) => trusts().length === 2)) {
      for (const replica of cluster.replicas) await replica.turn();
      await cluster.room.lead(NEVER);
    }
    expect(await cluster.room.status(NEVER)).toMatchObject({ phase: 'trust-both', canAbort: true });
    await cluster.room.abort('ada', NEVER);
    await runUntil('aborted');
    for (const [index, replica] of cluster.replicas.entries()) {
      await replica.turn();
      expect([replica.trusts(), replica.issuer()]).toEqual([[old], old]);
      expect((await caFiles(index)).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key']);
    }
    expect((await cluster.caRow.get())?.fingerprint).toBe(old);
    expect(cluster.events).toEqual(['ca.rotation-started', 'ca.rotation-aborted']);
  });

  it('is refused once certificates of the new CA are in use, and when nothing is under way', async () => {
    await expect(cluster.room.abort('ada', NEVER)).rejects.toMatchObject({ code: 'NOT_FOUND' });
    await start();
    await runUntil('issue');
    await expect(cluster.room.abort('ada', NEVER)).rejects.toMatchObject({
      code: 'CONFLICT',
      hint: expect.stringContaining('continues automatically'),
    });
  });
});

describe('beginning', () => {
  it('wants the fingerprint of the CA that goes', async () => {
    await expect(
      cluster.room.start({ by: 'ada', confirm: `sha256:${'0'.repeat(64)}`, id: ID }, NEVER),
    ).rejects.toMatchObject({
      code: 'CONFIRMATION_REQUIRED',
    });
    expect(await cluster.room.status(NEVER)).toBeNull();
  });

  it('is refused while a replica is away, while one joins, and while one is under way', async () => {
    cluster.replicas[1]?.kill();
    await expect(start()).rejects.toMatchObject({ code: 'CONFLICT', message: expect.stringContaining('check b') });
    await cluster.replicas[1]?.start();
    cluster.joins.count = 1;
    await expect(start()).rejects.toMatchObject({ code: 'CONFLICT' });
    cluster.joins.count = 0;
    await start();
    await expect(start('00000000000000a3')).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('already'),
    });
  });

  it('is refused by the very write when a replica is admitted in between', async () => {
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.admission, value: new TextEncoder().encode('x') }],
    });
    await expect(start()).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await cluster.store.get()).toBeNull();
    // What was made for it goes with the next turn.
    await cluster.replicas[0]?.turn();
    expect((await caFiles(0)).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key']);
  });

  it('keeps joiners out until it is done', async () => {
    await cluster.room.requireNone(NEVER);
    await start();
    await expect(cluster.room.requireNone(NEVER)).rejects.toMatchObject({
      code: 'CONFLICT',
      hint: expect.stringContaining('create a new join token'),
    });
    await runUntil('done');
    await cluster.room.requireNone(NEVER);
  });

  it('said twice with one id is one beginning', async () => {
    const first = await start();
    expect(await start()).toEqual(first);
  });
});
