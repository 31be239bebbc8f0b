/**
 * Evaluates the preflight checks of a join. The daemon takes the measurements on the joining host and in the cluster,
 * and this file holds the thresholds and messages. The checks do not use up the join token.
 */

import { CHECK_IDS, type CheckId, type JoinCheck } from '../cluster/join-saga';
import type { MemberRole } from '../cluster/member';
import { ELECTION_PER_ROUND_TRIP, FSYNC_PER_HEARTBEAT, TIMER_PROFILES, type Timers } from '../cluster/timers';
import { advice, step } from '../steps/advice';
import { normalizeUrl } from '../text/address';
import { joinWithAnd } from '../text/format';
import { failCheck, passCheck, warnCheck } from './check-result';
import type { Versions } from './wire';

type Side = JoinCheck['side'];

/**
 * With a larger clock difference, logs from two hosts no longer show the order of events. Certificates tolerate far
 * more.
 */
export const CLOCK_WARN_MS = 1000;
/**
 * Certificates are backdated by at least this much. A host with a larger difference may find its own certificate not
 * yet valid.
 */
export const CLOCK_FAIL_MS = 300_000;
/**
 * The round-trip time that passes without a warning, as a fraction of the heartbeat interval. The rest is left for the
 * disk.
 */
export const ROUND_TRIP_PER_HEARTBEAT = 0.5;
/** The fsync latency that passes without a warning, as a fraction of the heartbeat interval. */
export const FSYNC_WARN_PER_HEARTBEAT = 0.25;
/**
 * The required free space, as a multiple of the database size. The joiner stores the received snapshot next to its own
 * database. `FREE_SPACE_EXTRA_BYTES` adds space for the Raft log and for growth.
 */
export const FREE_SPACE_PER_DB = 2;
export const FREE_SPACE_EXTRA_BYTES = 256 * 1024 * 1024;

/** An existing member. When a join is resumed, callers must exclude the joiner's own learner. */
export type ExistingMember = {
  readonly id: string;
  readonly name: string;
  readonly role: MemberRole;
  readonly peerUrls: readonly string[];
};

/** Checks that the joiner and the cluster use the same `etcd.cluster_token`. */
export const evaluateClusterToken = ({
  joiner,
  cluster,
}: {
  readonly joiner: string;
  readonly cluster: string;
}): JoinCheck => {
  const common = { id: 'cluster-token', side: 'cluster' } as const;
  if (joiner === cluster)
    return passCheck({ ...common, detail: `this host and the cluster both use the cluster token "${cluster}"` });
  return failCheck({
    ...common,
    detail: `this host uses the cluster token "${joiner}", but the cluster uses "${cluster}"`,
    fix: `Set etcd.cluster_token: ${cluster} on this host.`,
    code: 'JOIN_CLUSTER_TOKEN_MISMATCH',
  });
};

/** Checks that no member has the joiner's name, ignoring case. */
export const evaluateName = ({
  name,
  members,
}: {
  readonly name: string;
  readonly members: readonly ExistingMember[];
}): JoinCheck => {
  const common = { id: 'name', side: 'cluster' } as const;
  const conflictingMember = members.find((member) => member.name.toLowerCase() === name.toLowerCase());
  if (!conflictingMember) return passCheck({ ...common, detail: `the name ${name} is available` });
  return failCheck({
    ...common,
    detail: `the name ${conflictingMember.name} is already used by ${conflictingMember.role} ${conflictingMember.id}${conflictingMember.name === name ? '' : ' (names are case-insensitive)'}`,
    fix: advice`Choose a different --name, or remove the old member with ${step('remove-member', conflictingMember.id)}.`,
    code: 'JOIN_NAME_TAKEN',
  });
};

