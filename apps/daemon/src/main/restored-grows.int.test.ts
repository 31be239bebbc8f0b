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
let old: LocalReplica;
let restored: LocalReplica;
let joiner: LocalReplica;

const mint = async (replica: LocalReplica) =>
  CreateJoinTokenOutputSchema.parse(await replica.call('mutation', 'joinTokens.create', { kind: 'cluster' }));
const tokens = async (replica: LocalReplica) =>
  ListJoinTokensOutputSchema.parse(await replica.call('query', 'joinTokens.list')).tokens.map(({ id }) => id);
const status = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'quorate-grows-'));
  [old, restored, joiner] = await Promise.all([
    createLocalReplica('127.0.82.7', 'old'),
    createLocalReplica('127.0.82.7', 'again'),
    createLocalReplica('127.0.82.8', 'more'),
  ]);
}, 90_000);
afterAll(async () => {
  for (const replica of [joiner, restored, old]) await replica?.remove();
  await rm(directory, { recursive: true, force: true });
});

it('a replica that began with a snapshot is joined by others, which have its data and its generation', {
  timeout: 180_000,
}, async () => {
  const first = await old.serve();
  const before = await mint(old);
  const file = join(directory, 'a.db');
  const pki = (name: string) => join(old.dataDir, 'pki', name);
  const tls = [`--cacert=${pki('client-ca.crt')}`, `--cert=${pki('client.crt')}`, `--key=${pki('client.key')}`];
  execFileSync(findEtcdTool('etcdctl'), ['--endpoints=https://127.0.82.7:2379', ...tls, 'snapshot', 'save', file], {
    env: {},
    stdio: 'pipe',
  });
  await first.stop();

  await cp(join(old.dataDir, 'ca'), join(restored.dataDir, 'ca'), { recursive: true });
  await restored.serve({ etcd: { restore_from: file } });
  expect(await tokens(restored)).toEqual([before.token.id]);
  const minted = await mint(restored);
  const path = join(joiner.dataDir, 'join-token');
  await writeFile(path, minted.plaintext);
  const block = {
    cp_url: 'https://127.0.82.7:8443',
    token_path: path,
    ca_fingerprint: minted.caFingerprint,
    timeout: '30s',
  };
  await joiner.serve({ etcd: { mode: 'join' }, cluster_join: block });

  const { generation, members } = await status(joiner);
  expect([generation, members.map(({ name, role }) => `${name} ${role}`)]).toEqual([2, ['again voter', 'more voter']]);
  expect((await tokens(joiner)).sort()).toEqual([before.token.id, minted.token.id].sort());
});
