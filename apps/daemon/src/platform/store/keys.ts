/**
 * Defines all etcd keys. Everything that Quorate stores is under one root, so that a snapshot can be read by kind. The
 * kinds are listed in `browse/kinds.ts` in `@quorate/core`, and STORED.md describes what each key holds.
 */
import type { AuditClass } from '@quorate/core/audit/entry';
import type { StoredKind } from '@quorate/core/browse/kinds';
import { encodeTime, getJobQueueId, getJobRank, newestFirst } from '@quorate/core/jobs/job-id';

const ROOT = '/quorate/v1';
const JOBS = `${ROOT}/jobs`;

/**
 * Returns the prefix and the key builder of a kind that stores one record per ID, which is all that most stores need.
 */
export const keysForKind = (kind: StoredKind) => ({
  prefix: `${ROOT}/${kind}/`,
  getKey: (id: string): string => `${ROOT}/${kind}/${id}`,
});

/** Returns the keys of the resources of one kind, by full name. `plural` is that of `defineKind`. */
export const keysForResource = (plural: string) => {
  const prefix = `${ROOT}/compute/${plural}/`;
  return { prefix, getKey: (name: string): string => `${prefix}${name}` };
};

/** Returns the keys of the statuses of the resources of one kind. */
export const keysForStatus = (plural: string) => {
  const prefix = `${ROOT}/compute/status/${plural}/`;
  return { prefix, getKey: (name: string): string => `${prefix}${name}` };
};

const AUDIT_KINDS = {
  security: 'audit',
  data: 'data-audit',
  'data-denied': 'denied-audit',
} as const satisfies Record<AuditClass, StoredKind>;

/** Returns the keys of one class of the audit log. All of them start with `root`. */
export const keysForAudit = (auditClass: AuditClass) => {
  const root = `${ROOT}/${AUDIT_KINDS[auditClass]}`;
  return {
    root,
    /** The entries by sequence number, zero-padded so that the keys sort in order. */
    entries: `${root}/`,
    entry: (seq: number): string => `${root}/${String(seq).padStart(16, '0')}`,
    /** The sequence number and hash of the newest entry. */
    head: `${root}-head`,
    /** The prefix of pending entries, which are stored but have no sequence number yet. */
    pending: `${root}-pending/`,
    /** Where the retained part of the chain starts. */
    anchor: `${root}-anchor`,
  };
};
export type AuditKeys = ReturnType<typeof keysForAudit>;

