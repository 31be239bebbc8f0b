import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createReplicasStore } from '../definitions/replica';
import { withMemberNames } from './member-names';

let etcd: ServiceEtcd;
beforeAll(async () => {
  etcd = await startServiceEtcd({ address: '127.0.22.91' });
});
afterAll(() => etcd?.stop());

it('fills in the name of an unnamed voter from its replica record, but leaves a learner unnamed', async () => {
  const [localMember] = await etcd.client.memberList();
  const id = localMember?.id ?? 0n;
  const record = {
    v: 1 as const,
    memberId: id.toString(16),
    name: 'n1',
    replicaUrl: 'https://n1:8443',
    publicUrl: null,
    quorateVersion: '1',
    etcdVersion: '3.6.17',
  };
  await createReplicasStore(etcd.client).save({ ...record, generation: 1, updatedAtMs: 1 });
  const clientWithUnnamedMember = (isLearner: boolean): EtcdClient => ({
    ...etcd.client,
    memberList: async (call) =>
      (await etcd.client.memberList(call)).map((member) => ({ ...member, name: '', isLearner })),
  });
  expect(await withMemberNames(etcd.client).memberList()).toEqual([localMember]);
  expect(await withMemberNames(clientWithUnnamedMember(false)).memberList()).toMatchObject([{ id, name: 'n1' }]);
  expect(await withMemberNames(clientWithUnnamedMember(true)).memberList()).toMatchObject([{ id, name: '' }]);
});
