/** What this replica measures of itself: what time it is, its series for the page, its metrics for monitoring, and the window of writes it lets in. */
import type { ClusterStatus } from '@quorate/core/api/cluster';
import { clientOver } from '@quorate/etcd/client';
import { createGrpcTransport } from '@quorate/etcd/grpc-transport';
import { createMetricsReader } from '@quorate/etcd/metrics';
import { throughLeader } from '@quorate/etcd/through-leader';
import { systemClock } from '@quorate/kit/clock';
import type { Closer } from '@quorate/kit/closer';
import { createClusterClock } from '@quorate/kit/cluster-clock';
import { createCaStore } from '../modules/cluster/certificates/ca-store';
import { createExposition } from '../modules/cluster/metrics/exposition';
import { createRecorder, timeWrites } from '../modules/cluster/metrics/recorder';
import type { PreparedMember } from '../modules/cluster/supervisor/prepare-member';
import { createQueuesReader, sumClasses } from '../modules/jobs/store/read-store';
import { createWriteWindow } from '../platform/backpressure/write-window';
import { noteConfirmed } from '../platform/store/local-reads';

type Looks = {
  readonly status: () => ClusterStatus;
  readonly etcdStatus: Parameters<typeof createRecorder>[0]['etcdStatus'];
  readonly unwatched: () => bigint | null;
  readonly backups: Parameters<typeof createExposition>[1]['backups'];
};

/** The client of this member's etcd, each write of it timed, and what comes of that. `looks` is asked later, when the observer stands. */
export const openMeasured = (
  { client, flags }: Pick<PreparedMember, 'client' | 'flags'>,
  options: { closer: Closer; windowMax: number; quotaBytes: number },
  looks: Looks,
) => {
  const { transport, ...longWay } = throughLeader(createGrpcTransport(client));
  const { etcd: reading, maxAgeMs } = noteConfirmed(clientOver(transport), systemClock);
  const etcd = timeWrites(reading, systemClock, (durationMs) => {
    recorder.noteWrite(durationMs);
    exposition.noteWrite(durationMs);
  });
  const metrics = createMetricsReader(client, flags.httpSocket ?? null);
  options.closer.push('etcd client', () => {
    metrics.close();
    return etcd.close();
  });
  const ca = createCaStore(etcd);
  const queuesNow = createQueuesReader(etcd);
  const exposition: ReturnType<typeof createExposition> = createExposition(looks.status, {
    clock: systemClock,
    queues: async (signal) =>
      sumClasses(await queuesNow(signal)).map(({ record, counts }) => ({ queue: record.name, counts })),
    backups: looks.backups,
    window: () => writeWindow,
    fullInMs: () => recorder.fullInMs(),
  });
  const writeWindow = createWriteWindow(
    { clock: systemClock, random: Math.random, notes: exposition.window },
    { max: options.windowMax },
  );
  const recorder = createRecorder({
    clock: systemClock,
    readMetrics: metrics.read,
    confirm: (signal) => ca.get({ signal }),
    etcdStatus: looks.etcdStatus,
    status: looks.status,
    unwatched: looks.unwatched,
    takeJobs: exposition.jobs.take,
    quotaBytes: options.quotaBytes,
  });
  return {
    /** What services take for now. */ clock: createClusterClock(systemClock),
    etcd,
    exposition,
    /** What a standby takes to the cluster. */
    longWay,
    maxAgeMs,
    readMetrics: metrics.read,
    writeWindow,
    recorder,
  };
};
