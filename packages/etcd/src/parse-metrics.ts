import type { PeerLink } from '@quorate/core/cluster/links';

/** The etcd metrics that Quorate uses. Counters are cumulative since the etcd process started. */
export type EtcdMetrics = {
  readonly fsync: { readonly count: number; readonly sumSeconds: number };
  /** Keyed by the peer's member ID in hex. */
  readonly peers: ReadonlyMap<
    string,
    { readonly isUp: boolean; readonly rttCount: number; readonly rttSumSeconds: number }
  >;
};

/** Matches the relevant samples among the roughly 2,000 lines of metrics. */
const SAMPLE_PATTERN =
  /^(etcd_(?:disk_wal_fsync|network_(?:active_peers|peer_round_trip))\w*)(?:\{([^}]*)\})? (\S+)$/gm;

/**
 * Extracts etcd_disk_wal_fsync_duration_seconds, etcd_network_active_peers and
 * etcd_network_peer_round_trip_time_seconds (etcd.io/docs/v3.5/metrics) from Prometheus text format 0.0.4. The parser
 * relies on etcd's labels never containing "}".
 */
export const parseEtcdMetrics = (text: string): EtcdMetrics => {
  const fsync = { count: 0, sumSeconds: 0 };
  const peers = new Map<string, { isUp: boolean; rttCount: number; rttSumSeconds: number }>();
  const peer = (labels: string, name: string) => {
    const id = parseLabel(labels, name);
    const found = peers.get(id) ?? { isUp: false, rttCount: 0, rttSumSeconds: 0 };
    peers.set(id, found);
    return found;
  };
  for (const [, family = '', labels = '', value = ''] of text.matchAll(SAMPLE_PATTERN)) {
    if (family === 'etcd_disk_wal_fsync_duration_seconds_count') fsync.count = Number(value);
    if (family === 'etcd_disk_wal_fsync_duration_seconds_sum') fsync.sumSeconds = Number(value);
    if (family === 'etcd_network_active_peers') peer(labels, 'Remote').isUp = Number(value) > 0;
    if (family === 'etcd_network_peer_round_trip_time_seconds_count') peer(labels, 'To').rttCount = Number(value);
    if (family === 'etcd_network_peer_round_trip_time_seconds_sum') peer(labels, 'To').rttSumSeconds = Number(value);
  }
  return { fsync, peers };
};

/** Returns a copy of the label's value, because a substring would keep the entire metrics text in memory. */
const parseLabel = (labels: string, name: string): string =>
  structuredClone(new RegExp(`(?:^|,)${name}="([^"]*)"`).exec(labels)?.[1] ?? '');

/**
 * Computes this member's links to its peers. The round-trip time is the mean since the `previous` sample, or the value
 * from `previousLinks` if there are no new measurements.
 */
export const computePeerLinks = (
  current: EtcdMetrics,
  previous: EtcdMetrics | null,
  previousLinks: readonly PeerLink[],
): PeerLink[] =>
  [...current.peers].map(([toId, peer]) => {
    const earlier = previous?.peers.get(toId);
    const count = peer.rttCount - (earlier?.rttCount ?? 0);
    const sumSeconds = peer.rttSumSeconds - (earlier?.rttSumSeconds ?? 0);
    // A restarted etcd resets its counters, and etcd records a failed probe with a round-trip time of zero.
    const hasNewSamples = count > 0 && sumSeconds > 0;
    const rttMs = hasNewSamples
      ? Math.round((sumSeconds / count) * 100_000) / 100
      : (previousLinks.find((link) => link.toId === toId)?.rttMs ?? null);
    return { toId, isUp: peer.isUp, rttMs };
  });
