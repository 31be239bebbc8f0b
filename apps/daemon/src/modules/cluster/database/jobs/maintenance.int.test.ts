// @module-tag extended

import type { EtcdClient } from '@quorate/etcd/api';
import { bytes } from '@quorate/etcd/testing/bytes';
import { startTestCluster, type TestCluster } from '@quorate/etcd/testing/test-cluster';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { CommittingRun, JobRun } from '../../../jobs/job-kind';
import { defineCompactJob } from './maintenance-compact';

let cluster: TestCluster;
let client: EtcdClient;
beforeAll(async () => {
  cluster = await startTestCluster(['127.0.48.11']);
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
