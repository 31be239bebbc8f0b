/**
 * Types for the etcd client (`client.ts`) and the etcd child process (`process.ts`). Callers depend on a `Pick` of the
 * methods that they need. Keys are strings (ASCII in Quorate) and values are bytes. Revisions and IDs are bigints
 * because they can exceed 2^53.
 */
import type { LogTail } from '@quorate/kit/log-tail';

export type KeyValue = {
  readonly key: string;
  readonly value: Uint8Array;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  /** The lease that the key is attached to, or 0n if there is none. */
  readonly lease: bigint;
};

/** A condition of a transaction. */
export type Compare =
  | { readonly kind: 'create-revision'; readonly key: string; readonly equals: bigint }
  | { readonly kind: 'mod-revision'; readonly key: string; readonly equals: bigint }
  /** Holds if no key with the prefix was created after the revision. */
  | { readonly kind: 'none-created-after'; readonly prefix: string; readonly revision: bigint };

/** An operation of a transaction. */
export type Op =
  | { readonly kind: 'put'; readonly key: string; readonly value: Uint8Array; readonly lease?: bigint }
  /** With `through`, deletes all keys from `key` to `through`, inclusive. */
  | { readonly kind: 'delete'; readonly key: string; readonly through?: string }
  /** With `through`, returns the first key in the range from `key` to `through`, inclusive. */
  | { readonly kind: 'get'; readonly key: string; readonly through?: string };

export type TxnResult = {
  readonly succeeded: boolean;
  readonly revision: bigint;
  /** The results of the `get` operations in the branch that ran, in order. Null means that the key does not exist. */
  readonly gets: readonly (KeyValue | null)[];
};

export type RangeOptions = {
  readonly prefix: string;
  readonly limit?: number;
  /** The first key to return. It must start with the prefix. */
  readonly from?: string;
  /** The exclusive end of the range. It must start with the prefix and sort after `from`. */
  readonly before?: string;
  readonly order?: 'ascending' | 'descending';
  /** Reads from the local member only. The result may be stale, but the read works without quorum and on learners. */
  readonly serializable?: boolean;
  readonly keysOnly?: boolean;
  readonly revision?: bigint;
  /** Returns only keys that were modified after this revision. etcd still reads and counts all keys in the range. */
  readonly changedAfter?: bigint;
};
/** The result of a range read. `raftTerm` is the term of the latest entry that the member had applied. */
export type RangeResult = {
  readonly kvs: readonly KeyValue[];
  readonly more: boolean;
  readonly count: bigint;
  readonly revision: bigint;
  readonly raftTerm: bigint;
};

export type WatchEvent = { readonly kind: 'put' | 'delete'; readonly kv: KeyValue };
export type WatchBatch = { readonly revision: bigint; readonly events: readonly WatchEvent[] };

export type EtcdMember = {
  readonly id: bigint;
  /** Empty until the member has started for the first time. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
  /** True for a permanent learner. etcd has no such concept, so the daemon's membership module sets this field. */
  readonly isStandby?: boolean;
};

export type EtcdStatus = {
  readonly version: string;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly revision: bigint;
  readonly dbSizeBytes: bigint;
  readonly dbInUseBytes: bigint;
  /** The leader's member ID, or 0n if there is no leader. */
  readonly leaderId: bigint;
  readonly raftIndex: bigint;
  readonly raftTerm: bigint;
  readonly raftAppliedIndex: bigint;
  readonly isLearner: boolean;
  readonly errors: readonly string[];
};

export type Alarm = { readonly memberId: bigint; readonly kind: 'NOSPACE' | 'CORRUPT' };

/**
 * A hash of all keys, values and revisions up to a given revision. The hashes of two members are comparable only if
 * their `compactRevision` is equal.
 */
export type KvHash = { readonly memberId: bigint; readonly hash: number; readonly compactRevision: bigint };

