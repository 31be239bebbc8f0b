/**
 * Tests restoring a three-replica cluster in one operation with a single write outage. Writes from before the snapshot
 * must survive the restore, and all writes must be back after it is undone on each host. ui/restore.e2e.ts covers
 * undoing a restore from the dashboard, and `sim/src/scenarios/restores.sim.ts` covers crashes and rollbacks.
 */
import { readdirSync, rmSync } from 'node:fs';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { afterAll, describe, expect, it } from 'vitest';
import { findChildrenByName, readCommandLine } from '../harness/process-tree';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { createWriteLog, keepWriting, type WriteLog } from '../traffic/token-writes';
import { drillBackupDir, restoreStatus, waitForRestoreOutcome } from './restore-helpers';

const dir = drillBackupDir('restore');
const REPLICA_NAMES = ['quorate-0', 'quorate-1', 'quorate-2'];

describe('restoring three replicas', () => {
  // Every replica decrypts and decompresses the snapshot itself. ca-rotation.e2e.ts covers plain etcd snapshots.
  const config = { workers: { backup: { dir, compression: 'gzip', encryption: 'cluster-key' } } };
  // Registered first so that it runs last, because the replicas write to this directory until they stop.
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const getCluster = useCluster('restore', {
    count: 3,
    founders: 3,
    block: 86,
    story: true,
    config,
  });
  let before: WriteLog;
  let after: WriteLog;
  let snapshot: string;
  let id = '';
  /** An API token that the snapshot contains, and that is revoked after it. */
  let revokedToken: ReturnType<typeof CreateApiTokenOutputSchema.parse>;

  it('starts with a snapshot and further writes after it', { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    await cluster.bootstrap();
    before = createWriteLog(cluster.adminToken);
    for (let count = 0; count < 10; count += 1)
      expect((await before.write(cluster.replica(count % 3))).kind).toBe('acknowledged');
    revokedToken = CreateApiTokenOutputSchema.parse(
      await cluster.replica(0).mutate('access.tokens.create', { name: 'leaked', role: 'viewer' }),
    );
    expectSuccess(
      'quorate cluster backup create',
      await cluster.replica(1).quorate(['cluster', 'backup', 'create', '--replica', 'quorate-1', '--wait']),
    );
    snapshot = readdirSync(dir).find((item) => item.endsWith('.db')) ?? '';
    await cluster.replica(0).mutate('access.tokens.revoke', { id: revokedToken.token.id });
    after = createWriteLog(cluster.adminToken);
    for (let count = 0; count < 10; count += 1)
      expect((await after.write(cluster.replica(count % 3))).kind).toBe('acknowledged');
  });

  it('passes all checks in the restore plan', { timeout: 60_000 }, async () => {
    const cluster = getCluster();
    const planned = expectSuccess(
      'quorate cluster restore apply --dry-run',
      await cluster.replica(1).quorate(['cluster', 'restore', 'apply', '--dry-run', snapshot]),
    );
    process.stderr.write(`${planned.stdout}\n`);
    expect(planned.stdout).toMatch(/pass +replica +quorate-2/);
    expect(planned.stdout).not.toMatch(/^fail/m);
    expect(planned.stdout).toMatch(/API token leaked \(\w+\): stays revoked/);
  });

  it("restores the snapshot's state on every replica", { timeout: 120_000 }, async () => {
    const cluster = getCluster();
    const traffic = createWriteLog(cluster.adminToken);
    const stop = keepWriting(traffic, cluster.replicas);
    const startedAt = performance.now();
    const applied = await cluster.replica(1).quorate(['cluster', 'restore', 'apply', snapshot, '--yes']);
    process.stderr.write(`${applied.stdout}${applied.stderr}\n`);
    expectSuccess('quorate cluster restore apply', applied);
    const tookMs = Math.round(performance.now() - startedAt);
    const outageMs = await stop();
    process.stderr.write(
      `restore drill: ${tookMs} ms from the command to its end, writes stood still for ${outageMs} ms\n`,
    );
    id = (await restoreStatus(cluster.replica(0)))?.id ?? '';
    expect(await waitForRestoreOutcome(cluster.replicas, id)).toEqual(['done', 'done', 'done']);
    for (const replica of cluster.replicas) {
      await cluster.waitVoters(replica, REPLICA_NAMES);
      const listed = await cluster.tokens(replica);
      expect(before.missingFrom(listed)).toEqual([]);
      expect(after.missingFrom(listed)).toHaveLength(10);
      expect((await replica.call({ path: '/v1/restore', token: revokedToken.plaintext })).status).toBe(401);
      expect((await cluster.status(replica)).generation).toBe(2);
      // With the initial corruption check, members that start together would wait seven seconds for each other's hash.
      const [etcd] = findChildrenByName(replica.pid() ?? -1, 'etcd');
      expect(readCommandLine(etcd ?? -1)).toMatch(/initial-corrupt-check=false|InitialCorruptCheck=false/);
    }
    expect((await cluster.events(cluster.replica(0), id)).some(({ type }) => type === 'cluster.restored')).toBe(true);
  });

  it('is undone on each host while all replicas are stopped, which brings back the later writes', {
    timeout: 180_000,
  }, async () => {
    const cluster = getCluster();
    const undo = (replica: Replica) =>
      replica.quorated(['restore', 'undo', '--confirm', id, '--config', replica.configFile]);
    await cluster.replica(0).stop();
    expect((await undo(cluster.replica(0))).stderr).toContain('cannot undo the restore on this host alone');
    await Promise.all(cluster.replicas.map((replica) => replica.stop()));
    for (const replica of cluster.replicas) {
      const undone = expectSuccess('quorated restore undo', await undo(replica));
      expect(undone.stdout).toContain('after you undo the restore on 2 of 3 voters');
      replica.start();
    }
    for (const replica of cluster.replicas) await replica.waitReady();
    for (const replica of cluster.replicas) {
      await cluster.waitVoters(replica, REPLICA_NAMES);
      const listed = await cluster.tokens(replica);
      expect([...before.missingFrom(listed), ...after.missingFrom(listed)]).toEqual([]);
    }
  });
});
