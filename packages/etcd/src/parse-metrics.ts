import type { PeerLink } from '@quorate/core/cluster/links';

/** What Quorate reads of etcd's metrics. Counters since the start of the process; differences are the reader's. */
export type EtcdMetrics = {
  readonly fsync: { readonly count: number; readonly sumSeconds: number };
  /** By hex member id of the other end. */
  readonly peers: ReadonlyMap<
    string,
    { readonly isUp: boolean; readonly rttCount: number; readonly rttSumSeconds: number }
  >;
};

/** Samples of the families below, among some two thousand lines. */
const SAMPLES = /^(etcd_(?:disk_wal_fsync|network_(?:active_peers|peer_round_trip))\w*)(?:\{([^}]*)\})? (\S+)$/gm;

/**
 * Parses the Prometheus text format (version 0.0.4), as far as the families below need it: etcd writes no label with "}" in it.
 * Families: etcd_disk_wal_fsync_duration_seconds, etcd_network_active_peers, etcd_network_peer_round_trip_time_seconds
 * (etcd.io/docs/v3.5/metrics).
 */
export const parseEtcdMetrics = (text: string): EtcdMetrics => {
  const fsync = { count: 0, sumSeconds: 0 };
  const peers = new Map<string, { isUp: boolean; rttCount: number; rttSumSeconds: number }>();
  const peer = (labels: string, name: string) => {
    const id = labelOf(labels, name);
    const found = peers.get(id) ?? { isUp: false, rttCount: 0, rttSumSeconds: 0 };
    peers.set(id, found);
    return found;
  };
  for (const [, family = '', labels = '', value = ''] of text.matchAll(SAMPLES)) {
    if (family === 'etcd_disk_wal_fsync_duration_seconds_count') fsync.count = Number(value);
    if (family === 'etcd_disk_wal_fsync_duration_seconds_sum') fsync.sumSeconds = Number(value);
    if (family === 'etcd_network_active_peers') peer(labels, 'Remote').isUp = Number(value) > 0;
    if (family === 'etcd_network_peer_round_trip_time_seconds_count') peer(labels, 'To').rttCount = Number(value);
    if (family === 'etcd_network_peer_round_trip_time_seconds_sum') peer(labels, 'To').rttSumSeconds = Number(value);
  }
  return { fsync, peers };
};

/** A copy: a part of a text keeps all of the text in memory. */
const labelOf = (labels: string, name: string): string =>
  structuredClone(new RegExp(`(?:^|,)${name}="([^"]*)"`).exec(labels)?.[1] ?? '');

/** The links of this member now; the round trip is the mean since `before`, or the last known one while nothing new was measured. */
export const linksOf = (now: EtcdMetrics, before: EtcdMetrics | null, known: readonly PeerLink[]): PeerLink[] =>
  [...now.peers].map(([toId, peer]) => {
    const earlier = before?.peers.get(toId);
    const count = peer.rttCount - (earlier?.rttCount ?? 0);
    const sumSeconds = peer.rttSumSeconds - (earlier?.rttSumSeconds ?? 0);
    // A restarted etcd counts from zero again; a probe that failed is counted with a round trip of zero.
    const isNew = count > 0 && sumSeconds > 0;
    const rttMs = isNew
      ? Math.round((sumSeconds / count) * 100_000) / 100
      : (known.find((link) => link.toId === toId)?.rttMs ?? null);
    return { toId, isUp: peer.isUp, rttMs };
  });
