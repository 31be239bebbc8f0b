import { toMinorVersion } from '@quorate/core/cluster/etcd-change';
import { MAX_LEARNERS } from '@quorate/core/cluster/standby';
import type { EtcdFlags } from './api';

/** The maximum number of compares, or of operations in one branch, in a transaction. */
export const MAX_TXN_OPS = 1_024;

/**
 * The number of Raft log entries between two snapshots, and the number that a member keeps in memory for followers that
 * lag behind. An entry holds up to 1 MB of jobs, so etcd's defaults (10,000 or 100,000, and 5,000) take gigabytes of
 * memory and of WAL files. A follower that has missed more entries receives a copy of the database instead.
 */
const RAFT_LOG_ENTRIES = 1_000;

/**
 * Builds the command line of an etcd member. Settings that are the same for every member are defined here. The rest
 * come from `flags` and depend on the etcd version.
 */
export const buildEtcdArguments = (flags: EtcdFlags): string[] => [
  `--name=${flags.name}`,
  `--data-dir=${flags.dataDir}`,

  `--listen-peer-urls=${flags.listenPeerUrl}`,
  `--initial-advertise-peer-urls=${flags.peerUrl}`,
  `--listen-client-urls=${flags.clientUrl}`,
  `--advertise-client-urls=${flags.clientUrl}`,
  // The JSON gateway is unused. It would add attack surface and require a server certificate that allows client auth.
  '--enable-grpc-gateway=false',
  ...(resolveHttpSocket(flags) === null ? [] : [`--listen-client-http-urls=unixs://${flags.httpSocket}`]),
  // The client sends a ping after every timeout. By default, etcd disconnects a client that pings too often within 5 s.
  '--grpc-keepalive-min-time=1ns',

  // etcd reads these flags only when its data directory is empty.
  `--initial-cluster=${flags.initialCluster}`,
  `--initial-cluster-state=${flags.initialClusterState}`,
  `--initial-cluster-token=${flags.clusterToken}`,

  `--heartbeat-interval=${flags.heartbeatMs}`,
  `--election-timeout=${flags.electionMs}`,
  // Without pre-vote, a member that returns from a network partition forces an election and causes a second outage.
  '--pre-vote=true',

  `--quota-backend-bytes=${flags.quotaBackendBytes}`,
  // A restore rewrites the audit log entries since the backup before it allows other writes. With the default limit of
  // 128 operations per transaction, that takes seconds.
  `--max-txn-ops=${MAX_TXN_OPS}`,
  `--snapshot-count=${RAFT_LOG_ENTRIES}`,
  // Keep one hour of history so that watches can resume. The daemon compacts earlier if it needs the space.
  '--auto-compaction-mode=periodic',
  '--auto-compaction-retention=1h',

  ...versionSpecificArguments(flags),

  `--peer-cert-file=${flags.peer.certFile}`,
  `--peer-key-file=${flags.peer.keyFile}`,
  `--peer-trusted-ca-file=${flags.peer.caFile}`,
  '--peer-client-cert-auth=true',
  // The common name contains the cluster and its generation, so etcd rejects members from an older generation.
  `--peer-cert-allowed-cn=${flags.peer.allowedCn}`,

  // etcd rereads the CRL for each connection. The client port needs no CRL, because its CA is private to this replica
  // and issues no further certificates.
  ...(flags.peer.crlFile === undefined ? [] : [`--peer-crl-file=${flags.peer.crlFile}`]),

  `--cert-file=${flags.client.certFile}`,
  `--key-file=${flags.client.keyFile}`,
  `--trusted-ca-file=${flags.client.caFile}`,
  '--client-cert-auth=true',

  '--logger=zap',
  '--log-outputs=stderr',
  '--log-level=info',
];

/**
 * Returns the Unix socket on which the member serves HTTP (metrics), or null if it serves HTTP on its client port.
 *
 * On a shared port, gRPC passes through Go's HTTP server, which adds about 20% to the latency and CPU time of a commit.
 * The socket is used only with etcd 3.5.16 or later, and only if the path is at most 107 bytes and is safe in a URL
 * list.
 */
export const resolveHttpSocket = ({
  httpSocket = '',
  version,
}: Pick<EtcdFlags, 'httpSocket' | 'version'>): string | null =>
  /^[\w./-]{1,107}$/.test(httpSocket) && !/^3\.5\.(\d|1[0-5])\b/.test(version) ? httpSocket : null;

/**
 * Returns the flag that allows standbys, concurrent joins, and voters that old etcd data lists as learners (3.6 corrects
 * those at startup). etcd also applies the limit when it replays a log, so every etcd that opens a member's data needs
 * this flag. etcd 3.5 has a fixed limit of one.
 */
export const buildLearnerLimitArguments = (version: string): string[] =>
  toMinorVersion(version) === '3.5' ? [] : [`--max-learners=${MAX_LEARNERS}`];

/** Returns the flags that depend on the etcd version. etcd 3.7 rejects the 3.5 names, and 3.5 accepts no others. */
const versionSpecificArguments = ({
  version,
  initialCorruptCheck = true,
  defragmentOnStart = false,
}: EtcdFlags): string[] => {
  const isV35 = toMinorVersion(version) === '3.5';
  return [
    // At startup, a member compares its hash with those of its peers and exits if it differs. The member waits 7 s for
    // each peer that listens but does not serve yet, so members that start together would delay each other.
    isV35
      ? `--experimental-initial-corrupt-check=${initialCorruptCheck}`
      : `--feature-gates=InitialCorruptCheck=${initialCorruptCheck}`,
    // The leader compares the hashes of all members. A mismatch raises the CORRUPT alarm, which blocks all writes until
    // it is disarmed, while reads (possibly incorrect) continue. That outage is better than silently using incorrect
    // data. Each check reads every member's full database, which is negligible at an interval of four hours.
    `--${isV35 ? 'experimental-' : ''}corrupt-check-time=4h`,
    // A broken watch resumes from the last revision that it received, and etcd reads all history since then. With the
    // default interval, that is up to ten minutes of history.
    `--${isV35 ? 'experimental-' : ''}watch-progress-notify-interval=1m`,
    // etcd would check a peer's certificate against the connection's source address, which differs behind NAT and on
    // loopback. Peers are authenticated by CA and common name instead.
    `--${isV35 ? 'experimental-' : ''}peer-skip-client-san-verification=true`,
    // Require TLS 1.3 on both ports, because only other members and this daemon connect. The flag was added in 3.5.8.
    ...(/^3\.5\.[0-7]\b/.test(version) ? [] : ['--tls-min-version=TLS1.3']),
    // The flag was added in 3.5.14 (etcd-io/etcd#17808).
    ...(/^3\.5\.(\d|1[0-3])\b/.test(version)
      ? []
      : [`--${isV35 ? 'experimental-' : ''}snapshot-catchup-entries=${RAFT_LOG_ENTRIES}`]),
    ...buildLearnerLimitArguments(version),
    ...(defragmentOnStart && !isV35 ? ['--bootstrap-defrag-threshold-megabytes=1'] : []),
  ];
};
