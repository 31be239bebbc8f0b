/**
 * What etcd's last words mean. etcd says why it cannot start in its log and nowhere else; like errors.ts for answers, this is
 * the only file that matches on those texts.
 */

import { SOUND_ETCD } from '@quorate/core/cluster/etcd-change';
import { formatDuration } from '@quorate/core/config/duration';
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { EtcdExit } from './api';

/** `data.reason` of a DATA_DIR_CORRUPT that only new data help against. */
export const DATA_DAMAGED = 'data-corrupt';

type Cause = {
  readonly text: RegExp;
  readonly reason: string;
  readonly code: ErrorCode;
  readonly message: string;
  /** Default: the remedy of the code. */
  readonly hint?: string;
  /** True when starting again can never help. */
  readonly permanent?: boolean;
  /** True when any other reason goes before: a removed member says both. */
  readonly isLast?: boolean;
};

/** First match wins; tried on the newest lines first. */
const causes = [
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
    isLast: true,
    code: 'ETCD_CHANGE_REFUSED',
    message:
      'the data contains outdated membership records from an older etcd version, and the installed version cannot start with them',
    hint: `Install etcd ${SOUND_ETCD} or a newer 3.5 release on every replica, one at a time. That version corrects the records within seconds. You can then upgrade to a later etcd version.`,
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
    reason: DATA_DAMAGED,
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

/** Of an etcd whose data are found to be damaged, whatever it said itself. */
export const damagedData = (why: string, lastLines: readonly string[]): AppError =>
  new AppError('DATA_DIR_CORRUPT', {
    message: `the etcd data directory is corrupt: ${why}`,
    data: { reason: DATA_DAMAGED, permanent: true, lastLines: lastLines.slice(-SHOWN_LINES) },
  });

/** All lines are searched for the reason; so many go along with the error. */
const SHOWN_LINES = 50;

/** Whether a member ended because it was removed from its cluster, by its last lines. */
export const saysRemoved = (lastLines: readonly string[]): boolean => findCause(lastLines)?.code === 'MEMBER_REMOVED';

/** Why an etcd that exited did not start. `data` = { reason, permanent, exitCode, signal, lastLines }. */
export const startFailure = (exit: EtcdExit): AppError => {
  // When another process kills etcd, the errors and warnings that etcd had survived are not the reason.
  const isKilled = exit.signal !== null && !exit.planned;
  const evidence = isKilled ? exit.lastLines.filter((line) => rank(line) === 0) : exit.lastLines;
  const cause = findCause(evidence);
  return new AppError(cause?.code ?? 'ETCD_START_FAILED', {
    message:
      cause?.message ??
      `${exit.signal === null ? `etcd exited with status ${exit.code}` : `etcd was terminated by ${exit.signal}`}${lastWords(evidence)}`,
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

/** What killed it, as it says itself: whoever reads the error may have no log at hand. Empty: it says nothing. */
const lastWords = (lines: readonly string[]): string => {
  const words = lines.findLast((line) => rank(line) === 0) ?? lines.findLast((line) => rank(line) === 1);
  return words === undefined ? '' : `: ${words}`;
};

/**
 * Why an etcd that runs does not serve. What it warns about may still pass, so nothing is permanent here. `data` = { reason, lastLines }.
 */
export const startDelay = (waitedMs: number, lastLines: readonly string[]): AppError => {
  const cause = findCause(lastLines);
  return new AppError('ETCD_START_FAILED', {
    message: `etcd started but did not become ready within ${formatDuration(waitedMs)}${cause ? `: ${cause.message}` : ''}`,
    hint:
      cause?.hint ??
      'A new cluster becomes ready when a majority of its initial members is running and reachable. Start the other members, and check their addresses, cluster tokens and certificates.',
    data: { reason: cause?.reason ?? 'not-in-time', lastLines },
  });
};

/** Causes are looked for in what killed etcd first, then in its errors, then in its warnings; newest first. Routine lines quote flags and prove nothing. */
const findCause = (lines: readonly string[]): Cause | undefined => {
  const telling = lines.filter((line) => !/^(info|debug) /.test(line)).reverse();
  const ranked = telling.sort((a, b) => rank(a) - rank(b));
  const found = ranked.flatMap((line) => causes.find((candidate) => candidate.text.test(line)) ?? []);
  return found.find((cause: Cause) => cause.isLast !== true) ?? found[0];
};

const rank = (line: string): number => {
  if (/^(fatal|panic|dpanic) |^panic:/.test(line)) return 0;
  return line.startsWith('error ') ? 1 : 2;
};
