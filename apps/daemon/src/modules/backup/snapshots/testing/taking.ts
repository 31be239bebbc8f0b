import { execFileSync } from 'node:child_process';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { createSnapshotStream } from '@quorate/etcd/snapshot-stream';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { sourceOf } from '@quorate/etcd/testing/source-of';
import type { TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { openClusterKey } from '@quorate/pki/seal';
import type { TakeDeps } from '../take-snapshot';

export const TEST_KEY = openClusterKey(Buffer.alloc(32, 7));

export const streamOf = (etcd: TestEtcd): StreamSnapshot => createSnapshotStream(sourceOf(etcd.flags));

/** Takes snapshots of a test etcd as replica `n1`. */
export const takingFrom = (etcd: TestEtcd): TakeDeps => ({
  requireMounted: async () => undefined,
  etcd: etcd.client,
  stream: streamOf(etcd),
  clock: systemClock,
  clusterKey: () => TEST_KEY,
  of: () => ({ clusterId: 'c1', generation: 2, caFingerprint: 'ff', replica: 'n1' }),
  quorateVersion: '0.0.0-test',
});

export type UpstreamStatus = {
  readonly hash: number;
  readonly revision: number;
  readonly totalKey: number;
  readonly totalSize: number;
};

/** What etcd's own tool finds in a snapshot. Throws when it refuses the file. */
export const upstreamStatus = (file: string): UpstreamStatus =>
  JSON.parse(
    execFileSync(findEtcdTool('etcdutl'), ['snapshot', 'status', file, '-w', 'json'], {
      encoding: 'utf8',
      env: {},
      stdio: ['ignore', 'pipe', 'pipe'],
    }),
  ) as UpstreamStatus;
