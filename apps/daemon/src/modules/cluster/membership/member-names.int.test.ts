import type { EtcdClient } from '@quorate/etcd/api';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { withMemberNames } from './member-names';
import { createReplicasStore } from './replicas-store';

let etcd: TestEtcd;
beforeAll(async () => {
  etcd = await startTestEtcd({ address: '127.0.22.91' });
});
afterAll(() => etcd?.stop());

it('a voter that etcd does not know by name has that of its replica; a learner without one has not started', async () => {
  const [own] = await etcd.client.memberList();
  const id = own?.id ?? 0n;
  const row = {
    v: 1 as const,
    memberId: id.toString(16),
    name: 'n1',
    replicaUrl: 'https://n1:8443',
    publicUrl: null,
    quorateVersion: '1',
    etcdVersion: '3.6.17',
  };
  await createReplicasStore(etcd.client).save({ ...row, generation: 1, updatedAtMs: 1 });
  const listed = (isLearner: boolean): EtcdClient => ({
    ...etcd.client,
    memberList: async (call) =>
      (await etcd.client.memberList(call)).map((member) => ({ ...member, name: '', isLearner })),
  });
  expect(await withMemberNames(etcd.client).memberList()).toEqual([own]);
  expect(await withMemberNames(listed(false)).memberList()).toMatchObject([{ id, name: 'n1' }]);
  expect(await withMemberNames(listed(true)).memberList()).toMatchObject([{ id, name: '' }]);
});
