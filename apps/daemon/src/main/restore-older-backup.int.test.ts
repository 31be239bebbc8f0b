// Tests that an old replica rejects credentials after a new host has restored a backup of an earlier generation.

// @module-tag extended
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { runInProcess } from '../cli/testing/run-in-process';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

const POLL = { timeout: 60_000, interval: 100 };

const createReplica = async (address: string, name: string): Promise<LocalReplica> => {
  const replica = await createLocalReplica(address, name);
  onTestFinished(() => replica.remove(), 60_000);
  return replica;
};

/** Restores the snapshot on the stopped replica, and returns the command's output. */
const restore = async (replica: LocalReplica, snapshot: string): Promise<string> => {
  const { name, peer_url, client_url } = replica.config().etcd;
  const configFile = join(replica.poolsDir, 'quorate.yaml');
  await writeFile(configFile, JSON.stringify({ data_dir: replica.dataDir, etcd: { name, peer_url, client_url } }));
  const result = await runInProcess('restore', '--from', snapshot, '--force', '--take-over', '--config', configFile);
  expect(result.code, result.stderr).toBe(0);
  return result.stdout;
};

const getReadiness = async ({ address }: LocalReplica) => (await fetch(`http://${address}:8080/readyz`)).text();

it('blocks an old replica that has a higher generation than the restored host', { timeout: 240_000 }, async () => {
  const old = await createReplica('127.0.108.174', 'old');
  const restored = await createReplica('127.0.108.175', 'new');
  const snapshot = join(old.poolsDir, 'snapshot.db');
  const firstRun = await old.serve();
  await runEtcdctl(old, 'snapshot', 'save', snapshot);
  await firstRun.stop();
  await restore(old, snapshot);
  expect(await restore(old, snapshot)).toContain('restored: generation 3');
  const secondRun = await old.serve();
  const membersFile = join(old.dataDir, 'members.json');
  await expect.poll(() => readFile(membersFile, 'utf8').catch(String), POLL).toContain(`${old.address}:8443`);
  await secondRun.stop();

  await cp(join(old.dataDir, 'ca'), join(restored.dataDir, 'ca'), { recursive: true });
  expect(await restore(restored, snapshot)).toContain('restored: generation 2');
  await restored.serve();
  // The new host has the address of a member of the old cluster. A short outage would count as a time with quorum.
  const { members, ...cache } = JSON.parse(await readFile(membersFile, 'utf8'));
  const lost = { ...members[0], id: 'a', name: 'lost', replicaUrl: `https://${restored.address}:8443` };
  await writeFile(membersFile, JSON.stringify({ ...cache, members: [...members, lost] }));
  await writeFile(join(old.dataDir, 'quorum-history.json'), '');
  await old.serve();
  expect(await getReadiness(old)).toContain('rejects all credentials');
  expect(await getReadiness(restored)).not.toContain('rejects all credentials');
});
