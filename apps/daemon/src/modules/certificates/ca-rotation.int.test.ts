// Tests CA rotation with three fake replicas that share one real etcd. The tests step each replica's loop manually.

import { readdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { isTaskOpen } from '@quorate/core/api/tasks';
import { CaRotationDataSchema } from '@quorate/core/cluster/ca-rotation';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { createClusterCa } from '@quorate/pki/ca';
import { readClusterCa } from '@quorate/pki/ca-files';
import { readFormerCas } from '@quorate/pki/ca-trust';
import type { ClusterCa } from '@quorate/pki/types';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { asAdmin } from '../../platform/operations/testing/manual-operations';
import { keys } from '../../platform/store/keys';
import { createRotatingCluster, type RotatingCluster } from './testing/rotating-cluster';

const NEVER = new AbortController().signal;
const ID = '00000000000000a1';
/** Far more iterations than any rotation needs. */
const MAX_ITERATIONS = 60;

let server: ServiceEtcd;
let cas: readonly ClusterCa[];
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.106.11' });
  const first = await createClusterCa({ now: Date.now });
  const caOptions = { now: Date.now, clusterId: first.clusterId };
  cas = [first, await createClusterCa(caOptions), await createClusterCa(caOptions)];
}, 120_000);
afterAll(() => server?.stop());

let cluster: RotatingCluster;
/** The replica to kill and the failpoint at which to kill it. It is reset after one kill. */
let killAt: { replica: string; point: string } | null = null;
beforeEach(async () => {
  killAt = null;
  await server.clear();
  cluster = await createRotatingCluster(server.client, ['a', 'b', 'c'], {
    cas,
    failpoint: (replica, point) => {
      if (killAt?.replica !== replica || killAt.point !== point) return;
      killAt = null;
      throw new Error('killed');
    },
  });
});
afterEach(() => cluster?.remove());

const start = async (key = ID, hold = false) => {
  const { id } = await cluster.coordinator.start(
    { confirm: cluster.replicas[0]?.ca().fingerprint ?? '', hold },
    asAdmin(key),
  );
  return { id, ...CaRotationDataSchema.parse((await cluster.readLatest())?.data) };
};
/** Returns the step of the open rotation, or the state in which it has ended. */
const phase = async () => {
  const latest = await cluster.readLatest();
  return latest && isTaskOpen(latest) ? latest.step : latest?.state;
};

/** Asserts that every running replica trusts the certificate issuer of every other running replica. */
const expectAllTrusted = () => {
  const up = cluster.replicas.filter(({ isUp }) => isUp());
  for (const presenter of up)
    for (const verifier of up)
      expect(verifier.trusts(), `${verifier.name} trusts ${presenter.name}`).toContain(presenter.issuer());
};

/** Steps all replicas and the leader until the rotation reaches the phase, and checks trust after each step. */
const runUntil = async (targetPhase: string, afterIteration: () => Promise<void> = async () => undefined) => {
  for (let iteration = 0; iteration < MAX_ITERATIONS; iteration += 1) {
    for (const replica of cluster.replicas) {
      await replica.step();
      expectAllTrusted();
    }
    await afterIteration();
    if ((await phase()) === targetPhase) return;
    await cluster.lead();
  }
  throw new Error(
    `not ${targetPhase} after ${MAX_ITERATIONS} iterations: ${JSON.stringify(await cluster.readLatest())}`,
  );
};
const listCaFiles = (index: number) => readdir(dirname(cluster.replicas[index]?.files.certFile ?? ''));