/** The keys of kinds that are a single record, or that are written in the same transaction as other kinds. */
export const keys = {
  root: `${ROOT}/`,
  /** The certificate of the cluster CA. Each replica compares it with its local file at startup. */
  ca: `${ROOT}/ca`,
  /** The ID of the key that encrypts secrets. Each replica compares it with its local key file at startup. */
  clusterKey: `${ROOT}/cluster-key`,
  /** When the latest recovery kit was created and which keys it covers. The kit's contents are never stored. */
  recoveryKit: `${ROOT}/recovery-kit`,
  /** The prefix of the records of the ACME or uploaded certificate. Every replica watches it. */
  acme: `${ROOT}/acme/`,
  acmeSettings: `${ROOT}/acme/settings`,
  acmeState: `${ROOT}/acme/state`,
  acmeUploaded: `${ROOT}/acme/uploaded`,
  acmeLock: `${ROOT}/acme/lock`,
  /** The space used by the user-facing key-value store. */
  kvUsage: `${ROOT}/kv/usage`,
  /** The versions of user-facing keys that the latest commit both wrote and replaced. Watchers read them. */
  kvOverwritten: `${ROOT}/kv/overwritten`,
  /** The prefix of the replicated files' records. The file contents are on the replicas' disks. */
  files: `${ROOT}/files/`,
  /** Holds the ID of the operation that started last. Every start compares it, so that starts cannot overlap. */
  lastOperationStart: `${ROOT}/operations/last-start`,
  /** Names the Ceph cluster of the replicated storage. */
  hostStorage: `${ROOT}/hosts/storage`,
  /** The prefix of users, sessions and tokens. Every replica watches and caches it (`modules/access`). */
  access: `${ROOT}/access/`,
  user: (id: string) => `${ROOT}/access/users/${id}`,
  credentials: (id: string) => `${ROOT}/access/credentials/${id}`,
  /** Holds the user's ID, and makes user names unique. */
  userName: (name: string) => `${ROOT}/access/user-names/${name}`,
  /** Holds the user's ID. `digest` is the hex SHA-256 of the OIDC issuer and subject. */
  oidcSubject: (digest: string) => `${ROOT}/access/oidc-subjects/${digest}`,
  /** The IDs of all administrators who can sign in. The key exists after setup, and the list is never empty. */
  admins: `${ROOT}/access/admins`,
  setup: `${ROOT}/access/setup`,
  sessions: `${ROOT}/access/sessions/`,
  session: (id: string) => `${ROOT}/access/sessions/${id}`,
  apiToken: (id: string) => `${ROOT}/access/api-tokens/${id}`,
  group: (id: string) => `${ROOT}/access/groups/${id}`,
  accountLockout: (id: string) => `${ROOT}/access/account-lockouts/${id}`,
  addressCount: (id: string) => `${ROOT}/access/address-counts/${id}`,
  /** Exists if a single-use secret has been used. */
  usedNonce: (id: string) => `${ROOT}/access/used-nonces/${id}`,
  joinTokens: `${ROOT}/join-tokens/`,
  joinToken: (id: string) => `${ROOT}/join-tokens/${id}`,
  joins: `${ROOT}/joins/`,
  join: (id: string) => `${ROOT}/joins/${id}`,
  /** Holds the ID of a join that is admitted and not yet finished. */
  admission: `${ROOT}/join-admission`,
  replicas: `${ROOT}/replicas/`,
  replica: (memberId: string) => `${ROOT}/replicas/${memberId}`,
  /** Exists while a replica holds the virtual IP. */
  active: `${ROOT}/active`,
  /** Replica roles: the preferred leader, witnesses and replicas in maintenance mode. */
  duties: `${ROOT}/duties`,
  /** Member removals in progress, by member ID. */
  removals: `${ROOT}/removals/`,
  removal: (memberId: string) => `${ROOT}/removals/${memberId}`,
  /** The prefix of all alert records. */
  alerts: `${ROOT}/alerts/`,
  events: `${ROOT}/events/`,
  event: (id: string) => `${ROOT}/events/${id}`,
  /** Stored responses for idempotency keys. */
  storedResponses: `${ROOT}/responses/`,
  storedResponse: (id: string) => `${ROOT}/responses/${id}`,
  /** Mutations that have started and are not yet recorded in the audit log. */
  runningMutations: `${ROOT}/running-mutations/`,
  runningMutation: (id: string) => `${ROOT}/running-mutations/${id}`,
  /** The results that mutations have stored with their writes. */
  receipt: (id: string) => `${ROOT}/receipts/${id}`,
  /** Job schedules, by name. */
  schedules: `${ROOT}/schedules/`,
  schedule: (name: string) => `${ROOT}/schedules/${name}`,
  /** Exists while a member is being defragmented. */
  defragmenting: `${ROOT}/maintenance/defragmenting`,
  /** The prefix of the cluster settings and of the replicas' reports about them. */
  settings: `${ROOT}/settings/`,
  clusterSettings: `${ROOT}/settings/cluster`,
  /** The prefix of all cluster backup records. */
  backups: `${ROOT}/backups/`,
  /** One record for each snapshot file on a replica's disk, by replica name and file name. */
  snapshots: `${ROOT}/backups/snapshots/`,
  replicaSnapshots: (replica: string) => `${ROOT}/backups/snapshots/${replica}/`,
  snapshot: (replica: string, name: string) => `${ROOT}/backups/snapshots/${replica}/${name}`,
  /** The cluster-wide backup policy. If it is absent, each replica uses its own configuration. */
  backupPolicy: `${ROOT}/backups/policy`,
  /** The backup status of each replica, by replica name. */
  backupStates: `${ROOT}/backups/states/`,
  backupState: (replica: string) => `${ROOT}/backups/states/${replica}`,
  /** A lock that a replica holds while it takes the cluster's snapshot. */
  backupLock: `${ROOT}/backups/lock`,
  /** The progress of the continuous backup. */
  continuous: `${ROOT}/backups/continuous`,
  /** A lock held by the replica that uploads the continuous backup. */
  continuousLock: `${ROOT}/backups/continuous-lock`,
  /** Snapshot files to delete, recorded while the replica that has the file was unavailable. */
  snapshotDeletions: `${ROOT}/backups/deletions/`,
  snapshotDeletion: (replica: string, name: string) => `${ROOT}/backups/deletions/${replica}/${name}`,
  /** The deleted snapshot files that are still recoverable, by location and by an ID that the location chooses. */
  deletedSnapshots: `${ROOT}/backups/deleted/`,
  /** Restores of individual records from a snapshot, by ID. The undo data has one part for each transaction. */
  recordRestores: `${ROOT}/backups/record-restores/`,
  recordRestore: (id: string) => `${ROOT}/backups/record-restores/${id}`,
  recordUndos: (id: string) => `${ROOT}/backups/record-undos/${id}/`,
  recordUndo: (id: string, part: number) => `${ROOT}/backups/record-undos/${id}/${String(part).padStart(6, '0')}`,
  /** The prefix of the records that control the cluster's external actions. */
  suspension: `${ROOT}/suspension/`,
  /** Whether external actions are suspended. If the key is absent, they are allowed. */
  suspensionState: `${ROOT}/suspension/state`,
  /** The latest markers that this cluster wrote to its backup destination, so that it can recognize its own uploads. */
  destinationMarker: `${ROOT}/suspension/destination-marker`,
  /** Replicas that now run on a different host, by member ID. A record remains until an unmoved replica has seen it. */
  movedReplicas: `${ROOT}/suspension/moved/`,
  movedReplica: (memberId: string) => `${ROOT}/suspension/moved/${memberId}`,
  /** The latest restore of this data. The first replica that serves the restored data writes it once. */
  restored: `${ROOT}/restored`,
  /** The review of the latest restore, with its changes and the old values that an administrator can roll back to. */
  reviewState: `${ROOT}/restore-review/state`,
  reviewChanges: (id: string) => `${ROOT}/restore-review/changes/${id}/`,
  reviewOffers: (id: string) => `${ROOT}/restore-review/offers/${id}/`,
  /** The revisions that were lost when this data was restored. */
  reviewGap: `${ROOT}/restore-review/gap`,
  /** The grants that a restore removed from the credential at `path`, and that were not revoked. */
  withheldGrants: (path: string) => `${ROOT}/restore-review/withheld/${path}`,
  /** The job queue. `modules/jobs/DESIGN.md` explains each key. */
  jobs: {
    root: `${JOBS}/`,
    fenceOffset: `${JOBS}/fence-offset`,
    pages: `${JOBS}/pages/`,
    /** A page is a batch of jobs that were submitted together. Pages sort oldest first. */
    page: (page: string) => `${JOBS}/pages/${page.slice(10)}/${getJobQueueId(page)}/${page}`,
    openPrefix: `${JOBS}/open/`,
    queueOpenPrefix: (queueId: string) => `${JOBS}/open/${queueId}/`,
    /** The entry of a claimable page or job. Entries sort in claim order. */
    open: (id: string) => `${JOBS}/open/${getJobQueueId(id)}/${getJobRank(id)}/${id}`,
    completionsPrefix: `${JOBS}/completions/`,
    /** The prefix of a page's completion records, each keyed by its first slot. Pages sort newest first. */
    pageCompletions: (page: string) =>
      `${JOBS}/completions/${newestFirst(page.slice(10))}/${getJobQueueId(page)}/${page}/`,
    /** A job that has its own record. */
    standalone: (id: string) => `${JOBS}/standalone/${id}`,
    waitingPrefix: `${JOBS}/waiting/`,
    /** A waiting job, or the entry of a page with delayed jobs. The keys sort oldest first, as pages do. */
    waiting: (id: string) => `${JOBS}/waiting/${id.slice(10, 25)}/${id}`,
    duePrefix: `${JOBS}/due/`,
    due: (atMs: number, id: string) => `${JOBS}/due/${encodeTime(atMs)}/${id}`,
    finishedPrefix: (phase: string) => `${JOBS}/finished/${phase}/`,
    /** A finished job. Jobs sort newest first within a phase. */
    finished: (phase: string, id: string) => `${JOBS}/finished/${phase}/${newestFirst(id.slice(10))}/${id}`,
    quarantinedPrefix: `${JOBS}/quarantined/`,
    quarantined: (id: string) => `${JOBS}/quarantined/${id}`,
    unreportedPrefix: `${JOBS}/unreported/`,
    /** The final state of a job, until its event has been recorded. */
    unreported: (atMs: number, id: string) => `${JOBS}/unreported/${encodeTime(atMs)}/${id}`,
    failuresPrefix: `${JOBS}/failures/`,
    /** The latest job of some recurring work, if that job failed. */
    failure: (digest: string) => `${JOBS}/failures/${digest}`,
    workers: `${JOBS}/workers/`,
    worker: (id: string) => `${JOBS}/workers/${id}`,
    claims: `${JOBS}/claimed/`,
    claim: (worker: string, seq: number) => `${JOBS}/claimed/${worker}/${encodeTime(seq)}`,
    cancels: `${JOBS}/cancels/`,
    cancel: (id: string) => `${JOBS}/cancels/${id}`,
    decisions: `${JOBS}/decisions/`,
    /** Whether an unfinished job with a commit point finishes or is undone. */
    decision: (id: string) => `${JOBS}/decisions/${id}`,
    queues: `${JOBS}/queues/`,
    queue: (queueId: string) => `${JOBS}/queues/${queueId}`,
    /** Updated whenever classes are marked for removal or removed. Every write of a channel compares it. */
    classEpoch: `${JOBS}/class-epoch`,
    /** Updated by every claim from a queue that has a cluster-wide concurrency limit. */
    limit: (queue: string) => `${JOBS}/limits/${queue}`,
    freedPrefix: `${JOBS}/freed/`,
    /** Updated when jobs of a queue with a cluster-wide concurrency limit finish. */
    freed: (queue: string) => `${JOBS}/freed/${queue}`,
    channels: `${JOBS}/lanes/`,
    channel: (channel: string) => `${JOBS}/lanes/${channel}`,
    counts: `${JOBS}/counts/`,
    channelCountsPrefix: (channel: string) => `${JOBS}/counts/${channel}/`,
    count: (channel: string, queueId: string) => `${JOBS}/counts/${channel}/${queueId}`,
    /** The index of a class's successful or unsuccessful jobs, in the order in which they finished. */
    history: (queueId: string, group: string) => `${JOBS}/history/${queueId}/${group}/`,
    tombstonesPrefix: `${JOBS}/vacated/`,
    /** Marks a job that has left its page, until its line has been erased. */
    tombstone: (id: string) => `${JOBS}/vacated/${id}`,
    /** The time of the last eviction from a class. */
    evicted: (queueId: string) => `${JOBS}/evicted/${queueId}`,
    /** Only the jobs that finished before this key was last written may be evicted. */
    evictionWatermark: `${JOBS}/eviction-horizon`,
    /** A job's log, in chunks that are keyed by the number of their first line. */
    logs: (id: string) => `${JOBS}/log/${id}/`,
    logChunk: (id: string, seq: number) => `${JOBS}/log/${id}/${encodeTime(seq)}`,
    /** The jobs that wait for each dependency. */
    dependents: `${JOBS}/dependents/`,
    dependentsPrefix: (dependency: string) => `${JOBS}/dependents/${dependency}/`,
    dependent: (dependency: string, id: string) => `${JOBS}/dependents/${dependency}/${id}`,
    /** The progress of a running job. */
    progress: (id: string) => `${JOBS}/progress/${id}`,
    unique: (digest: string) => `${JOBS}/unique/${digest}`,
    idempotencyKey: (digest: string) => `${JOBS}/idempotency-keys/${digest}`,
  },
} as const;