export type CallOptions = {
  readonly signal?: AbortSignal;
  /** The timeout for the entire call, including retries. The default is 5,000 ms. */
  readonly timeoutMs?: number;
};

/**
 * A client for one etcd member.
 *
 * Methods throw an AppError with the code NO_LEADER, NO_QUORUM, TIMEOUT, ETCD_UNAVAILABLE, NO_SPACE, ETCD_CORRUPT,
 * LEARNER_READ_ONLY or CANCELLED. Membership methods can also throw MEMBER_NOT_FOUND, MEMBERSHIP_NOT_STABLE,
 * JOIN_QUEUED (too many learners) or JOIN_PEER_URL_TAKEN.
 *
 * A write that fails with TIMEOUT or ETCD_UNAVAILABLE may have been applied. Only the daemon's transaction commit
 * (`platform/store/txn.ts`) handles that case. On each error, `data.outcome` is 'not-applied' or 'unknown', and
 * `data.etcd` identifies etcd's reason (see `errors.ts`).
 */
export type EtcdClient = {
  readonly range: (options: RangeOptions, call?: CallOptions) => Promise<RangeResult>;
  readonly get: (key: string, call?: CallOptions & { readonly serializable?: boolean }) => Promise<KeyValue | null>;
  /** Runs `then` if all compares hold, and `otherwise` if not. The client never retries a transaction. */
  readonly txn: (
    txn: { readonly compares: readonly Compare[]; readonly then: readonly Op[]; readonly otherwise?: readonly Op[] },
    call?: CallOptions,
  ) => Promise<TxnResult>;
  /**
   * Yields batches of changes under a prefix, in order and without gaps, starting at `fromRevision` (default: now). The
   * watch resumes after a lost connection and ends when the signal aborts. On a learner, a watch without `fromRevision`
   * waits until it can be served, and other watches throw LEARNER_READ_ONLY.
   * @throws AppError `TIMEOUT` with `data.compactRevision` if the history was compacted. The caller must list again.
   */
  readonly watch: (options: {
    readonly prefix: string;
    readonly fromRevision?: bigint;
    readonly signal: AbortSignal;
  }) => AsyncIterable<WatchBatch>;
  /** Creates a lease. Pass `id` to recreate a lease that records refer to but that is missing from this database. */
  readonly leaseGrant: (ttlSeconds: number, call?: CallOptions & { readonly id?: bigint }) => Promise<bigint>;
  /** Returns the lease's remaining TTL in seconds, or null if the lease has expired. */
  readonly leaseTimeToLive: (lease: bigint, call?: CallOptions) => Promise<number | null>;
  /** Renews a lease once. A `ttlSeconds` of 0 means that the lease has expired. */
  readonly leaseKeepAliveOnce: (lease: bigint, call?: CallOptions) => Promise<{ readonly ttlSeconds: number }>;
  readonly leaseRevoke: (lease: bigint, call?: CallOptions) => Promise<void>;
  readonly memberList: (call?: CallOptions & { readonly linearizable?: boolean }) => Promise<readonly EtcdMember[]>;
  readonly memberAddLearner: (peerUrl: string, call?: CallOptions) => Promise<EtcdMember>;
  /** Returns false if the learner has not caught up yet, and true if it was promoted or is already a voter. */
  readonly memberPromote: (id: bigint, call?: CallOptions) => Promise<boolean>;
  readonly memberRemove: (id: bigint, call?: CallOptions) => Promise<void>;
  readonly memberUpdate: (id: bigint, peerUrl: string, call?: CallOptions) => Promise<void>;
  /** Transfers leadership. Any member other than the leader throws NO_LEADER with `data.etcd` set to 'not-leader'. */
  readonly moveLeader: (to: bigint, call?: CallOptions) => Promise<void>;
  /**
   * Discards the history before the revision on all members, and waits until this member has freed the space. Does
   * nothing if the revision is already compacted.
   * @throws AppError `CONFLICT` if the revision does not exist yet.
   */
  readonly compact: (revision: bigint, call?: CallOptions) => Promise<void>;
  /**
   * Returns the free space in this member's database to the file system. The member serves no requests meanwhile, which
   * takes several seconds per gigabyte.
   */
  readonly defragment: (call?: CallOptions) => Promise<void>;
  /** Returns this member's status. The call needs no leader, works on learners and is never retried. */
  readonly status: (call?: CallOptions) => Promise<EtcdStatus>;
  /** Lists active alarms. The request goes through Raft and needs a leader. Without one, use `status().errors`. */
  readonly alarms: (call?: CallOptions) => Promise<readonly Alarm[]>;
  /**
   * Disarms an alarm. An inactive alarm is not an error. A member that is still over its quota raises the alarm again
   * on the next write.
   */
  readonly disarm: (alarm: Alarm, call?: CallOptions) => Promise<void>;
  /**
   * Hashes this member's keys up to a revision. The call reads the entire database and needs no leader. If the revision
   * was compacted, etcd 3.5 silently returns the hash at the compaction revision, so callers must repeat the comparison
   * before they trust a mismatch.
   * @throws AppError `CONFLICT` (`data.etcd` is 'future-revision') if this member has not reached the revision.
   */
  readonly hashKv: (revision: bigint, call?: CallOptions) => Promise<KvHash>;
  readonly close: () => void;
};

