/**
 * Determines from etcd's log why etcd failed to start. etcd reports the reason only in its log, and this is the only
 * file that matches on those messages.
 */

import { MIN_RECOMMENDED_ETCD } from '@quorate/core/cluster/etcd-change';
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import { formatDuration } from '@quorate/core/text/duration';
import type { EtcdExit } from './api';

/** The `data.reason` of a DATA_DIR_CORRUPT error that can be fixed only by replacing the data. */
export const DATA_CORRUPT_REASON = 'data-corrupt';

type Cause = {
  readonly text: RegExp;
  readonly reason: string;
  readonly code: ErrorCode;
  readonly message: string;
  /** Overrides the error code's default hint. */
  readonly hint?: string;
  /** True if a restart cannot help. */
  readonly permanent?: boolean;
  /** True if any other matching cause takes precedence. A removed member logs this cause as well as its removal. */
  readonly isFallback?: boolean;
};

/** The known causes. For each log line, the first match wins. */
const CAUSES = [
  {
    text: /invalid downgrade; server version is lower|version "[\d.]+" is not supported/,
    reason: 'older-etcd',
    code: 'ETCD_CHANGE_REFUSED',
    message: 'the data was written by a newer etcd version than the installed one',
    hint: 'Install the etcd version that last used this data, or a newer version.',
  },
  {
    text: /incompatible with current running cluster/,
    reason: 'other-etcd',
    code: 'ETCD_CHANGE_REFUSED',
    message: 'the installed etcd version is incompatible with the version of the other members',
    hint: 'Install the etcd version that the other replicas run.',
  },
  {
    text: /could not retrieve cluster information from the given URLs/,
    reason: 'others-away',
    code: 'ETCD_START_FAILED',
    message: 'a new etcd member must contact an existing member to start, but none is reachable',
    hint: 'Start the other replicas. This replica then starts automatically.',
  },
  {
    text: /too many learner members in cluster/,
    reason: 'stale-records',
    isFallback: true,
    code: 'ETCD_CHANGE_REFUSED',
    message:
      'the data contains outdated membership records from an older etcd version, and the installed version cannot start with them',
    hint: `Install etcd ${MIN_RECOMMENDED_ETCD} or a newer 3.5 release on every replica, one at a time. That version corrects the records within seconds. You can then upgrade to a later etcd version.`,
  },
  {
    text: /address already in use/,
    reason: 'address-in-use',
    code: 'ETCD_START_FAILED',
    message: 'etcd cannot listen because the address is already in use',
    hint: 'Stop the process that uses the port (find it with "ss -ltnp"), or set different ports in etcd.peer_url and etcd.client_url.',
  },
  {
    text: /cannot assign requested address/,
    reason: 'address-not-here',
    code: 'ETCD_START_FAILED',
    message: 'etcd cannot listen because the address is not assigned to this host',
    hint: 'Correct the host in etcd.peer_url and etcd.client_url.',
  },
  {
    text: /permanently removed from (the )?cluster|member has been (permanently )?removed/,
    reason: 'removed-from-cluster',
    code: 'MEMBER_REMOVED',
    message: 'this member was removed from its cluster',
    hint: 'A removed member cannot reuse its old data. Run "quorated join …", which moves the old data to the set-aside directory.',
    permanent: true,
  },
  {
    text: /flocked by another process|holding the file lock|file already locked/,
    reason: 'data-dir-in-use',
    code: 'ETCD_START_FAILED',
    message: 'another etcd process is using the same data directory',
    hint: 'Stop the other etcd process, or set a different data_dir.',
  },
  {
    text: /cluster ID mismatch|mismatch cluster ID|cluster-id-mismatch/i,
    reason: 'cluster-id-mismatch',
    code: 'ETCD_START_FAILED',
    message: 'the cluster ID of this member does not match that of its peers',
    hint: 'Check that etcd.cluster_token and etcd.initial_cluster are the same on all hosts. To move this host to the other cluster, run "quorated join".',
    permanent: true,
  },
  {
    text: /crc mismatch|walpb: |wal: (max entry size|file not found|slice bounds)|invalid database|snap: no available snapshot|failed to recover v3 backend|checksum error|page \d+ already freed|found data inconsistency with peers|failed initial corrupt|unexpected EOF.*wal|freepages: failed|assertion failed|cannot use none as id|raft log corrupted, truncated, or lost/,
    reason: DATA_CORRUPT_REASON,
    code: 'DATA_DIR_CORRUPT',
    message: 'the etcd data directory is corrupt',
    permanent: true,
  },
  {
    text: /no space left on device/,
    reason: 'disk-full',
    code: 'ETCD_START_FAILED',
    message: 'etcd cannot write: the disk is full',
    hint: 'Free up space on the disk that contains data_dir. etcd restarts automatically.',
  },
  {
    text: /read-only file system/,
    reason: 'read-only',
    code: 'ETCD_START_FAILED',
    message: 'etcd cannot write: the file system is read-only',
    hint: 'Run "dmesg" to check for disk errors, then remount the file system read-write. etcd restarts automatically.',
  },
  {
    text: /too many open files/,
    reason: 'file-limit',
    code: 'ETCD_START_FAILED',
    message: 'etcd reached its open file limit',
    hint: 'Raise the open file limit with LimitNOFILE= in the systemd unit, or with "ulimit -n" in a shell.',
  },
  {
    text: /permission denied|operation not permitted/,
    reason: 'permission',
    code: 'ETCD_START_FAILED',
    message: 'etcd does not have permission to use one of its files or ports',
    hint: 'Make the user that runs quorated the owner of data_dir. Ports below 1024 require the CAP_NET_BIND_SERVICE capability.',
  },
  {
    text: /member count is unequal|unmatched member while checking PeerURLs|has not been bootstrapped|couldn't find local name|has already been bootstrapped|missing from --initial-advertise-peer-urls/,
    reason: 'initial-cluster',
    code: 'ETCD_START_FAILED',
    message: 'etcd.initial_cluster does not match the members of the cluster',
    hint: 'Set the same etcd.initial_cluster on every host, with the exact peer URLs that the members use.',
  },
  {
    text: /x509|tls: |bad certificate|could not load cert|open \S+\.(crt|key|pem): /,
    reason: 'certificate',
    code: 'CERT_INVALID',
    message: 'etcd cannot load its TLS certificates',
  },
  {
    text: /--election-timeout\[|--heartbeat-interval\[|election timeout .* too/,
    reason: 'timers',
    code: 'ETCD_START_FAILED',
    message: 'etcd rejected the heartbeat interval or election timeout',
    hint: 'The election timeout must be at least five times the heartbeat interval, and at most 50 seconds.',
  },
] as const satisfies readonly Cause[];

/** Creates the error for corruption that was found by inspecting the data directory instead of the log. */
export const corruptDataError = (detail: string, lastLines: readonly string[]): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `the etcd data directory is corrupt: ${detail}`,
    data: { reason: DATA_CORRUPT_REASON, permanent: true, lastLines: lastLines.slice(-SHOWN_LINES) },
  });