/** Checks that no member has the joiner's peer URL. */
export const evaluatePeerUrl = ({
  peerUrl,
  members,
}: {
  readonly peerUrl: string;
  readonly members: readonly ExistingMember[];
}): JoinCheck => {
  const common = { id: 'peer-url', side: 'cluster' } as const;
  const conflictingMember = members.find((member) =>
    member.peerUrls.some((url) => normalizeUrl(url) === normalizeUrl(peerUrl)),
  );
  if (!conflictingMember) return passCheck({ ...common, detail: `no other member uses ${peerUrl}` });
  return failCheck({
    ...common,
    detail: `${peerUrl} is already the peer URL of ${conflictingMember.role} ${conflictingMember.name || conflictingMember.id}`,
    fix: advice`Set a different etcd.peer_url, or remove the old member with ${step('remove-member', conflictingMember.id)}.`,
    code: 'JOIN_PEER_URL_TAKEN',
  });
};

/**
 * Checks that all voters are reachable, because etcd does not add a member, even a learner, otherwise. `down` lists the
 * names of the unreachable voters.
 */
export const evaluateVoters = ({
  voters,
  down,
}: {
  readonly voters: number;
  readonly down: readonly string[];
}): JoinCheck => {
  const common = { id: 'voters', side: 'cluster' } as const;
  if (down.length === 0)
    return passCheck({
      ...common,
      detail: voters === 1 ? 'the only voter is reachable' : `all ${voters} voters are reachable`,
    });
  const names = joinWithAnd(down);
  return failCheck({
    ...common,
    detail: `${names} ${down.length === 1 ? 'is' : 'are'} unreachable, and etcd adds a member only when all ${voters} voters are reachable`,
    fix: advice`Start ${names}. If a host is permanently gone, remove it first with ${step('remove-member', down[0])}.`,
    code: 'MEMBERSHIP_NOT_STABLE',
  });
};

/**
 * Checks version compatibility. etcd accepts a member of the cluster's minor version or the next one. Quorate must have
 * the same minor version as the cluster.
 */
export const evaluateVersions = ({
  joiner,
  cluster,
}: {
  readonly joiner: Versions;
  readonly cluster: Versions;
}): JoinCheck => {
  const common = { id: 'versions', side: 'cluster' } as const;
  const fail = (detail: string, fix: string): JoinCheck =>
    failCheck({ ...common, detail, fix, code: 'JOIN_VERSION_INCOMPATIBLE' });
  const etcd = { joiner: parseVersion(joiner.etcd), cluster: parseVersion(cluster.etcd) };
  const quorate = { joiner: parseVersion(joiner.quorate), cluster: parseVersion(cluster.quorate) };
  const quorateMismatch = `Quorate ${joiner.quorate} cannot join a cluster that runs Quorate ${cluster.quorate}`;
  if (
    !etcd.joiner ||
    !etcd.cluster ||
    etcd.joiner.major !== etcd.cluster.major ||
    ![0, 1].includes(etcd.joiner.minor - etcd.cluster.minor)
  )
    return fail(
      `etcd ${joiner.etcd} cannot join a cluster that runs etcd ${cluster.etcd}`,
      `Install etcd ${toReleaseSeries(cluster.etcd)} on this host.`,
    );
  if (
    !quorate.joiner ||
    !quorate.cluster ||
    quorate.joiner.major !== quorate.cluster.major ||
    quorate.joiner.minor !== quorate.cluster.minor
  )
    return fail(quorateMismatch, `Install Quorate ${toReleaseSeries(cluster.quorate)} on this host.`);
  const detail = `etcd ${joiner.etcd} (cluster: ${cluster.etcd}), Quorate ${joiner.quorate} (cluster: ${cluster.quorate})`;
  if (etcd.joiner.minor === etcd.cluster.minor) return passCheck({ ...common, detail });
  return warnCheck({
    ...common,
    detail,
    fix: `Upgrade etcd on the other replicas to ${toReleaseSeries(joiner.etcd)} soon. Mixed versions should be temporary.`,
  });
};

