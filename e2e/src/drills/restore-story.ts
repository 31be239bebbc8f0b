/** What the drills of a restore share: a cluster of three with snapshots, and what a restore must have done. */
import { createHash, randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import {
  RestoreStartedOutputSchema,
  type RestoreStatus,
  type RestoreStatusOutput,
  RestoreStatusOutputSchema,
} from '@quorate/core/api/restore';
import { snapshotNameAt } from '@quorate/core/backup/snapshot-name';
import type { Cluster } from '../harness/cluster';
import { etcdctlFlags } from '../harness/etcdctl';
import { otherEtcd } from '../harness/other-etcd';
import { childEnv, testDir } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';

/** Where the replicas of a drill look for snapshots. */
export const backupDirOf = (drill: string): string => testDir(`${drill}-backups`);

/** The newest that its member has. */
export const revisionAt = async (replica: Replica): Promise<bigint> => {
  const asked = await runCommand(['etcdctl', ...etcdctlFlags(replica), 'endpoint', 'status', '-w', 'json'], {
    env: childEnv({ ETCDCTL_API: '3' }),
  });
  return BigInt(/"revision":(\d+)/.exec(expectSuccess('status', asked).stdout)?.[1] ?? '0');
};

/** A snapshot as upstream's tool takes it, with what the daemon says of its own beside it. Its name. */
export const saveSnapshot = async (cluster: Cluster, dir: string): Promise<string> => {
  mkdirSync(dir, { recursive: true });
  const replica = cluster.replica(0);
  const name = snapshotNameAt(Date.now());
  const file = path.join(dir, name);
  const env = childEnv({ ETCDCTL_API: '3' });
  expectSuccess('snapshot', await runCommand(['etcdctl', ...etcdctlFlags(replica), 'snapshot', 'save', file], { env }));
  const revision = String(await revisionAt(replica));
  const { clusterId, generation, caFingerprint, servedBy } = await cluster.status(replica);
  const manifest = {
    v: 1,
    name,
    takenAtMs: Date.now(),
    origin: 'on-demand',
    sizeBytes: statSync(file).size,
    sha256: createHash('sha256').update(readFileSync(file)).digest('hex'),
    revision,
    keys: null,
    cluster: { clusterId, generation, caFingerprint, replica: replica.name, memberId: servedBy.memberId },
    versions: { quorate: '0.1.0', etcd: '3.5.16' },
    durationMs: 1,
    signature: null,
  };
  writeFileSync(`${file}.json`, JSON.stringify(manifest));
  return name;
};

const statusAt = async (replica: Replica): Promise<RestoreStatusOutput> =>
  RestoreStatusOutputSchema.parse(await replica.ask('restore.status'));

/** As soon as the replica answers. */
export const restoreStatus = async (replica: Replica): Promise<RestoreStatus | null> =>
  (await waitFor(() => statusAt(replica), { timeoutMs: 20_000, what: `${replica.name} to say how the restore is` }))
    .restore;

/** How it ended, as a replica tells it; null: not yet, or it does not know of it. */
const endAt = async (replica: Replica, id: string): Promise<'done' | 'aborted' | null> => {
  const status = await statusAt(replica).catch(() => null);
  if (status?.refused?.id === id) return 'aborted';
  const { phase } = status?.restore?.id === id ? status.restore : { phase: null };
  return phase === 'done' || phase === 'aborted' ? phase : null;
};

/** Resolves when every replica says that it is over, and how. */
export const waitOver = (replicas: readonly Replica[], id: string, timeoutMs = 60_000): Promise<readonly string[]> =>
  waitFor(
    async () => {
      const all = await Promise.all(replicas.map((replica) => endAt(replica, id)));
      return all.every((one) => one !== null) ? all.map((one) => one ?? '') : null;
    },
    { timeoutMs, everyMs: 300, what: `the restore ${id} to be over everywhere` },
  );

/** One click, as a page makes it: where it gets no answer it is repeated at the next replica, with the same key. The id of what comes of it. */
export const clickRestore = async (cluster: Cluster, name: string): Promise<string> => {
  const headers = { 'idempotency-key': randomUUID() };
  const call = {
    method: 'POST',
    path: '/v1/restore',
    token: cluster.adminToken(),
    headers,
    body: { name, confirm: name },
    timeoutMs: 6_000,
  } as const;
  return waitFor(
    async () => {
      for (const replica of cluster.replicas) {
        const answer = await replica.call(call).catch(() => null);
        if (answer?.status === 202) return RestoreStartedOutputSchema.parse(JSON.parse(answer.text)).id;
      }
      return null;
    },
    { timeoutMs: 60_000, what: 'a replica to take the click' },
  );
};

/** The same data as a newer etcd writes them: it serves the snapshot alone until they have its form, and saves them again. The name of the new one. */
export const servedByNewer = async (dir: string, name: string): Promise<string> => {
  const { dir: tools } = otherEtcd('3.7');
  const work = path.join(dir, 'newer');
  mkdirSync(work, { recursive: true });
  const newer = snapshotNameAt(Date.now());
  const script = `set -e
cd "${work}"
"${tools}/etcdutl" snapshot restore "${path.join(dir, name)}" --data-dir=data --name=n --initial-cluster=n=unix://p:0 --initial-advertise-peer-urls=unix://p:0
"${tools}/etcd" --name=n --data-dir=data --listen-client-urls=unix://c:0 --advertise-client-urls=unix://c:0 --listen-peer-urls=unix://p:0 --initial-advertise-peer-urls=unix://p:0 2>etcd.log &
trap "kill $!" EXIT
until "${tools}/etcdctl" --endpoints=unix://c:0 endpoint status -w json 2>/dev/null | grep -q '"storageVersion":"3.7'; do sleep 0.2; done
"${tools}/etcdctl" --endpoints=unix://c:0 snapshot save "${path.join(dir, newer)}"
`;
  expectSuccess('a newer etcd', await runCommand(['sh', '-c', script], { env: childEnv() }));
  rmSync(work, { recursive: true, force: true });
  return newer;
};
