// @module-tag extended

import type { EtcdClient } from '@quorate/etcd/api';
import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { CommittingRun, JobRun } from '../../../jobs/job-kind';
import { createMaintenanceStore } from '../store';
import { defineCompactJob } from './maintenance-compact';
import { defineDefragmentJob, type Votes } from './maintenance-defragment';

let cluster: TestCluster;
let client: EtcdClient;
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.48.11', '127.0.48.12', '127.0.48.13']);
  client = memberAt(0);
});
afterAll(async () => {
  await cluster?.stop();
});

const memberAt = (index: number): EtcdClient => {
  const found = cluster.members[index];
  if (found === undefined) throw new Error(`no member ${index}`);
  return found.client;
};
const fakeJobRun = (id: string, overrides: Partial<JobRun> = {}): CommittingRun => ({
  ...{
    id,
    fence: '41',
    attempt: 1,
    signal: new AbortController().signal,
    progress: () => undefined,
    log: () => undefined,
    commit: async () => true,
    isCommitted: () => false,
    allowFailure: () => undefined,
  },
  ...overrides,
});
const fill = async (rounds: number): Promise<void> => {
  for (let round = 0; round < rounds; round += 1)
    await client.txn({
      compares: [],
      then: Array.from({ length: 100 }, (_, index) => ({
        kind: 'put' as const,
        key: `fill/${index}`,
        value: bytes('x'.repeat(2_000) + round),
      })),
    });
};
const SPARE: Votes = { voters: 3, toleranceNow: 1 };
const defragment = (memberIndex: number, votes: () => Votes = () => SPARE) =>
  defineDefragmentJob({
    etcd: memberAt(memberIndex),
    store: createMaintenanceStore(memberAt(memberIndex)),
    clock: systemClock,
    votes,
  });
const isRevisionReadable = (revision: number): Promise<boolean> =>
  client.range({ prefix: 'fill/', limit: 1, revision: BigInt(revision) }).then(
    () => true,
    () => false,
  );

describe('maintenance.compact', () => {
  it('keeps the newest revisions, and does nothing if there are too few', async () => {
    const kind = defineCompactJob({ etcd: client });
    expect(await kind.run({}, fakeJobRun('c0'))).toMatchObject({ compactedTo: null });
    for (let at = 0; at < 30; at += 1)
      await Promise.all(
        Array.from({ length: 50 }, (_, n) =>
          client.txn({ compares: [], then: [{ kind: 'put', key: `count/${n}`, value: bytes('1') }] }),
        ),
      );
    const revision = Number((await client.status()).revision);
    const result = await kind.run({ keep: 1_000 }, fakeJobRun('c1'));
    expect(result).toMatchObject({ revision, compactedTo: revision - 1_000 });
    expect([await isRevisionReadable(revision - 1_000), await isRevisionReadable(revision - 1_001)]).toEqual([
      true,
      false,
    ]);
    expect(await kind.run({ keep: 1_200 }, fakeJobRun('c2'))).toMatchObject({ compactedTo: revision - 1_200 });
    expect(kind.problem({ keep: 10 })).not.toBeNull();
  });
});

describe('maintenance.defragment', () => {
  it("shrinks each member's database, one at a time, with the leader last", async () => {
    await fill(60);
    await client.compact((await client.status()).revision);
    const before = await client.status();
    const finishOrder: string[] = [];
    let concurrent = 0;
    let maxConcurrent = 0;
    const results = await Promise.all(
      [0, 1, 2].map(async (at) => {
        const progress: JobRun['progress'] = ({ message: messages }) => {
          if (messages !== 'defragments') return;
          concurrent += 1;
          maxConcurrent = Math.max(maxConcurrent, concurrent);
        };
        const result = (await defragment(at).run({}, fakeJobRun(`d${at}`, { progress }))) as {
          member: string;
          bytesBefore: number;
          bytesAfter: number;
        };
        concurrent -= 1;
        finishOrder.push(result.member);
        return result;
      }),
    );
    for (const { bytesBefore, bytesAfter } of results) expect(bytesAfter).toBeLessThan(bytesBefore / 2);
    expect([maxConcurrent, finishOrder.at(-1)]).toEqual([1, before.leaderId.toString(16)]);
    expect((await client.status()).dbSizeBytes).toBeLessThan(before.dbSizeBytes);
    expect(await createMaintenanceStore(client).state(new AbortController().signal)).toEqual({
      busy: false,
      waitingMemberIds: [],
    });
  });

  it('fails if no voter can be spared, unless the cluster has only one voter', async () => {
    await expect(defragment(1, () => ({ voters: 3, toleranceNow: 0 })).run({}, fakeJobRun('e1'))).rejects.toMatchObject(
      {
        code: 'MEMBERSHIP_NOT_STABLE',
      },
    );
    expect(await defragment(1, () => ({ voters: 1, toleranceNow: 0 })).run({}, fakeJobRun('e2'))).toMatchObject({
      bytesAfter: expect.any(Number),
    });
  });

  it('waits while the lock is held, and withdraws its request when it is canceled', async () => {
    const signal = new AbortController().signal;
    const store = createMaintenanceStore(client);
    const lock = await store.acquireLock({ ttlSeconds: 60, by: 'test' }, signal);
    const controller = new AbortController();
    const messages: string[] = [];
    const waiting = defragment(2).run(
      {},
      fakeJobRun('w1', {
        signal: controller.signal,
        progress: (at) => {
          messages.push(at.message);
          if (messages.length === 3) controller.abort(new Error('cancelled'));
        },
      }),
    );
    await expect(waiting).rejects.toThrow('cancelled');
    expect(messages).not.toContain('defragments');
    expect(await store.state(signal)).toEqual({ busy: true, waitingMemberIds: [] });
    await lock?.release();
    expect(await defragment(2).run({}, fakeJobRun('w2'))).toMatchObject({ tookMs: expect.any(Number) });
  });
});