/** The settings from which an etcd member's command line is built. Paths are absolute. */
export type EtcdFlags = {
  readonly binary: string;
  /** The version that the binary reports. Some flag names depend on it. */
  readonly version: string;
  readonly name: string;
  readonly dataDir: string;
  readonly peerUrl: string;
  readonly listenPeerUrl: string;
  readonly clientUrl: string;
  /** The Unix socket on which etcd serves metrics. See `resolveHttpSocket`. */
  readonly httpSocket?: string | undefined;
  readonly initialCluster: string;
  readonly initialClusterState: 'new' | 'existing';
  readonly clusterToken: string;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly quotaBackendBytes: number;
  /** If false, etcd skips its initial corruption check against the other members. The default is true. */
  readonly initialCorruptCheck?: boolean;
  /** If true, etcd defragments its database at startup. A learner cannot be defragmented at any other time. */
  readonly defragmentOnStart?: boolean;
  /** An HTTPS proxy for connections to members whose address has changed. The hosts in `direct` bypass the proxy. */
  readonly relay?: { readonly url: string; readonly direct: readonly string[] } | null;
  readonly peer: {
    readonly certFile: string;
    readonly keyFile: string;
    readonly caFile: string;
    readonly allowedCn: string;
    /** A certificate revocation list for peer certificates. */
    readonly crlFile?: string;
  };
  readonly client: { readonly certFile: string; readonly keyFile: string; readonly caFile: string };
};

/** Describes how an etcd process exited. `planned` is true if the daemon stopped the process. */
export type EtcdExit = {
  readonly code: number | null;
  readonly signal: string | null;
  readonly planned: boolean;
  readonly lastLines: readonly string[];
};

/** A running etcd child process. */
export type EtcdProcess = {
  readonly pid: number;
  readonly dataDir: string;
  /** Resolves when the process has exited. Never rejects. */
  readonly exited: Promise<EtcdExit>;
  /** Sends SIGTERM, and SIGKILL after `graceMs` (default 5,000). Idempotent. */
  readonly stop: (options?: { readonly graceMs?: number }) => Promise<EtcdExit>;
  /** The latest log lines, oldest first, formatted as "level message key=value". */
  readonly lastLines: () => readonly string[];
  /** The latest log lines in their original format. */
  readonly tail?: LogTail;
  /**
   * The highest applied Raft index from an "applied snapshot" log line, or null if there was none. This shows progress
   * before the client port opens.
   */
  readonly appliedIndexSeen: () => bigint | null;
};
