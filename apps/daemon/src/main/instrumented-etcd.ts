/**
 * Creates a replica's etcd client together with the components that depend on its measurements: the history's
 * sampler, the Prometheus metrics and the write window (backpressure). Also creates the cluster clock.
 */

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { EtcdClient } from '@quorate/etcd/api';
import { createClientWithTransport } from '@quorate/etcd/client';
import { createGrpcTransport } from '@quorate/etcd/grpc-transport';
import { createMetricsReader } from '@quorate/etcd/metrics';
import { createSnapshotGate } from '@quorate/etcd/snapshot-gate';
import { createSnapshotStream, type SnapshotSource } from '@quorate/etcd/snapshot-stream';
import { createStandbyTransport } from '@quorate/etcd/standby-transport';
import { systemClock } from '@quorate/kit/clock';
import type { Closer } from '@quorate/kit/closer';
import { createClusterClock } from '@quorate/kit/cluster-clock';
import { createCaStore } from '../modules/certificates/ca-store';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import { createQueueList } from '../modules/jobs/queue/queue-settings';
import { createExposition } from '../modules/monitoring/metrics/exposition';
import { createSampler, timeWrites } from '../modules/monitoring/metrics/sampler';
import { createWriteWindow } from '../platform/backpressure/write-window';
import { trackConfirmedReads } from '../platform/store/local-reads';

/** Getters for state that is created after the etcd client. */
type StatusSources = {
  readonly status: () => ClusterStatus;
  readonly etcdStatus: Parameters<typeof createSampler>[0]['etcdStatus'];
  readonly getUnviewedVersion: () => unknown;
  readonly liveBytes: () => number;
  readonly backups: Parameters<typeof createExposition>[1]['backups'];
};

/**
 * Creates the client for the local etcd member, which times every write, and the consumers of those timings. The
 * functions in `sources` are called only later, after the observer has been created.
 */
export const createInstrumentedEtcd = (
  { client, flags }: Pick<PreparedMember, 'client' | 'flags'>,
  options: { closer: Closer; windowMax: number; quotaBytes: number },
  sources: StatusSources,
) => {
  const { transport, ...standbyRoute } = createStandbyTransport(createGrpcTransport(client));
  const { etcd: trackedClient, maxAgeMs } = trackConfirmedReads(createClientWithTransport(transport), systemClock);
  const etcd = timeWrites(trackedClient, systemClock, (durationMs) => {
    sampler.recordWrite(durationMs);
    exposition.recordWrite(durationMs);
  });
  const metrics = createMetricsReader(client, flags.httpSocket ?? null);
  options.closer.push('etcd client', () => {
    metrics.close();
    return etcd.close();
  });
  const caStore = createCaStore(etcd);
  const exposition: ReturnType<typeof createExposition> = createExposition(sources.status, {
    clock: systemClock,
    queues: createQueueList(etcd),
    backups: sources.backups,
    window: () => writeWindow,
    fullInMs: () => sampler.fullInMs(),
    space: { quotaBytes: options.quotaBytes, inUseBytes: () => sources.etcdStatus()?.dbInUseBytes ?? null },
  });
  const writeWindow = createWriteWindow(
    { clock: systemClock, random: Math.random, notes: exposition.window },
    { max: options.windowMax },
  );
  const sampler = createSampler({
    clock: systemClock,
    readMetrics: metrics.read,
    confirm: (signal) => caStore.get({ signal }),
    etcdStatus: sources.etcdStatus,
    status: sources.status,
    getUnviewedVersion: sources.getUnviewedVersion,
    quotaBytes: options.quotaBytes,
    liveBytes: sources.liveBytes,
  });
  return {
    /** The clock from which services read the current time. */ clock: createClusterClock(systemClock),
    etcd,
    exposition,
    /** Lets a standby replica route its etcd requests through the leader. */
    standbyRoute,
    maxAgeMs,
    readMetrics: metrics.read,
    writeWindow,
    sampler,
  };
};

/** Wraps the etcd client and the snapshot stream so that defragmentation and snapshots never run at the same time. */
export const withSnapshotGate = (etcd: EtcdClient, source: SnapshotSource) => {
  const gate = createSnapshotGate();
  return {
    etcd: { ...etcd, defragment: gate.defragment(etcd.defragment) },
    isSnapshotRunning: gate.isSnapshotRunning,
    streamSnapshot: gate.snapshot(createSnapshotStream(source)),
  };
};
