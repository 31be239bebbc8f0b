/** Helpers for drills that restore a cluster: creating snapshots, starting a restore and waiting for its outcome. */
import { createHash, randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import {
  RestoreStartedOutputSchema,
  type RestoreStatus,
  type RestoreStatusOutput,
  RestoreStatusOutputSchema,
} from '@quorate/core/api/restore';
import { formatSnapshotName } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import type { Cluster } from '../harness/cluster';
import { etcdctlFlags } from '../harness/etcdctl';
import { childEnv, testDir } from '../harness/paths';
import type { Replica } from '../harness/replica';
import { expectSuccess, runCommand } from '../harness/run-command';
import { waitFor } from '../harness/wait-for';

/** Returns the backup directory that the replicas of a drill share. */
export const drillBackupDir = (drill: string): string => testDir(`${drill}-backups`);

/** Returns the current revision of the replica's etcd member. */
const getRevision = async (replica: Replica): Promise<bigint> => {
  const result = await runCommand(['etcdctl', ...etcdctlFlags(replica), 'endpoint', 'status', '-w', 'json'], {
    env: childEnv({ ETCDCTL_API: '3' }),
  });
  return BigInt(/"revision":(\d+)/.exec(expectSuccess('etcdctl endpoint status', result).stdout)?.[1] ?? '0');
};

/** Saves a snapshot with etcdctl and writes a manifest next to it, as the daemon would. Returns the snapshot's name. */
export const saveSnapshot = async (cluster: Cluster, dir: string): Promise<string> => {
  mkdirSync(dir, { recursive: true });
  const replica = cluster.replica(0);
  const name = formatSnapshotName(Date.now());
  const file = path.join(dir, name);
  const env = childEnv({ ETCDCTL_API: '3' });
  expectSuccess(
    'etcdctl snapshot save',
    await runCommand(['etcdctl', ...etcdctlFlags(replica), 'snapshot', 'save', file], { env }),
  );
  const revision = String(await getRevision(replica));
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
    versions: { quorate: '0.5.0', etcd: '3.5.16' },
    durationMs: 1,
    signature: null,
  };
  writeFileSync(`${file}.json`, JSON.stringify(manifest));
  return name;
};

const fetchRestoreStatus = async (replica: Replica): Promise<RestoreStatusOutput> =>
  RestoreStatusOutputSchema.parse(await replica.query('restore.status'));

/** Returns the status of the latest restore, or null if there was none. Waits until the replica responds. */
export const restoreStatus = async (replica: Replica): Promise<RestoreStatus | null> =>
  (
    await waitFor(() => fetchRestoreStatus(replica), {
      timeoutMs: 20_000,
      description: `${replica.name} to report the restore status`,
    })
  ).restore;

/** Accepts the latest review, if it is pending. By default, nothing is rolled back. */
export const acceptRestore = async (replica: Replica, ...options: readonly string[]): Promise<void> =>
  void expectSuccess(
    'quorate cluster restore accept',
    await replica.quorate(['cluster', 'restore', 'accept', '--yes', ...options]),
  );

export const waitUntilHoldEnds = (replica: Replica): Promise<unknown> =>
  waitFor(async () => (await fetchRestoreStatus(replica)).review?.isOnHold === false, {
    timeoutMs: 60_000,
    description: `the hold to end on ${replica.name}`,
  });

/**
 * Returns the outcome of a restore according to one replica, or null if it is unfinished or unknown to that replica.
 */
const getOutcome = async (replica: Replica, id: string): Promise<'done' | 'aborted' | null> => {
  const status = await fetchRestoreStatus(replica).catch(() => null);
  if (status?.refused?.id === id) return 'aborted';
  const { phase } = status?.restore?.id === id ? status.restore : { phase: null };
  return phase === 'done' || phase === 'aborted' ? phase : null;
};

/** Waits until every replica reports that the restore has finished, and returns each replica's outcome. */
export const waitForRestoreOutcome = (
  replicas: readonly Replica[],
  id: string,
  timeoutMs = 60_000,
): Promise<readonly string[]> =>
  waitFor(
    async () => {
      const outcomes = await Promise.all(replicas.map((replica) => getOutcome(replica, id)));
      return outcomes.every((outcome) => outcome !== null) ? outcomes.map((outcome) => outcome ?? '') : null;
    },
    { timeoutMs, everyMs: 300, description: `the restore ${id} to finish on all replicas` },
  );

/**
 * Starts a restore as the dashboard does: a request that is not accepted is retried on the next replica with the same
 * idempotency key. Returns the restore's ID.
 */
export const startRestore = async (cluster: Cluster, name: string): Promise<string> => {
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
        const response = await replica.call(call).catch(() => null);
        if (response?.status === 202) return RestoreStartedOutputSchema.parse(JSON.parse(response.text)).id;
      }
      return null;
    },
    { timeoutMs: 60_000, description: 'a replica to accept the restore request' },
  );
};