describe('rotating the CA', () => {
  it('installs the new CA everywhere with two restarts per replica, without breaking trust', async () => {
    const oldCa = cluster.replicas[0]?.ca();
    const { to } = await start();
    await runUntil('succeeded');
    for (const [index, replica] of cluster.replicas.entries()) {
      await replica.step();
      expect(replica.trusts()).toEqual([to.fingerprint]);
      expect(await readClusterCa(replica.files)).toMatchObject({
        fingerprint: to.fingerprint,
        clusterId: oldCa?.clusterId,
        keyPem: expect.stringContaining('KEY'),
      });
      expect(replica.restarts()).toBe(2);
      expect(await readFormerCas(replica.files.certFile)).toEqual([oldCa?.fingerprint]);
      expect((await listCaFiles(index)).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key', 'former-cas']);
    }
    expect(await cluster.caStore.get()).toMatchObject({ fingerprint: to.fingerprint, former: [oldCa?.fingerprint] });
    expect(cluster.events).toEqual(['ca.rotation-started', 'ca.rotated']);
  });

  it('never writes a CA private key to etcd', async () => {
    await start();
    await runUntil('succeeded');
    const { kvs } = await server.client.range({ prefix: keys.root, limit: 100 });
    for (const { value } of kvs) expect(new TextDecoder().decode(value)).not.toContain('PRIVATE KEY');
  });

  it('pauses in trust-both on request, publishes both CAs, and continues when resumed', {
    tags: ['extended'],
  }, async () => {
    const { id, from, to } = await start(ID, true);
    for (let iteration = 0; iteration < MAX_ITERATIONS; iteration += 1) {
      for (const replica of cluster.replicas) await replica.step();
      await cluster.lead();
    }
    expect(await cluster.readLatest()).toMatchObject({
      step: 'trust-both',
      state: 'paused',
    });
    expect(cluster.replicas.map((replica) => replica.trusts().length)).toEqual([2, 2, 2]);
    expect(await cluster.coordinator.trusted(NEVER)).toEqual([from, to]);
    await cluster.operations.api.resume({ id, allowDowntime: false }, asAdmin());
    await runUntil('succeeded');
    expect(cluster.replicas.map((replica) => replica.issuer())).toEqual([
      to.fingerprint,
      to.fingerprint,
      to.fingerprint,
    ]);
  });

  it('supports a second rotation', { tags: ['extended'] }, async () => {
    await start();
    await runUntil('succeeded');
    const { to } = await start('00000000000000a2');
    await runUntil('succeeded');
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
  ])(
    'waits for replica %s after it is killed at %s, and then completes',
    { tags: ['extended'] },
    async (replica, point) => {
      const { to } = await start();
      killAt = { replica, point };
      let waited = 0;
      await runUntil('succeeded', async () => {
        const dead = cluster.replicas.find(({ isUp }) => !isUp());
        if (dead === undefined) return;
        waited += 1;
        if (waited < 5) return;
        expect((await cluster.readLatest())?.detail).toContain(dead.name);
        await dead.start();
        expectAllTrusted();
      });
      expect(waited).toBeGreaterThanOrEqual(5);
      expect(cluster.replicas.map(({ trusts }) => trusts())).toEqual([
        [to.fingerprint],
        [to.fingerprint],
        [to.fingerprint],
      ]);
    },
  );

  it('does not drop the old CA while a replica is down, and reports that replica', { tags: ['extended'] }, async () => {
    await start();
    await runUntil('issue');
    cluster.replicas[2]?.kill();
    for (let iteration = 0; iteration < 10; iteration += 1) {
      for (const replica of cluster.replicas) await replica.step();
      await cluster.lead();
    }
    expect(await cluster.readLatest()).toMatchObject({
      step: 'issue',
      detail: 'c is unreachable',
    });
    await cluster.replicas[2]?.start();
    await runUntil('succeeded');
  });
});

describe('aborting a rotation', { tags: ['extended'] }, () => {
  it('leaves only the old CA on every replica, including those that already trusted both', async () => {
    const oldCa = cluster.replicas[0]?.ca().fingerprint;
    const { id } = await start();
    // Run until one replica has restarted and trusts both CAs.
    while (!cluster.replicas.some(({ trusts }) => trusts().length === 2)) {
      for (const replica of cluster.replicas) await replica.step();
      await cluster.lead();
    }
    await cluster.operations.api.cancel(id, asAdmin());
    await runUntil('canceled');
    for (const [index, replica] of cluster.replicas.entries()) {
      await replica.step();
      expect([replica.trusts(), replica.issuer()]).toEqual([[oldCa], oldCa]);
      expect((await listCaFiles(index)).sort()).toEqual(['cluster-ca.crt', 'cluster-ca.key']);
    }
    expect((await cluster.caStore.get())?.fingerprint).toBe(oldCa);
    expect(cluster.events).toEqual(['ca.rotation-started', 'ca.rotation-aborted']);
  });

  it('fails if certificates from the new CA are in use', async () => {
    const { id } = await start();
    await runUntil('issue');
    await expect(cluster.operations.api.cancel(id, asAdmin())).rejects.toMatchObject({
      code: 'CONFLICT',
      message: expect.stringContaining('while it is issuing certificates'),
    });
  });
});

describe('starting a rotation', () => {
  it('requires the fingerprint of the current CA as confirmation', async () => {
    await expect(
      cluster.coordinator.start({ confirm: `sha256:${'0'.repeat(64)}`, hold: false }, asAdmin()),
    ).rejects.toMatchObject({
      code: 'CONFIRMATION_REQUIRED',
    });
    expect(await cluster.readLatest()).toBeUndefined();
  });

  it('fails while a replica is down, a replica is joining or another rotation is in progress', async () => {
    cluster.replicas[1]?.kill();
    await expect(start()).rejects.toMatchObject({ code: 'CONFLICT', message: expect.stringContaining('check b') });
    await cluster.replicas[1]?.start();
    cluster.joins.count = 1;
    await expect(start()).rejects.toMatchObject({ code: 'CONFLICT' });
    cluster.joins.count = 0;
    await start();
    await expect(start('00000000000000a3')).rejects.toMatchObject({
      code: 'OPERATION_IN_PROGRESS',
    });
  });

  it('fails while a replica is being admitted', async () => {
    await server.client.txn({
      compares: [],
      then: [{ kind: 'put', key: keys.admission, value: new TextEncoder().encode('x') }],
    });
    await expect(start()).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await cluster.readLatest()).toBeUndefined();
  });

  it('rejects joins until the rotation is done', async () => {
    await cluster.coordinator.requireNoRotation(NEVER);
    await start();
    await expect(cluster.coordinator.requireNoRotation(NEVER)).rejects.toMatchObject({
      code: 'CONFLICT',
      hint: expect.stringContaining('create a new join token'),
    });
    await runUntil('succeeded');
    await cluster.coordinator.requireNoRotation(NEVER);
  });

  it('is idempotent for the same rotation ID', async () => {
    const first = await start();
    expect(await start()).toEqual(first);
  });
});
