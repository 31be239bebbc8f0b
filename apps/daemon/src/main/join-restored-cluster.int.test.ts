// Restores an in-process replica from a snapshot of another one, and then joins a second replica to it.

// @module-tag extended
import { execFileSync } from 'node:child_process';
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { CreateJoinTokenOutputSchema, ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

let directory: string;
let original: LocalReplica;
let restored: LocalReplica;
let joiner: LocalReplica;

const createToken = async (replica: LocalReplica) =>
  CreateJoinTokenOutputSchema.parse(await replica.call('mutation', 'joinTokens.create', { kind: 'cluster' }));
const listTokenIds = async (replica: LocalReplica) =>
  ListJoinTokensOutputSchema.parse(await replica.call('query', 'joinTokens.list')).tokens.map(({ id }) => id);
const getStatus = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-grows-'));
  [original, restored, joiner] = await Promise.all([
    createLocalReplica('127.0.82.7', 'old'),
    createLocalReplica('127.0.82.7', 'again'),
    createLocalReplica('127.0.82.8', 'more'),
  ]);
}, 90_000);
afterAll(async () => {
  for (const replica of [joiner, restored, original]) await replica?.remove();
  await rm(directory, { recursive: true, force: true });
});

it('a replica that joins a restored cluster gets the restored data and the new generation', {
  timeout: 180_000,
}, async () => {
  const originalRun = await original.serve();
  const oldToken = await createToken(original);
  const file = join(directory, 'a.db');
  const pki = (name: string) => join(original.dataDir, 'pki', name);
  const tls = [`--cacert=${pki('client-ca.crt')}`, `--cert=${pki('client.crt')}`, `--key=${pki('client.key')}`];
  execFileSync(findEtcdTool('etcdctl'), ['--endpoints=https://127.0.82.7:2379', ...tls, 'snapshot', 'save', file], {
    env: {},
    stdio: 'pipe',
  });
  await originalRun.stop();

  await cp(join(original.dataDir, 'ca'), join(restored.dataDir, 'ca'), { recursive: true });
  await restored.serve({ etcd: { restore_from: file } });
  expect(await listTokenIds(restored)).toEqual([oldToken.token.id]);
  const newToken = await createToken(restored);
  const path = join(joiner.dataDir, 'join-token');
  await writeFile(path, newToken.plaintext);
  const joinConfig = {
    cp_url: 'https://127.0.82.7:8443',
    token_path: path,
    ca_fingerprint: newToken.caFingerprint,
    timeout: '30s',
  };
  await joiner.serve({ etcd: { mode: 'join' }, cluster_join: joinConfig });

  const { generation, members } = await getStatus(joiner);
  expect([generation, members.map(({ name, role }) => `${name} ${role}`)]).toEqual([2, ['again voter', 'more voter']]);
  expect((await listTokenIds(joiner)).sort()).toEqual([oldToken.token.id, newToken.token.id].sort());
});
