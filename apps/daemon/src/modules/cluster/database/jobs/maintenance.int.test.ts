// @module-tag extended

import type { EtcdClient } from '@quorate/etcd/api';
import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import { systemClock } from '@quorate/kit/clock';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { JobRun } from '../../../jobs/job-kind';
import { createMaintenanceStore } from '../store';
import { compactKind } from './maintenance-compact';
import { defragmentKind, type Votes } from './maintenance-defragment';

let cluster: TestCluster;
let client: EtcdClient;
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.48.11', '127.0.48.12', '127.0.48.13']);
  client = memberAt(0);
});
afterAll(async () => {
  await cluster?.stop();
});

const memberAt = (at: number): EtcdClient => {
  const found = cluster.members[at];
  if (found === undefined) throw new Error(`no member ${at}`);
  return found.client;
};
const run = (id: string, part: Partial<JobRun> = {}): JobRun => ({
  ...{
    id,
    fence: '41',
    attempt: 1,
    signal: new AbortController().signal,
    progress: () => undefined,
    log: () => undefined,
  },
  ...part,
});
const fill = async (rounds: number): Promise<void> => {
  for (let round = 0; round < rounds; round += 1)
    await client.txn({
      compares: [],
      then: Array.from({ length: 100 }, (_, at) => ({
        kind: 'put' as const,
        key: `fill/${at}`,
        value: bytes('x'.repeat(2_000) + round),
      })),
    });
};
const SPARE: Votes = { voters: 3, toleranceNow: 1 };
const defragment = (at: number, votes: () => Votes = () => SPARE) =>
  defragmentKind({ etcd: memberAt(at), store: createMaintenanceStore(memberAt(at)), clock: systemClock, votes });
const isThere = (revision: number): Promise<boolean> =>
  client.range({ prefix: 'fill/', limit: 1, revision: BigInt(revision) }).then(
    () => true,
    () => false,
  );

describe('maintenance.compact', () => {
  it('keeps the newest revisions and drops those before; with fewer there is nothing to do', async () => {
    const kind = compactKind({ etcd: client });
    expect(await kind.run({}, run('c0'))).toMatchObject({ compactedTo: null });
    for (let at = 0; at < 30; at += 1)
      await Promise.all(
        Array.from({ length: 50 }, (_, n) =>
          client.txn({ compares: [], then: [{ kind: 'put', key: `count/${n}`, value: bytes('1') }] }),
        ),
      );
    const revision = Number((await client.status()).revision);
    const result = await kind.run({ keep: 1_000 }, run('c1'));
    expect(result).toMatchObject({ revision, compactedTo: revision - 1_000 });
    expect([await isThere(revision - 1_000), await isThere(revision - 1_001)]).toEqual([true, false]);
    expect(await kind.run({ keep: 1_200 }, run('c2'))).toMatchObject({ compactedTo: revision - 1_200 });
    expect(kind.problem({ keep: 10 })).not.toBeNull();
  });
});

describe('maintenance.defragment', () => {
  it('makes the database of each member smaller, one at a time, the leader last', async () => {
    await fill(60);
    await client.compact((await client.status()).revision);
    const before = await client.status();
    const ended: string[] = [];
    let together = 0;
    let most = 0;
    const results = await Promise.all(
      [0, 1, 2].map(async (at) => {
        const progress: JobRun['progress'] = ({ words }) => {
          if (words !== 'defragments') return;
          together += 1;
          most = Math.max(most, together);
        };
        const result = (await defragment(at).run({}, run(`d${at}`, { progress }))) as {
          member: string;
          bytesBefore: number;
          bytesAfter: number;
        };
        together -= 1;
        ended.push(result.member);
        return result;
      }),
    );
    for (const { bytesBefore, bytesAfter } of results) expect(bytesAfter).toBeLessThan(bytesBefore / 2);
    expect([most, ended.at(-1)]).toEqual([1, before.leaderId.toString(16)]);
    expect((await client.status()).dbSizeBytes).toBeLessThan(before.dbSizeBytes);
    expect(await createMaintenanceStore(client).state(new AbortController().signal)).toEqual({
      busy: false,
      wishes: [],
    });
  });

  it('waits while no vote can be spared, and is not refused where there is one voter only', async () => {
    await expect(defragment(1, () => ({ voters: 3, toleranceNow: 0 })).run({}, run('e1'))).rejects.toMatchObject({
      code: 'MEMBERSHIP_NOT_STABLE',
    });
    expect(await defragment(1, () => ({ voters: 1, toleranceNow: 0 })).run({}, run('e2'))).toMatchObject({
      bytesAfter: expect.any(Number),
    });
  });

  it('waits for a member that is at it, and gives its place back when it is cancelled', async () => {
    const signal = new AbortController().signal;
    const store = createMaintenanceStore(client);
    const lock = await store.begin({ ttlSeconds: 60, by: 'test' }, signal);
    const over = new AbortController();
    const words: string[] = [];
    const waiting = defragment(2).run(
      {},
      run('w1', {
        signal: over.signal,
        progress: (at) => {
          words.push(at.words);
          if (words.length === 3) over.abort(new Error('cancelled'));
        },
      }),
    );
    await expect(waiting).rejects.toThrow('cancelled');
    expect(words).not.toContain('defragments');
    expect(await store.state(signal)).toEqual({ busy: true, wishes: [] });
    await lock?.release();
    expect(await defragment(2).run({}, run('w2'))).toMatchObject({ tookMs: expect.any(Number) });
  });
});
