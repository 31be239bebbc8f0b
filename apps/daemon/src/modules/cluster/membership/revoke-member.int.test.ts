import { AppError } from '@quorate/core/errors/app-error';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createReplicasStore } from '../definitions/replica';
import { buildRevokeMemberOps } from './revoke-member';

const REMOVAL = { memberId: '0123456789abcdef', atMs: 1_000 };

let server: ServiceEtcd;
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.24.211' });
});
afterAll(() => server?.stop());

it("fails instead of leaving a removed member's certificates valid when its record cannot be fetched", async () => {
  await createReplicasStore(server.client).save({
    v: 1,
    memberId: REMOVAL.memberId,
    name: 'n2',
    replicaUrl: 'https://n2:8443',
    publicUrl: null,
    quorateVersion: '0.6.0',
    etcdVersion: '3.6.17',
    generation: 1,
    updatedAtMs: 0,
    certificates: ['0a'],
  });
  expect(await buildRevokeMemberOps(server.client, REMOVAL, {})).toHaveLength(1);
  const get = () => Promise.reject(new AppError('TIMEOUT', { message: 'etcd did not respond' }));
  await expect(buildRevokeMemberOps({ ...server.client, get }, REMOVAL, {})).rejects.toMatchObject({ code: 'TIMEOUT' });
});

it('does not let an unreadable replica record block a removal', async () => {
  const put = { kind: 'put', key: keys.replica(REMOVAL.memberId), value: Buffer.from('not JSON') } as const;
  await server.client.txn({ compares: [], then: [put] });
  expect(await buildRevokeMemberOps(server.client, REMOVAL, {})).toEqual([]);
});
