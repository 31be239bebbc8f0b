import { describe, expect, it } from 'vitest';
import { linksOf, parseEtcdMetrics } from './parse-metrics';

const text = (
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

describe('metrics of etcd', () => {
  it('hold the disk syncs and the peers', () => {
    const metrics = parseEtcdMetrics(text({ count: 2, sum: 0.003 }));
    expect(metrics.fsync).toEqual({ count: 41, sumSeconds: 0.015 });
    expect([...metrics.peers]).toEqual([['91bc3c398fb3c146', { isUp: true, rttCount: 2, rttSumSeconds: 0.003 }]]);
  });

  it('of a single member name no peers', () => {
    expect(parseEtcdMetrics('etcd_server_has_leader 1\n')).toEqual({
      fsync: { count: 0, sumSeconds: 0 },
      peers: new Map(),
    });
  });
});

describe('the links of this member', () => {
  it('have the mean round trip of what was measured since the last look', () => {
    const before = parseEtcdMetrics(text({ count: 2, sum: 0.002 }));
    expect(linksOf(parseEtcdMetrics(text({ count: 4, sum: 0.01 })), before, [])).toEqual([
      { toId: '91bc3c398fb3c146', isUp: true, rttMs: 4 },
    ]);
  });

  it('keep the round trip that is known while nothing new was measured, and after a restart of etcd', () => {
    const known = [{ toId: '91bc3c398fb3c146', isUp: true, rttMs: 4 }];
    const before = parseEtcdMetrics(text({ count: 4, sum: 0.01 }));
    expect(linksOf(before, before, known)[0]?.rttMs).toBe(4);
    expect(linksOf(parseEtcdMetrics(text({ count: 1, sum: 0.001 })), before, known)[0]?.rttMs).toBe(4);
  });

  it('are down when no connection is active', () => {
    expect(linksOf(parseEtcdMetrics(text({ count: 1, sum: 0.001 }, 0)), null, [])[0]).toMatchObject({ isUp: false });
  });
});
