import { describe, expect, it } from 'vitest';
import { computePeerLinks, parseEtcdMetrics } from './parse-metrics';

const metricsText = (
  rtt: { count: number; sum: number },
  active = 1,
) => `# HELP etcd_network_active_peers The current number of active peer connections.
# TYPE etcd_network_active_peers gauge
etcd_network_active_peers{Local="8e9e05c52164694d",Remote="91bc3c398fb3c146"} ${active}
etcd_network_peer_round_trip_time_seconds_bucket{To="91bc3c398fb3c146",le="0.0001"} 0
etcd_network_peer_round_trip_time_seconds_sum{To="91bc3c398fb3c146"} ${rtt.sum}
etcd_network_peer_round_trip_time_seconds_count{To="91bc3c398fb3c146"} ${rtt.count}
etcd_disk_wal_fsync_duration_seconds_bucket{le="0.001"} 40
etcd_disk_wal_fsync_duration_seconds_sum 1.5e-02
etcd_disk_wal_fsync_duration_seconds_count 41
go_goroutines 140
`;

describe('parseEtcdMetrics', () => {
  it('extracts fsync and peer metrics', () => {
    const metrics = parseEtcdMetrics(metricsText({ count: 2, sum: 0.003 }));
    expect(metrics.fsync).toEqual({ count: 41, sumSeconds: 0.015 });
    expect([...metrics.peers]).toEqual([['91bc3c398fb3c146', { isUp: true, rttCount: 2, rttSumSeconds: 0.003 }]]);
  });

  it('returns no peers for a single member', () => {
    expect(parseEtcdMetrics('etcd_server_has_leader 1\n')).toEqual({
      fsync: { count: 0, sumSeconds: 0 },
      peers: new Map(),
    });
  });
});

describe('computePeerLinks', () => {
  it('computes the mean round-trip time since the previous sample', () => {
    const before = parseEtcdMetrics(metricsText({ count: 2, sum: 0.002 }));
    expect(computePeerLinks(parseEtcdMetrics(metricsText({ count: 4, sum: 0.01 })), before, [])).toEqual([
      { toId: '91bc3c398fb3c146', isUp: true, rttMs: 4 },
    ]);
  });

  it('keeps the last round-trip time if there are no new measurements or etcd restarted', () => {
    const previousLinks = [{ toId: '91bc3c398fb3c146', isUp: true, rttMs: 4 }];
    const before = parseEtcdMetrics(metricsText({ count: 4, sum: 0.01 }));
    expect(computePeerLinks(before, before, previousLinks)[0]?.rttMs).toBe(4);
    expect(
      computePeerLinks(parseEtcdMetrics(metricsText({ count: 1, sum: 0.001 })), before, previousLinks)[0]?.rttMs,
    ).toBe(4);
  });

  it('marks a link as down if it has no active connection', () => {
    expect(computePeerLinks(parseEtcdMetrics(metricsText({ count: 1, sum: 0.001 }, 0)), null, [])[0]).toMatchObject({
      isUp: false,
    });
  });
});