/** Checks that the joiner has the same heartbeat interval and election timeout as the cluster. */
export const evaluateTimers = ({
  joiner,
  cluster,
}: {
  readonly joiner: Timers;
  readonly cluster: Timers;
}): JoinCheck => {
  const common = { id: 'timers', side: 'cluster' } as const;
  const formatTimers = ({ heartbeatMs, electionMs }: Timers): string => `${heartbeatMs}/${electionMs} ms`;
  if (joiner.heartbeatMs === cluster.heartbeatMs && joiner.electionMs === cluster.electionMs)
    return passCheck({
      ...common,
      detail: `the heartbeat interval and election timeout match the cluster (${formatTimers(cluster)})`,
    });
  return failCheck({
    ...common,
    detail: `the heartbeat interval and election timeout are ${formatTimers(joiner)} on this host but ${formatTimers(cluster)} in the cluster, which would cause unnecessary elections`,
    fix: 'Set etcd.timer_profile (or heartbeat_interval and election_timeout) to the values that the cluster uses.',
    code: 'JOIN_CHECK_FAILED',
  });
};

/**
 * Checks the difference between the joiner's and the cluster's clocks. The cluster's clock was read at some point
 * during the round trip, so half of the round trip is allowed as measurement error.
 */
export const evaluateClock = (facts: {
  readonly side: Side;
  readonly joinerMs: number;
  readonly clusterMs: number;
  readonly roundTripMs: number;
}): JoinCheck => {
  const common = { id: 'clock', side: facts.side } as const;
  const offsetMs = facts.joinerMs - facts.clusterMs;
  const minOffsetMs = Math.max(0, Math.abs(offsetMs) - facts.roundTripMs / 2);
  if (minOffsetMs <= CLOCK_WARN_MS)
    return passCheck({
      ...common,
      detail: `the clocks differ by at most ${Math.max(1, Math.round(Math.abs(offsetMs)))} ms`,
    });
  const detail = `the clock of this host is ${Math.round(Math.abs(offsetMs) / 100) / 10} s ${offsetMs > 0 ? 'ahead of' : 'behind'} the cluster's`;
  const fix = 'Synchronize the clock of this host with chrony or systemd-timesyncd.';
  return minOffsetMs > CLOCK_FAIL_MS
    ? failCheck({ ...common, detail, fix, code: 'JOIN_CLOCK_SKEW' })
    : warnCheck({ ...common, detail, fix });
};

/** How long a joiner waits for the response to its `prepare` request. */
export const PREPARE_TIMEOUT_MS = 15_000;

/**
 * The cluster's clock check. The cluster knows only when the request was sent, not how long it took, so a slow request
 * looks like a clock that is behind. It therefore allows for the longest possible request. The joiner's own check
 * measures the round trip.
 */
export const evaluateClockOfRequest = ({
  sentMs,
  nowMs,
}: {
  readonly sentMs: number;
  readonly nowMs: number;
}): JoinCheck =>
  evaluateClock({
    side: 'cluster',
    joinerMs: sentMs,
    clusterMs: nowMs,
    roundTripMs: sentMs < nowMs ? 2 * PREPARE_TIMEOUT_MS : 0,
  });

/** Checks that the round-trip time to the cluster is short enough for etcd's timers. */
export const evaluateRoundTrip = ({
  rttMs,
  timers,
}: {
  readonly rttMs: number;
  readonly timers: Timers;
}): JoinCheck => {
  const common = { id: 'round-trip', side: 'joiner' } as const;
  const limitMs = timers.electionMs / ELECTION_PER_ROUND_TRIP;
  const detail = `the round-trip time to the cluster is ${formatMs(rttMs)} (heartbeat interval ${timers.heartbeatMs} ms, election timeout ${timers.electionMs} ms)`;
  if (rttMs <= timers.heartbeatMs * ROUND_TRIP_PER_HEARTBEAT) return passCheck({ ...common, detail });
  if (rttMs <= limitMs)
    return warnCheck({
      ...common,
      detail,
      fix: 'Use a slower etcd.timer_profile on all replicas, or reduce the network latency.',
    });
  const fix = `The configured election timeout allows a round-trip time of at most ${formatMs(limitMs)}. Increase etcd.heartbeat_interval and etcd.election_timeout on all replicas, or reduce the network latency.`;
  return failCheck({ ...common, detail, fix, code: 'JOIN_CHECK_FAILED' });
};

