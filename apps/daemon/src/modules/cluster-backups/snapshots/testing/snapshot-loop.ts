/**
 * A child process for crash tests that creates snapshots until it is killed. It reads its options as one line of JSON
 * from stdin, and prints the name of each snapshot.
 */
import { once } from 'node:events';
import type { EncodingOptions } from '@quorate/core/cluster-backups/snapshots/encoding';
import { createEtcdClient } from '@quorate/etcd/client';
import { createSnapshotStream, type SnapshotSource } from '@quorate/etcd/snapshot-stream';
import { systemClock } from '@quorate/kit/clock';
import { parseClusterKey } from '@quorate/pki/cluster-key';
import { removeLeftovers } from '../snapshot-dir';
import { takeSnapshot } from '../take-snapshot';

type Options = {
  readonly dir: string;
  readonly encoding: EncodingOptions;
  /** A cluster key in its text format. */
  readonly key: string;
  readonly source: SnapshotSource;
};

const [line] = (await once(process.stdin, 'data')) as [Buffer];
const { dir, encoding, key, source } = JSON.parse(line.toString('utf8')) as Options;
const deps = {
  etcd: createEtcdClient(source.member),
  requireMounted: async () => undefined,
  stream: createSnapshotStream(source),
  clock: systemClock,
  clusterKey: () => parseClusterKey(key, 'stdin').key,
  encoding,
  of: () => ({ clusterId: 'c1', generation: 1, caFingerprint: 'ff', replica: 'n1' }),
  quorateVersion: '0.5.0',
};
const signal = new AbortController().signal;
await removeLeftovers(dir, { replica: 'n1', nowMs: Date.now() });
process.stdout.write('begins\n');
for (;;) {
  const { name } = await takeSnapshot(deps, { dir, origin: 'scheduled', bytesPerSecond: 0, signal });
  process.stdout.write(`${name}\n`);
}