/** The number of log lines that are attached to an error. All lines are searched for the cause. */
const SHOWN_LINES = 50;

/** Returns true if the log lines show that the member was removed from its cluster. */
export const logShowsRemoval = (lastLines: readonly string[]): boolean =>
  findCause(lastLines)?.code === 'MEMBER_REMOVED';

/** Creates the error for an etcd that exited. Its `data` is `{ reason, permanent, exitCode, signal, lastLines }`. */
export const toStartError = (exit: EtcdExit): AppError => {
  // When another process kills etcd, the errors and warnings that etcd had survived are not the reason.
  const isKilled = exit.signal !== null && !exit.planned;
  const evidence = isKilled ? exit.lastLines.filter((line) => severityRank(line) === 0) : exit.lastLines;
  const cause = findCause(evidence);
  return new AppError(cause?.code ?? 'ETCD_START_FAILED', {
    message:
      cause?.message ??
      `${exit.signal === null ? `etcd exited with status ${exit.code}` : `etcd was terminated by ${exit.signal}`}${formatLastError(evidence)}`,
    ...(cause?.hint === undefined ? {} : { hint: cause.hint }),
    data: {
      reason: cause?.reason ?? 'unknown',
      permanent: cause?.permanent ?? false,
      exitCode: exit.code,
      signal: exit.signal,
      lastLines: exit.lastLines.slice(-SHOWN_LINES),
    },
  });
};

/**
 * Formats the last fatal or error line as a message suffix, because the reader may not have access to the log. Returns
 * an empty string if there is no such line.
 */
const formatLastError = (lines: readonly string[]): string => {
  const errorLine =
    lines.findLast((line) => severityRank(line) === 0) ?? lines.findLast((line) => severityRank(line) === 1);
  return errorLine === undefined ? '' : `: ${errorLine}`;
};

/**
 * Creates the error for an etcd that is running but did not become ready. The problem may be temporary, so the error is
 * never marked as permanent. Its `data` is `{ reason, lastLines }`.
 */
export const toStartTimeoutError = (waitedMs: number, lastLines: readonly string[]): AppError => {
  const cause = findCause(lastLines);
  return new AppError('ETCD_START_FAILED', {
    message: `etcd started but did not become ready within ${formatDuration(waitedMs)}${cause ? `: ${cause.message}` : ''}`,
    hint:
      cause?.hint ??
      'A new cluster becomes ready when a majority of its initial members is running and reachable. Start the other members, and check their addresses, cluster tokens and certificates.',
    data: { reason: cause?.reason ?? 'not-in-time', lastLines },
  });
};

/**
 * Searches fatal lines first, then errors, then warnings, each from newest to oldest. Info and debug lines are ignored
 * because they quote flags, which would cause false matches.
 */
const findCause = (lines: readonly string[]): Cause | undefined => {
  const relevantLines = lines.filter((line) => !/^(info|debug) /.test(line)).reverse();
  const ranked = relevantLines.sort((a, b) => severityRank(a) - severityRank(b));
  const matches = ranked.flatMap((line) => CAUSES.find((candidate) => candidate.text.test(line)) ?? []);
  return matches.find((cause: Cause) => cause.isFallback !== true) ?? matches[0];
};

const severityRank = (line: string): number => {
  if (/^(fatal|panic|dpanic) |^panic:/.test(line)) return 0;
  return line.startsWith('error ') ? 1 : 2;
};