/**
 * Checks the fsync latency of the directory for etcd's log, which `place` names.
 *
 * A slow disk slows the cluster but rarely breaks it, so with the default timers it causes only a warning. With faster
 * timers the check can fail, because the daemon would not start etcd.
 */
export const evaluateFsync = ({
  p99Ms,
  timers,
  place = 'the data directory',
}: {
  readonly p99Ms: number;
  readonly timers: Timers;
  readonly place?: string;
}): JoinCheck => {
  const common = { id: 'fsync', side: 'joiner' } as const;
  const detail = `the p99 fsync latency of ${place} is ${formatMs(p99Ms)} (heartbeat interval ${timers.heartbeatMs} ms)`;
  if (p99Ms <= timers.heartbeatMs * FSYNC_WARN_PER_HEARTBEAT) return passCheck({ ...common, detail });
  const fix = `Move ${place} to a faster disk (SSD) or to a dedicated disk.`;
  const isFast = timers.heartbeatMs < TIMER_PROFILES.default.heartbeatMs;
  if (isFast && p99Ms > timers.heartbeatMs * FSYNC_PER_HEARTBEAT)
    return failCheck({ ...common, detail, fix, code: 'TIMER_PROFILE_UNSAFE' });
  return warnCheck({ ...common, detail, fix });
};

/** Returns the free bytes that a host needs to receive a database of this size. */
export const getJoinSpaceBytes = (dbSizeBytes: number): number =>
  FREE_SPACE_PER_DB * dbSizeBytes + FREE_SPACE_EXTRA_BYTES;

/**
 * Checks that each directory has enough free space. The same requirement applies to the directory for etcd's data and
 * to the directory for snapshots and set-aside data. `guestPause` describes how the join can pause the host's VMs. It
 * only causes a warning for an automatic rejoin, which restores the cluster's redundancy without an operator.
 */
export const evaluateFreeSpace = ({
  places,
  dbSizeBytes,
  guestPause = null,
  isRejoin = false,
}: {
  readonly places: readonly DiskSpace[];
  readonly dbSizeBytes: number;
  readonly guestPause?: { readonly detail: string; readonly fix: string } | null;
  readonly isRejoin?: boolean;
}): JoinCheck => {
  const common = { id: 'free-space', side: 'joiner' } as const;
  const neededBytes = getJoinSpaceBytes(dbSizeBytes);
  const free = places
    .map(({ place, freeBytes }) => `${formatMebibytes(freeBytes)} free${places.length > 1 ? ` in ${place}` : ''}`)
    .join(', ');
  const detail = `${free}; a ${formatMebibytes(dbSizeBytes)} database requires ${formatMebibytes(neededBytes)}`;
  const insufficient = places.filter(({ freeBytes }) => freeBytes < neededBytes);
  if (guestPause !== null && !isRejoin) return failCheck({ ...common, ...guestPause, code: 'JOIN_CHECK_FAILED' });
  if (insufficient.length === 0)
    return guestPause === null ? passCheck({ ...common, detail }) : warnCheck({ ...common, ...guestPause });
  const fix = `Free up disk space for ${insufficient.map(({ place }) => place).join(' and ')}, or use a different directory.`;
  return failCheck({ ...common, detail, fix, code: 'JOIN_CHECK_FAILED' });
};

export type DiskSpace = { readonly place: string; readonly freeBytes: number };

/** The result of a test connection. */
export type DialResult =
  | { readonly kind: 'ok'; readonly rttMs: number }
  | { readonly kind: 'refused' }
  | { readonly kind: 'timeout'; readonly afterMs: number }
  /** A host other than the joiner responded. */
  | { readonly kind: 'wrong-host' }
  | { readonly kind: 'failed'; readonly reason: string };

export type Dial = { readonly target: string; readonly result: DialResult };

