import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { waitReady } from '@quorate/etcd/ready';
import { createTestMember, type TestMember, testCerts } from '@quorate/etcd/testing/test-member';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { change, codeOf, createTestReplicas, HERE, HOST, NEVER, PASSWORD, until } from './testing/two-replicas';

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
    flags: (own) => ({
      initialClusterState: 'existing',
      initialCluster: `${voter.flags.initialCluster},learner=${own.peerUrl}`,
    }),
  });
  await voter.start();
  await voter.client.memberAddLearner(learner.flags.peerUrl);
  await waitReady({ process: await learner.spawn(), client: learner.client, signal: NEVER, timeoutMs: 20_000 });
}, 40_000);
afterAll(async () => {
  for (const member of [learner, voter]) {
    member?.client.close();
    await member?.kill();
  }
  await rm(directory, { recursive: true, force: true });
});

describe('a learner', () => {
  it('knows callers and their end within two seconds, and goes on knowing them when the voters are gone', async () => {
    const replicas = createTestReplicas(voter.client);
    try {
      const one = await replicas.start('n1');
      const behind = await replicas.start('n2', { etcd: learner.client, key: () => null });
      const { cookie } = await replicas.setUp(one);
      const kept = await one.room.apiTokens.create({ name: 'kept', role: 'viewer' }, change(HOST));
      const { plaintext, token } = await one.room.apiTokens.create({ name: 'ci', role: 'viewer' }, change(HOST));
      await until(() => behind.room.authenticate.byBearer(plaintext, HERE));
      expect(behind.room.authenticate.byCookie(cookie, HERE)).toMatchObject({ name: 'ada', role: 'admin' });
      await one.room.apiTokens.revoke(token.id, change(HOST));
      await until(() => behind.room.authenticate.byBearer(plaintext, HERE) === null);

      await voter.halt();
      expect(behind.room.authenticate.byBearer(kept.plaintext, HERE)).toMatchObject({ name: 'kept' });
      const fresh = await replicas.start('n3', { etcd: learner.client });
      expect(fresh.room.authenticate.byCookie(cookie, HERE)).toMatchObject({ name: 'ada' });
      expect(
        await codeOf(() => fresh.room.session.signIn({ userName: 'ada', password: PASSWORD }, HERE, NEVER)),
      ).toMatch(/LEARNER_READ_ONLY|NO_QUORUM|NO_LEADER/);
    } finally {
      await voter.start();
      await replicas.clear();
    }
  }, 40_000);
});
