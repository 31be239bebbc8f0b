// Test helpers for creating snapshots of a test etcd and for inspecting them with etcdutl.

import { execFileSync } from 'node:child_process';
import type { StreamSnapshot } from '@quorate/etcd/snapshot-api';
import { createSnapshotStream } from '@quorate/etcd/snapshot-stream';
import { findEtcdTool } from '@quorate/etcd/testing/etcd-binary';
import { toSnapshotSource } from '@quorate/etcd/testing/snapshot-source';
import type { TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { clusterKeyFromBytes } from '@quorate/pki/secret-cipher';
import type { TakeDeps } from '../take-snapshot';

export const TEST_KEY = clusterKeyFromBytes(Buffer.alloc(32, 7));

/** Returns the function that streams a snapshot from a test etcd. */
export const createTestSnapshotStream = (etcd: TestEtcd): StreamSnapshot =>
  createSnapshotStream(toSnapshotSource(etcd.flags));

/** Returns the dependencies of `takeSnapshot` for a test etcd, as replica `n1`. */
export const createTestTakeDeps = (etcd: TestEtcd): TakeDeps => ({
  requireMounted: async () => undefined,
  etcd: etcd.client,
  stream: createTestSnapshotStream(etcd),
  clock: systemClock,
  clusterKey: () => TEST_KEY,
  of: () => ({ clusterId: 'c1', generation: 2, caFingerprint: 'ff', replica: 'n1' }),
  quorateVersion: '0.5.0',
});

export type EtcdutlStatus = {
  readonly hash: number;
  readonly revision: number;
  readonly totalKey: number;
  readonly totalSize: number;
};

/** Runs `etcdutl snapshot status` on a file. Throws if etcdutl rejects the file. */
export const readEtcdutlStatus = (file: string): EtcdutlStatus =>
  JSON.parse(
    execFileSync(findEtcdTool('etcdutl'), ['snapshot', 'status', file, '-w', 'json'], {
      encoding: 'utf8',
      env: {},
      stdio: ['ignore', 'pipe', 'pipe'],
    }),
  ) as EtcdutlStatus;
