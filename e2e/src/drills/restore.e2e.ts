/**
 * Restore of the whole cluster as one operation: the state of the snapshot everywhere, and one outage of writes; nothing that was acknowledged before the
 * snapshot is missing after the restore, and nothing at all once it is taken back by a command on each host. What no majority can serve goes back by itself.
 * The page takes one back for all at once, see ui/restore.e2e.ts.
 */
import { existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { childEnv, testDir } from '../harness/paths';
import { argumentsOf, childrenNamed } from '../harness/process-tree';
import { OWN_PROGRAMS, withEtcd } from '../harness/programs';
import type { Replica } from '../harness/replica';
import { expectSuccess } from '../harness/run-command';
import { useCluster } from '../harness/test-cluster';
import { createWriteLog, keepWriting, type WriteLog } from '../traffic/token-writes';
import { backupDirOf, restoreStatus, revisionAt, saveSnapshot, servedByNewer, waitOver } from './restore-story';

const dir = backupDirOf('restore');
const three = ['quorate-0', 'quorate-1', 'quorate-2'];

/** Beside the data of a replica: what its identity must say for its etcd to serve. */
const SERVED_ONLY = 'served-only';

/** A directory with an etcd that serves everything until it is told what alone to serve: with other data it ends, as one that lacks something does. */
const pickyEtcd = (): string => {
  const bin = testDir('picky-etcd');
  rmSync(bin, { recursive: true, force: true });
  mkdirSync(bin, { recursive: true });
  const real = (childEnv({}).PATH ?? '').split(':').find((one) => existsSync(path.join(one, 'etcd'))) ?? '';
  for (const tool of ['etcdctl', 'etcdutl']) symlinkSync(path.join(real, tool), path.join(bin, tool));
  const script = `#!/bin/sh
for argument; do
  case "$argument" in --data-dir=*) data="\${argument#--data-dir=}/.." ;; esac
done
only="$data/../${SERVED_ONLY}"
if [ -n "$data" ] && [ -e "$only" ] && [ -e "$data/identity.json" ] && ! grep -q "$(cat "$only")" "$data/identity.json"; then
  echo '{"level":"fatal","msg":"the drill does not let it serve"}' >&2
  exit 1
fi
exec ${path.join(real, 'etcd')} "$@"
`;
  writeFileSync(path.join(bin, 'etcd'), script, { mode: 0o755 });
  return bin;
};

describe('a restore of three replicas', () => {
  // Every replica decodes it by itself; the drill of crashes restores one as etcd wrote it.
  const config = { workers: { backup: { dir, compression: 'gzip', encryption: 'cluster-key' } } };
  // First, therefore last: the replicas write there until they are stopped.
  afterAll(() => rmSync(dir, { recursive: true, force: true }));
  const present = useCluster('restore', {
    count: 3,
    founders: 3,
    block: 86,
    story: true,
    config,
    programs: withEtcd(OWN_PROGRAMS, pickyEtcd()),
  });
  let before: WriteLog;
  let after: WriteLog;
  let snapshot: string;
  let id = '';
  /** The highest revision so far, in any generation. */
  let reached = 0n;

  it('begins with a snapshot, and writes after it', { timeout: 120_000 }, async () => {
    const cluster = present();
    await cluster.found();
    before = createWriteLog(cluster.adminToken);
    for (let count = 0; count < 10; count += 1)
      expect((await before.write(cluster.replica(count % 3))).kind).toBe('acknowledged');
    expectSuccess(
      'taking a snapshot',
      await cluster.replica(1).quorate(['backup', 'create', '--replica', 'quorate-1', '--wait']),
    );
    snapshot = readdirSync(dir).find((one) => one.endsWith('.db')) ?? '';
    after = createWriteLog(cluster.adminToken);
    for (let count = 0; count < 10; count += 1)
      expect((await after.write(cluster.replica(count % 3))).kind).toBe('acknowledged');
  });

  it('plans: every check, and what is lost', { timeout: 60_000 }, async () => {
    const cluster = present();
    const planned = expectSuccess('plan', await cluster.replica(1).quorate(['restore', 'plan', snapshot]));
    process.stderr.write(`${planned.stdout}\n`);
    expect(planned.stdout).toMatch(/quorate-2\s+ok/);
    expect(planned.stdout).not.toContain('FAILED');
  });

  it('refuses one that a newer etcd wrote before anything is decided, and says why; so does a look into it', {
    timeout: 120_000,
  }, async () => {
    const cluster = present();
    const newer = await servedByNewer(dir, await saveSnapshot(cluster, dir));
    const why = /holds data of etcd 3\.7, which etcd \S+ cannot read/;
    const applied = await cluster.replica(0).quorate(['restore', 'apply', newer, '--yes']);
    expect(applied.code).not.toBe(0);
    expect(`${applied.stdout}${applied.stderr}`).toMatch(why);
    expect((await cluster.replica(0).quorate(['backup', 'browse', newer])).stderr).toMatch(why);
    expect(await restoreStatus(cluster.replica(0))).toBeNull();
  });

  it('puts the state of the snapshot in place on every replica', { timeout: 120_000 }, async () => {
    const cluster = present();
    const traffic = createWriteLog(cluster.adminToken);
    const stop = keepWriting(traffic, cluster.replicas);
    const startedAt = performance.now();
    const applied = await cluster.replica(1).quorate(['restore', 'apply', snapshot, '--yes']);
    process.stderr.write(`${applied.stdout}${applied.stderr}\n`);
    expectSuccess('apply', applied);
    const tookMs = Math.round(performance.now() - startedAt);
    const outageMs = await stop();
    process.stderr.write(
      `restore drill: ${tookMs} ms from the command to its end, writes stood still for ${outageMs} ms\n`,
    );
    id = (await restoreStatus(cluster.replica(0)))?.id ?? '';
    expect(await waitOver(cluster.replicas, id)).toEqual(['done', 'done', 'done']);
    for (const replica of cluster.replicas) {
      await cluster.waitVoters(replica, three);
      const listed = await cluster.tokens(replica);
      expect(before.missingFrom(listed)).toEqual([]);
      expect(after.missingFrom(listed)).toHaveLength(10);
      expect((await cluster.status(replica)).generation).toBe(2);
      // Members that start together would wait seven seconds for each other's hash.
      const [etcd] = childrenNamed(replica.pid() ?? -1, 'etcd');
      expect(argumentsOf(etcd ?? -1)).toMatch(/initial-corrupt-check=false|InitialCorruptCheck=false/);
    }
    reached = await revisionAt(cluster.replica(0));
    expect((await cluster.events(cluster.replica(0), id)).some(({ type }) => type === 'cluster.restored')).toBe(true);
  });

  it('is taken back host by host with everything down: what was written after the snapshot is there again', {
    timeout: 180_000,
  }, async () => {
    const cluster = present();
    const undo = (replica: Replica) =>
      replica.quorated(['restore', 'undo', '--confirm', id, '--config', replica.configFile]);
    await cluster.replica(0).stop();
    expect((await undo(cluster.replica(0))).stderr).toContain('cannot undo the restore on this host alone');
    await Promise.all(cluster.replicas.map((replica) => replica.stop()));
    for (const replica of cluster.replicas) {
      const undone = expectSuccess('undo', await undo(replica));
      expect(undone.stdout).toContain('after you undo the restore on 2 of 3 voters');
      replica.start();
    }
    for (const replica of cluster.replicas) await replica.waitReady();
    await expectAllThere();
  });

  it('goes back by itself when no majority can serve what is in place, and says why', {
    timeout: 180_000,
  }, async () => {
    const cluster = present();
    const { generation } = await cluster.status(cluster.replica(0));
    for (const replica of cluster.replicas.slice(0, 2))
      writeFileSync(path.join(replica.dir, SERVED_ONLY), `"generation": *${generation}\\b`);
    const applied = await cluster.replica(1).quorate(['restore', 'apply', snapshot, '--yes']);
    process.stderr.write(`${applied.stdout}${applied.stderr}\n`);
    expect(applied.code).not.toBe(0);
    expect(applied.stderr).toContain('failed to start with the restored data');
    const given = (await restoreStatus(cluster.replica(2)))?.id ?? '';
    expect(await waitOver(cluster.replicas, given)).toEqual(['aborted', 'aborted', 'aborted']);
    await expectAllThere();
    for (const replica of cluster.replicas) expect((await cluster.status(replica)).generation).toBe(generation);
    expectSuccess('verifying the audit log', await cluster.replica(0).quorate(['audit', 'verify']));
  });

  it('gives out no revision twice when the same snapshot is restored again, after it was taken back and after it was not', {
    timeout: 180_000,
  }, async () => {
    const cluster = present();
    for (const replica of cluster.replicas) rmSync(path.join(replica.dir, SERVED_ONLY), { force: true });
    for (const _ of ['aborted', 'not']) {
      expectSuccess('apply', await cluster.replica(1).quorate(['restore', 'apply', snapshot, '--yes']));
      await waitOver(cluster.replicas, (await restoreStatus(cluster.replica(1)))?.id ?? '');
      const all = await Promise.all(cluster.replicas.map(revisionAt));
      expect(all.filter((one) => one < reached + 900_000_000n)).toEqual([]);
      reached = await revisionAt(cluster.replica(0));
    }
  });

  const expectAllThere = async () => {
    const cluster = present();
    for (const replica of cluster.replicas) {
      await cluster.waitVoters(replica, three);
      const listed = await cluster.tokens(replica);
      expect([...before.missingFrom(listed), ...after.missingFrom(listed)]).toEqual([]);
    }
  };
});
