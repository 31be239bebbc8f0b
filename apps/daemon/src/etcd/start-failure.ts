/**
 * What etcd's last words mean. etcd says why it cannot start in its log and nowhere else; like errors.ts for answers, this is
 * the only file that matches on those texts.
 */
import { SOUND_ETCD } from '@quorate/core/cluster/etcd-change';
import { AppError } from '@quorate/core/errors/app-error';
import type { ErrorCode } from '@quorate/core/errors/codes';
import type { EtcdExit } from './api';

/** `data.reason` of a DATA_DIR_DAMAGED that only new data help against. */
export const DATA_DAMAGED = 'data-damaged';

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
    message: 'the data are those of a newer etcd than this one',
    hint: 'Install the version of etcd again that served these data last, or one that is newer.',
  },
  {
    text: /incompatible with current running cluster/,
    reason: 'other-etcd',
    code: 'ETCD_CHANGE_REFUSED',
    message: 'the other members run another version of etcd than this one can join',
    hint: 'Install the version of etcd that the other replicas run.',
  },
  {
    text: /could not retrieve cluster information from the given URLs/,
    reason: 'others-away',
    code: 'ETCD_START_FAILED',
    message: 'none of the other members answers, and a new one has to ask them',
    hint: 'Start the other replicas: this one goes on by itself then.',
  },
  {
    text: /too many learner members in cluster/,
    reason: 'stale-records',
    isLast: true,
    code: 'ETCD_CHANGE_REFUSED',
    message: 'the data come from an etcd that did not record who was promoted, and this one goes by the records',
    hint: `Install etcd ${SOUND_ETCD} or a newer 3.5 on every replica first, one after the other. It corrects that within seconds; then a newer one can follow.`,
  },
  {
    text: /address already in use/,
    reason: 'address-in-use',
    code: 'ETCD_START_FAILED',
    message: 'etcd cannot listen: another process has the address',
    hint: 'Stop the process that listens there (ss -ltnp shows it), or set other ports in etcd.peer_url and etcd.client_url.',
  },
  {
    text: /cannot assign requested address/,
    reason: 'address-not-here',
    code: 'ETCD_START_FAILED',
    message: 'etcd cannot listen: the address is not one of this host',
    hint: 'Correct the host in etcd.peer_url and etcd.client_url.',
  },
  {
    text: /permanently removed from (the )?cluster|member has been (permanently )?removed/,
    reason: 'removed-from-cluster',
    code: 'MEMBER_REMOVED',
    message: 'this member was removed from its cluster',
    hint: 'It cannot come back with its old data. Join again: "quorated join …" sets the data aside.',
    permanent: true,
  },
  {
    text: /flocked by another process|holding the file lock|file already locked/,
    reason: 'data-dir-in-use',
    code: 'ETCD_START_FAILED',
    message: 'another etcd uses the same data directory',
    hint: 'Stop the other etcd, or set another data_dir.',
  },
  {
    text: /cluster ID mismatch|mismatch cluster ID|cluster-id-mismatch/i,
    reason: 'cluster-id-mismatch',
    code: 'ETCD_START_FAILED',
    message: 'the data of this member belongs to another cluster than its peers',
    hint: 'Compare etcd.cluster_token and etcd.initial_cluster on all hosts; to move this host to the other cluster, join it again.',
    permanent: true,
  },
  {
    text: /crc mismatch|walpb: |wal: (max entry size|file not found|slice bounds)|invalid database|snap: no available snapshot|failed to recover v3 backend|checksum error|page \d+ already freed|found data inconsistency with peers|failed initial corrupt|unexpected EOF.*wal|freepages: failed|assertion failed|cannot use none as id|raft log corrupted, truncated, or lost/,
    reason: DATA_DAMAGED,
    code: 'DATA_DIR_DAMAGED',
    message: 'the data directory of etcd is damaged',
    permanent: true,
  },
  {
    text: /no space left on device/,
    reason: 'disk-full',
    code: 'ETCD_START_FAILED',
    message: 'etcd cannot write: the disk is full',
    hint: 'Make room on the disk of data_dir. etcd starts again by itself.',
  },
  {
    text: /read-only file system/,
    reason: 'read-only',
    code: 'ETCD_START_FAILED',
    message: 'etcd cannot write: the file system is read-only',
    hint: 'See why ("dmesg": often the disk fails), and mount it writable again. etcd starts again by itself.',
  },
  {
    text: /too many open files/,
    reason: 'file-limit',
    code: 'ETCD_START_FAILED',
    message: 'etcd may not open as many files as it needs',
    hint: 'Raise the limit of open files (LimitNOFILE= in the unit, ulimit -n in a shell).',
  },
  {
    text: /permission denied|operation not permitted/,
    reason: 'permission',
    code: 'ETCD_START_FAILED',
    message: 'etcd may not use one of its files or ports',
    hint: 'Give data_dir to the user that runs quorated; ports below 1024 need a privilege.',
  },
  {
    text: /member count is unequal|unmatched member while checking PeerURLs|has not been bootstrapped|couldn't find local name|has already been bootstrapped|missing from --initial-advertise-peer-urls/,
    reason: 'initial-cluster',
    code: 'ETCD_START_FAILED',
    message: 'the list of first members does not fit the cluster',
    hint: 'Give every host the same etcd.initial_cluster, with exactly the peer URLs that the members use.',
  },
  {
    text: /x509|tls: |bad certificate|could not load cert|open \S+\.(crt|key|pem): /,
    reason: 'certificate',
    code: 'CERT_INVALID',
    message: 'etcd cannot use its certificates',
  },
  {
    text: /--election-timeout\[|--heartbeat-interval\[|election timeout .* too/,
    reason: 'timers',
    code: 'ETCD_START_FAILED',
    message: 'etcd refuses its timers',
    hint: 'The election timeout must be at least five heartbeats and at most 50,000 ms.',
  },
] as const satisfies readonly Cause[];

/** Of an etcd whose data are found to be damaged, whatever it said itself. */
export const damagedData = (why: string, lastLines: readonly string[]): AppError =>
  new AppError('DATA_DIR_DAMAGED', {
    message: `the data directory of etcd is damaged: ${why}`,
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
    message: cause?.message ?? `${exit.signal === null ? `etcd ended with status ${exit.code}` : `etcd was ended by ${exit.signal}`}${lastWords(evidence)}`,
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
    message: `etcd runs but did not serve within ${waitedMs} ms${cause ? `: ${cause.message}` : ''}`,
    hint:
      cause?.hint ??
      'A member of a new cluster serves once a majority of its first members runs and can be reached. Start the others; compare addresses, cluster tokens and certificates.',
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
