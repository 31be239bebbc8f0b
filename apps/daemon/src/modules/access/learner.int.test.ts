// Tests the access service on a real etcd cluster with one voter and one learner.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitReady } from '@quorate/etcd/ready';
import { createTestMember, type TestMember, testCerts } from '@quorate/etcd/testing/test-member';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  CLIENT_ORIGIN,
  createTestReplicas,
  errorCodeOf,
  LOCAL_ADMIN,
  NEVER_ABORTED,
  PASSWORD,
  requestBy,
  waitUntil,
} from './testing/test-replicas';

let directory: string;
let voter: TestMember;
let learner: TestMember;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-access-'));
  const certs = testCerts(directory, ['127.0.31.21', '127.0.31.22']);
  voter = await createTestMember({ directory, name: 'voter', address: '127.0.31.21', certs });
  learner = await createTestMember({
    directory,
    name: 'learner',
    address: '127.0.31.22',
    certs,
    flags: (member) => ({
      initialClusterState: 'existing',
      initialCluster: `${voter.flags.initialCluster},learner=${member.peerUrl}`,
    }),
  });
  await voter.start();
  await voter.client.memberAddLearner(learner.flags.peerUrl);
  await waitReady({ process: await learner.spawn(), client: learner.client, signal: NEVER_ABORTED, timeoutMs: 20_000 });
}, 40_000);
afterAll(async () => {
  for (const member of [learner, voter]) {
    member?.client.close();
    await member?.kill();
  }
  await rm(directory, { recursive: true, force: true });
});

describe('the access service on a learner', () => {
  it('picks up new and revoked credentials, and keeps authenticating callers while the voter is down', async () => {
    const replicas = createTestReplicas(voter.client);
    try {
      const voterReplica = await replicas.start('n1');
      const learnerReplica = await replicas.start('n2', { etcd: learner.client, key: () => null });
      const { cookie } = await replicas.setUp(voterReplica);
      const validToken = await voterReplica.service.apiTokens.create(
        { name: 'kept', role: 'viewer' },
        requestBy(LOCAL_ADMIN),
      );
      const { plaintext, token } = await voterReplica.service.apiTokens.create(
        { name: 'ci', role: 'viewer' },
        requestBy(LOCAL_ADMIN),
      );
      await waitUntil(() => learnerReplica.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN));
      expect(learnerReplica.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).toMatchObject({
        name: 'ada',
        role: 'admin',
      });
      await voterReplica.service.apiTokens.revoke(token.id, requestBy(LOCAL_ADMIN));
      await waitUntil(() => learnerReplica.service.authenticate.byBearer(plaintext, CLIENT_ORIGIN) === null);

      await voter.halt();
      expect(learnerReplica.service.authenticate.byBearer(validToken.plaintext, CLIENT_ORIGIN)).toMatchObject({
        name: 'kept',
      });
      const fresh = await replicas.start('n3', { etcd: learner.client });
      expect(fresh.service.authenticate.byCookie(cookie, CLIENT_ORIGIN)).toMatchObject({ name: 'ada' });
      expect(
        await errorCodeOf(() =>
          fresh.service.session.signIn({ userName: 'ada', password: PASSWORD }, CLIENT_ORIGIN, NEVER_ABORTED),
        ),
      ).toMatch(/LEARNER_READ_ONLY|NO_QUORUM|NO_LEADER/);
    } finally {
      await voter.start();
      await replicas.clear();
    }
  }, 40_000);
});
