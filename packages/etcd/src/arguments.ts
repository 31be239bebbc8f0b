import { minorOf } from '@quorate/core/cluster/etcd-change';
import { MAX_LEARNERS } from '@quorate/core/cluster/standby';
import type { EtcdFlags } from './api';

/** Of one transaction, of a kind. */
export const TXN_OPS = 1_024;

/**
 * The command line of a member.
 *
 * What is the same for every member of every cluster stands here with its reason; what differs comes from EtcdFlags, and from the version of etcd.
 */
export const etcdArguments = (flags: EtcdFlags): string[] => [
  `--name=${flags.name}`,
  `--data-dir=${flags.dataDir}`,

  `--listen-peer-urls=${flags.listenPeerUrl}`,
  `--initial-advertise-peer-urls=${flags.peerUrl}`,
  `--listen-client-urls=${flags.clientUrl}`,
  `--advertise-client-urls=${flags.clientUrl}`,
  // The JSON gateway is one more way in that nobody uses, and it would need the server certificate to be a client's too.
  '--enable-grpc-gateway=false',
  ...(httpSocketOf(flags) === null ? [] : [`--listen-client-http-urls=unixs://${flags.httpSocket}`]),
  // A client asks with a ping whenever a call was not answered in time: by default a few within five seconds cost it its connection.
  '--grpc-keepalive-min-time=1ns',

  // Read only while the data directory is empty: a member with data knows its cluster.
  `--initial-cluster=${flags.initialCluster}`,
  `--initial-cluster-state=${flags.initialClusterState}`,
  `--initial-cluster-token=${flags.clusterToken}`,

  `--heartbeat-interval=${flags.heartbeatMs}`,
  `--election-timeout=${flags.electionMs}`,
  // A member that comes back from behind a partition asks before it calls an election: without it, healing costs a second outage.
  '--pre-vote=true',

  `--quota-backend-bytes=${flags.quotaBackendBytes}`,
  // A restore brings back the audit log of the time in between, before anybody may write: in a few writes, where 128 operations each (the default) take seconds.
  `--max-txn-ops=${TXN_OPS}`,
  // Keeps one hour of history for watches that resume; older revisions are dropped.
  '--auto-compaction-mode=periodic',
  '--auto-compaction-retention=1h',

  ...named(flags),

  `--peer-cert-file=${flags.peer.certFile}`,
  `--peer-key-file=${flags.peer.keyFile}`,
  `--peer-trusted-ca-file=${flags.peer.caFile}`,
  '--peer-client-cert-auth=true',
  // The name carries cluster and generation, so a member of an older generation is rejected by etcd itself.
  `--peer-cert-allowed-cn=${flags.peer.allowedCn}`,

  // Read anew for each connection. The client port needs none: its CA belongs to this replica alone, and signs nothing any more.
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
 * Where this member serves HTTP, that is its metrics; null: on its client port. On a port that is shared with HTTP, gRPC passes through Go's web server, which
 * adds a fifth to the time and the processor time of a commit. The path stands in a list of URLs, as etcd 3.5.16 is known to read it, and has 107 bytes at most.
 */
export const httpSocketOf = ({ httpSocket = '', version }: Pick<EtcdFlags, 'httpSocket' | 'version'>): string | null =>
  /^[\w./-]{1,107}$/.test(httpSocket) && !/^3\.5\.(\d|1[0-5])\b/.test(version) ? httpSocket : null;

/** What is named after the version: etcd 3.7 ends at the names of 3.5, which knows no others. */
const named = ({ version, comparesFirst = true, defragmentsFirst = false }: EtcdFlags): string[] => {
  const isOld = minorOf(version) === '3.5';
  return [
    // Before a member with data serves, it compares its hash with the others' and refuses to start when it is the odd one out. It waits seven seconds for
    // each that has opened its port and does not serve yet: members that all start at once would keep each other waiting.
    isOld
      ? `--experimental-initial-corrupt-check=${comparesFirst}`
      : `--feature-gates=InitialCorruptCheck=${comparesFirst}`,
    // The leader compares all members every four hours. A mismatch raises CORRUPT, which stops every write of the whole cluster until the alarm is
    // disarmed; reads go on, wrong ones too. An outage, but the alternative is to build on wrong values in silence. Four hours keep the cost of hashing
    // the database (one full read on every member) negligible.
    `--${isOld ? 'experimental-' : ''}corrupt-check-time=4h`,
    // A watch that breaks goes on from the last revision that it has heard of, and etcd reads all history since then for it: by default ten minutes.
    `--${isOld ? 'experimental-' : ''}watch-progress-notify-interval=1m`,
    // etcd would compare a peer's certificate with the source address of its connection, which behind NAT or on loopback is another. CA and name decide
    // who is a peer; an address proves nothing.
    `--${isOld ? 'experimental-' : ''}peer-skip-client-san-verification=true`,
    // On both ports: nobody but other members and this daemon ever speaks to it. The flag came with 3.5.8.
    ...(/^3\.5\.[0-7]\b/.test(version) ? [] : ['--tls-min-version=TLS1.3']),
    // For standbys, and for voters that the data of an old etcd call learners: 3.6 corrects that while it starts.
    ...(isOld ? [] : [`--max-learners=${MAX_LEARNERS}`]),
    ...(defragmentsFirst && !isOld ? ['--bootstrap-defrag-threshold-megabytes=1'] : []),
  ];
};
