// Tests how the standbys that a cluster restore leaves out learn of it, although they cannot reach the restored voter.

// @module-tag extended
import { execFileSync } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const POLL = { timeout: 60_000, interval: 100 };
const supportsStandbys = !execFileSync(findEtcdTool('etcd'), ['--version'], { encoding: 'utf8' }).includes(': 3.5.');

const createReplica = async (address: string, name: string): Promise<LocalReplica> => {
  const replica = await createLocalReplica(address, name);
  onTestFinished(() => replica.remove(), 60_000);
  return replica;
};
const getStatus = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status'));

const joinAsStandby = async (standby: LocalReplica, voter: LocalReplica) => {
  const input = { kind: 'cluster', standby: true };
  const token = CreateJoinTokenOutputSchema.parse(await voter.call('mutation', 'joinTokens.create', input));
  const token_path = join(standby.dataDir, 'join-token');
  await writeFile(token_path, token.plaintext);
  const cluster_join = { cp_url: `https://${voter.address}:8443`, token_path, ca_fingerprint: token.caFingerprint };
  return standby.serve({ etcd: { mode: 'join' }, cluster_join });
};

it.runIf(supportsStandbys)(
  'stops the standby that the restored voter reaches, which then blocks the other standby',
  { timeout: 240_000 },
  async () => {
    const voter = await createReplica('127.0.108.171', 'voter');
    const near = await createReplica('127.0.108.172', 'near');
    const far = await createReplica('127.0.108.173', 'far');
    const config = { workers: { backup: { dir: join(voter.poolsDir, 'backups') } } };
    const voterRun = await voter.serve(config);
    await voter.call('mutation', 'access.init', { userName: 'ada', password: 'correct horse battery staple' });
    const token = await voter.call('mutation', 'access.tokens.create', { name: 'monitoring', role: 'viewer' });
    const headers = { authorization: `Bearer ${CreateApiTokenOutputSchema.parse(token).plaintext}` };
    const nearRun = await joinAsStandby(near, voter);
    await joinAsStandby(far, voter);
    const evidenceFile = join(voter.dataDir, 'generation-evidence.json');
    await expect.poll(() => readFile(evidenceFile, 'utf8'), POLL).toContain(far.address);
    await expect.poll(async () => JSON.stringify(await getStatus(near)), POLL).toContain(`${far.address}:8443`);

    // The request is rejected until the replica has reported that it can take backups.
    await vi.waitFor(() => voter.call('mutation', 'backups.create', { replica: 'voter' }), POLL);
    const findBackup = async () =>
      ListSnapshotsOutputSchema.parse(await voter.call('query', 'backups.list')).snapshots[0];
    const { name } = await vi.waitUntil(findBackup, POLL);
    await voter.call('mutation', 'restore.start', { name, confirm: name });
    expect(await voterRun.end).toBe('restart');

    // The voter moves to a port that no standby knows, and has a wrong address for one of them.
    await writeFile(
      evidenceFile,
      (await readFile(evidenceFile, 'utf8')).replace(`${far.address}:8443`, `${far.address}:1`),
    );
    await voter.serve({ ...config, replica: { address: `${voter.address}:8444` } });
    expect(await nearRun.end).toMatchObject({ code: 'GENERATION_FENCED' });
    const findReport = async () =>
      (await getStatus(far)).healthChecks.find(({ code }) => code === 'NEWER_GENERATION_REPORTED');
    await expect.poll(findReport, POLL).toMatchObject({ impact: expect.stringContaining('rejects API tokens') });
    const response = await fetch(`http://${far.address}:8080/v1/recovery`, { headers });
    expect([response.status, await response.text()]).toEqual([503, expect.stringContaining('rejects all credentials')]);
  },
);