/**
 * Evaluates test connections to one or more addresses. Only a majority must respond, so that a failed voter does not
 * prevent its replacement from joining.
 */
export const evaluateDial = ({
  id,
  side,
  dials,
}: {
  readonly id: Extract<CheckId, `dial-${string}`>;
  readonly side: Side;
  readonly dials: readonly Dial[];
}): JoinCheck => {
  const common = { id, side };
  const successfulRtts = dials.flatMap(({ result }) => (result.kind === 'ok' ? [result.rttMs] : []));
  const results = dials.map(({ target, result }) =>
    result.kind === 'ok' ? `${target} responded in ${formatMs(result.rttMs)}` : `${target} ${describeDial(result)}`,
  );
  const detail = results.join('; ') || 'there is no address to test';
  if (dials.length > 0 && successfulRtts.length === dials.length) return passCheck({ ...common, detail });
  if (successfulRtts.length > dials.length / 2)
    return warnCheck({
      ...common,
      detail,
      fix: 'Start the unreachable host, or allow this host to connect to its port.',
    });
  const isWrongHost = dials.some(({ result }) => result.kind === 'wrong-host');
  const unresolved = dials.find(({ result }) => result.kind === 'failed' && result.reason === 'dns')?.target;
  const fix = isWrongHost
    ? 'A different host uses this address. Correct etcd.peer_url or listeners.replica.advertise_url.'
    : unresolved !== undefined
      ? `${side === 'joiner' ? 'This host' : 'The replica that handles the join'} cannot resolve the hostname in ${unresolved}. Add the name to DNS or /etc/hosts, or use an IP address.`
      : `Connections ${side === 'joiner' ? 'from this host to the cluster' : 'from the cluster to this host'} fail. Check the address, and open the port in both directions.`;
  return failCheck({ ...common, detail, fix, code: 'JOIN_CHECK_FAILED' });
};

/**
 * Warns if the joiner must wait for another join. `position` starts at 1, and is null if no other host is joining.
 */
export const evaluateQueue = ({
  position,
  joining,
}: {
  readonly position: number | null;
  readonly joining: string | null;
}): JoinCheck => {
  const common = { id: 'queue', side: 'cluster' } as const;
  if (position === null) return passCheck({ ...common, detail: 'no other host is joining' });
  const detail = `${joining ?? 'another replica'} is joining, and this host is at position ${position} in the join queue`;
  return warnCheck({ ...common, detail, fix: 'No action is needed. The join continues automatically.' });
};

/**
 * Returns the failed check that comes first in `CHECK_IDS`, from either side, or null if none failed. The join reports
 * this failure.
 */
export const firstFailure = (checks: readonly JoinCheck[]): JoinCheck | null => {
  for (const id of CHECK_IDS) {
    const failed = checks.find((check) => check.id === id && check.verdict === 'fail');
    if (failed) return failed;
  }
  return null;
};

const describeDial = (result: Exclude<DialResult, { kind: 'ok' }>): string => {
  switch (result.kind) {
    case 'refused':
      return 'refused the connection';
    case 'timeout':
      return `did not respond within ${formatMs(result.afterMs)}`;
    case 'wrong-host':
      return 'belongs to a different host';
    case 'failed':
      return result.reason === 'dns' ? 'cannot be resolved' : `is unreachable: ${result.reason}`;
  }
};

const VERSION = /^v?(\d+)\.(\d+)\.\d+/;
const parseVersion = (text: string): { readonly major: number; readonly minor: number } | null => {
  const match = VERSION.exec(text);
  return match && { major: Number(match[1]), minor: Number(match[2]) };
};
const toReleaseSeries = (version: string): string => `${version.split('.').slice(0, 2).join('.')}.x`;
const formatMs = (ms: number): string => (ms < 10 ? `${Math.round(ms * 10) / 10} ms` : `${Math.round(ms)} ms`);
const formatMebibytes = (bytes: number): string => `${Math.ceil(bytes / 1_048_576)} MiB`;
