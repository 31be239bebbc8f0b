/** What upstream's own tools take for the same: `etcdctl snapshot save`, and `etcdutl snapshot restore` with an etcd that starts on it. */
import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { replicaAddress } from '../harness/addresses';
import { etcdctlFlags } from '../harness/etcdctl';
import { httpCall } from '../harness/http';
import { childEnv } from '../harness/paths';
import { type Child, createProcessGroup, type ProcessGroup } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';
import type { BenchScene } from './part';

/** Third octet of the etcd that starts on what upstream's tool restored. */
const BLOCK = 42;

/** Milliseconds. */
export const saveAlone = async (replica: Replica, file: string): Promise<number> => {
  const save = ['etcdctl', ...etcdctlFlags(replica), 'snapshot', 'save', file];
  return expectSuccess('etcdctl snapshot save', await runCommand(save, { env: childEnv({ ETCDCTL_API: '3' }) }))
    .durationMs;
};

/** One member as an administrator runs it: nothing but etcd. */
type Member = { readonly name: string; readonly address: ReturnType<typeof replicaAddress>; readonly peerUrl: string };

/**
 * What a careful administrator would do by hand, on one host or on several at once: `etcdutl snapshot restore`, and an etcd that starts on it. Milliseconds
 * until the first of them serves, which takes a majority; and how long it took before to stop those that ran, all at once.
 */
export const restoreByHand = async (
  scene: BenchScene,
  file: string,
  count = 1,
): Promise<{ readonly stopMs: number; readonly restoreMs: number }> => {
  const members = Array.from({ length: count }, (_, index): Member => {
    const address = replicaAddress({ block: BLOCK, first: 11, wholeLoopback: scene.wholeLoopback }, index);
    return { name: `m${index}`, address, peerUrl: `http://${address.host}:${address.peerPort}` };
  });
  const first = path.join(scene.dir, 'by-hand-1');
  const second = path.join(scene.dir, 'by-hand-2');
  const group = createProcessGroup();
  try {
    const running = await Promise.all(
      members.map((member) => restoreMember({ group, members, file, dir: first }, member)),
    );
    const stoppedAt = performance.now();
    for (const { child } of running) child.signal('SIGTERM');
    await Promise.all(running.map(({ child }) => child.exited));
    const stopMs = performance.now() - stoppedAt;
    const startedAt = performance.now();
    const restored = members.map((member) => restoreMember({ group, members, file, dir: second }, member));
    await Promise.any(restored);
    const restoreMs = performance.now() - startedAt;
    await Promise.allSettled(restored);
    return { stopMs, restoreMs };
  } finally {
    await group.killAll();
    for (const dir of [first, second]) rmSync(dir, { recursive: true, force: true });
  }
};

type Restoring = {
  readonly group: ProcessGroup;
  readonly members: readonly Member[];
  readonly file: string;
  readonly dir: string;
};

/** Resolves when it serves. */
const restoreMember = async (
  { group, members, file, dir }: Restoring,
  { name, address, peerUrl }: Member,
): Promise<{ readonly child: Child }> => {
  const dataDir = path.join(dir, name);
  mkdirSync(dir, { recursive: true });
  const all = ['--initial-cluster', members.map((one) => `${one.name}=${one.peerUrl}`).join(',')];
  const member = ['--name', name, ...all, '--initial-advertise-peer-urls', peerUrl, '--data-dir', dataDir];
  // Whoever followed changes has to notice.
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
    async () => (await httpCall(target, { path: '/health', timeoutMs: 1_000 }).catch(() => null))?.status === 200,
    {
      timeoutMs: 60_000,
      everyMs: 25,
      what: 'the restored etcd to serve',
    },
  );
  return { child };
};
