/**
 * Times a backup and a restore with etcd's own tools, `etcdctl snapshot save` and `etcdutl snapshot restore`, for
 * comparison with Quorate in benchmarks.
 */
import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { replicaAddress } from '../harness/addresses';
import { etcdctlFlags } from '../harness/etcdctl';
import { sendHttpRequest } from '../harness/http';
import { childEnv } from '../harness/paths';
import { type Child, createProcessGroup, type ProcessGroup } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import type { BenchEnvironment } from './benchmark';

/** The third octet of the IP addresses of the manually restored etcd members. */
const BLOCK = 42;

/** Runs `etcdctl snapshot save` and returns its duration in milliseconds. */
export const saveWithEtcdctl = async (replica: Replica, file: string): Promise<number> => {
  const save = ['etcdctl', ...etcdctlFlags(replica), 'snapshot', 'save', file];
  return expectSuccess('etcdctl snapshot save', await runCommand(save, { env: childEnv({ ETCDCTL_API: '3' }) }))
    .durationMs;
};

/** A plain etcd member without a Quorate daemon. */
type Member = { readonly name: string; readonly address: ReturnType<typeof replicaAddress>; readonly peerUrl: string };

/**
 * Times a manual restore on `count` members. It first starts a cluster from the snapshot, and then stops that cluster
 * and restores it again.
 *
 * @returns `stopMs`, the time to stop all members concurrently, and `restoreMs`, the time from starting
 *   `etcdutl snapshot restore` until the first member is healthy, which requires a majority.
 */
export const restoreManually = async (
  environment: BenchEnvironment,
  file: string,
  count = 1,
): Promise<{ readonly stopMs: number; readonly restoreMs: number }> => {
  const members = Array.from({ length: count }, (_, index): Member => {
    const address = replicaAddress({ block: BLOCK, first: 11, wholeLoopback: environment.wholeLoopback }, index);
    return { name: `m${index}`, address, peerUrl: `http://${address.host}:${address.peerPort}` };
  });
  const originalDir = path.join(environment.dir, 'by-hand-1');
  const restoredDir = path.join(environment.dir, 'by-hand-2');
  const group = createProcessGroup();
  try {
    const running = await Promise.all(
      members.map((member) => restoreMember({ group, members, file, dir: originalDir }, member)),
    );
    const stoppedAt = performance.now();
    for (const { child } of running) child.signal('SIGTERM');
    await Promise.all(running.map(({ child }) => child.exited));
    const stopMs = performance.now() - stoppedAt;
    const startedAt = performance.now();
    const restored = members.map((member) => restoreMember({ group, members, file, dir: restoredDir }, member));
    await Promise.any(restored);
    const restoreMs = performance.now() - startedAt;
    await Promise.allSettled(restored);
    return { stopMs, restoreMs };
  } finally {
    await group.killAll();
    for (const dir of [originalDir, restoredDir]) rmSync(dir, { recursive: true, force: true });
  }
};

type RestoreOptions = {
  readonly group: ProcessGroup;
  readonly members: readonly Member[];
  readonly file: string;
  readonly dir: string;
};

/** Restores and starts one member, and resolves when it is healthy. */
const restoreMember = async (
  { group, members, file, dir }: RestoreOptions,
  { name, address, peerUrl }: Member,
): Promise<{ readonly child: Child }> => {
  const dataDir = path.join(dir, name);
  mkdirSync(dir, { recursive: true });
  const clusterFlags = ['--initial-cluster', members.map((peer) => `${peer.name}=${peer.peerUrl}`).join(',')];
  const member = ['--name', name, ...clusterFlags, '--initial-advertise-peer-urls', peerUrl, '--data-dir', dataDir];
  // Bump and compact the revision, so that watchers notice the restore.
  const revisions = ['--bump-revision', '1000000000', '--mark-compacted'];
  expectSuccess(
    'etcdutl snapshot restore',
    await runCommand(['etcdutl', 'snapshot', 'restore', file, ...member, ...revisions], { env: childEnv() }),
  );
  const clientUrl = `http://${address.host}:${address.clientPort}`;
  const urls = ['--listen-peer-urls', peerUrl, '--listen-client-urls', clientUrl, '--advertise-client-urls', clientUrl];
  const child = group.start({
    command: ['etcd', ...member, ...urls],
    env: childEnv(),
    logFile: `${dataDir}.log`,
    deathSignal: 'SIGKILL',
  });
  const target = { host: address.host, port: address.clientPort };
  await waitFor(
    async () =>
      (await sendHttpRequest(target, { path: '/health', timeoutMs: 1_000 }).catch(() => null))?.status === 200,
    {
      timeoutMs: 60_000,
      everyMs: 25,
      description: 'the restored etcd to serve',
    },
  );
  return { child };
};
