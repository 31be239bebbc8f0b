/**
 * The only place that knows key strings. Everything Quorate stores lies below one root, so that a snapshot can be read by kind; the kinds and what is true of
 * them stand in one table (`browse/kinds.ts` in core).
 */
import type { StoredKind } from '@quorate/core/browse/kinds';
import { newestFirst, parseJobId, queueIdIn, rankOf, timeText } from '@quorate/core/jobs/job-id';

const ROOT = '/quorate/v1';
const JOBS = `${ROOT}/jobs`;

/** Of a kind whose records lie side by side, each under its id: all that most stores need. */
export const keysIn = (kind: StoredKind) => ({
  prefix: `${ROOT}/${kind}/`,
  keyOf: (id: string): string => `${ROOT}/${kind}/${id}`,
});

/** Of kinds that are one record, or share transactions with others. */
export const keys = {
  root: `${ROOT}/`,
  /** Certificate of the cluster CA: compared with the file on every boot. */
  ca: `${ROOT}/ca`,
  /** Id of the key that secrets are sealed with: compared with the file on every boot. */
  clusterKey: `${ROOT}/cluster-key`,
  /** When the newest recovery kit was made, and what it opens; never anything of the kit. */
  recoveryKit: `${ROOT}/recovery-kit`,
  /** How much the keys of one's own take. */
  kvUsage: `${ROOT}/kv/usage`,
  /** Everything about files; their bytes lie on the replicas. */
  files: `${ROOT}/files/`,
  /** The newest replacing of the cluster CA. */
  caRotation: `${ROOT}/ca-rotation`,
  /** The newest upgrade of the programs on the hosts. */
  upgrade: `${ROOT}/upgrade`,
  /** Another Quorate that the cluster was given for its next upgrade; the archive itself lies on the replicas. */
  givenProgram: `${ROOT}/upgrade-program`,
  /** The newest replacing of the cluster key, the same way. */
  keyRotation: `${ROOT}/cluster-key-rotation`,
  /** Everything below is followed by every replica (modules/access/authentication/access-records.ts). */
  access: `${ROOT}/access/`,
  user: (id: string) => `${ROOT}/access/users/${id}`,
  credentials: (id: string) => `${ROOT}/access/credentials/${id}`,
  /** Holds the id of the user; makes names unique. */
  userName: (name: string) => `${ROOT}/access/user-names/${name}`,
  /** Holds the id of the user; `digest` is the SHA-256 of issuer and subject, hex. */
  oidcSubject: (digest: string) => `${ROOT}/access/oidc-subjects/${digest}`,
  /** Ids of all administrators who may sign in: exists once set-up is done, never empty. */
  admins: `${ROOT}/access/admins`,
  setup: `${ROOT}/access/setup`,
  sessions: `${ROOT}/access/sessions/`,
  session: (id: string) => `${ROOT}/access/sessions/${id}`,
  apiToken: (id: string) => `${ROOT}/access/api-tokens/${id}`,
  accountPause: (id: string) => `${ROOT}/access/account-pauses/${id}`,
  addressCount: (id: string) => `${ROOT}/access/address-counts/${id}`,
  /** Exists when a secret that is good once was used. */
  spent: (id: string) => `${ROOT}/access/spent/${id}`,
  joinTokens: `${ROOT}/join-tokens/`,
  joinToken: (id: string) => `${ROOT}/join-tokens/${id}`,
  joins: `${ROOT}/joins/`,
  join: (id: string) => `${ROOT}/joins/${id}`,
  /** Holds the id of the one join that is admitted and not finished. */
  admission: `${ROOT}/join-admission`,
  replicas: `${ROOT}/replicas/`,
  replica: (memberId: string) => `${ROOT}/replicas/${memberId}`,
  /** Exists while a replica holds the address of the cluster. */
  active: `${ROOT}/active`,
  /** Who is to lead, and who is under maintenance. */
  duties: `${ROOT}/duties`,
  /** Removals under way, by the id of the member. */
  removals: `${ROOT}/removals/`,
  removal: (memberId: string) => `${ROOT}/removals/${memberId}`,
  /** Everything about alerts. */
  alerts: `${ROOT}/alerts/`,
  events: `${ROOT}/events/`,
  event: (id: string) => `${ROOT}/events/${id}`,
  /** Entries of the audit log by their number, padded so that they sort by it. */
  audit: `${ROOT}/audit/`,
  auditEntry: (seq: number) => `${ROOT}/audit/${String(seq).padStart(16, '0')}`,
  /** Number and hash of the newest entry. */
  auditHead: `${ROOT}/audit-head`,
  /** Entries that are written and have no number yet. */
  auditOwed: `${ROOT}/audit-owed/`,
  auditOwedEntry: (id: string) => `${ROOT}/audit-owed/${id}`,
  /** Where the kept part of the log begins. */
  auditAnchor: `${ROOT}/audit-anchor`,
  /** First answers to idempotency keys. */
  once: `${ROOT}/once/`,
  onceAnswer: (id: string) => `${ROOT}/once/${id}`,
  /** Mutations that have begun and are not recorded yet. */
  onceRunning: `${ROOT}/once-running/`,
  onceMutation: (id: string) => `${ROOT}/once-running/${id}`,
  /** Jobs that come again, by name. */
  schedules: `${ROOT}/schedules/`,
  schedule: (name: string) => `${ROOT}/schedules/${name}`,
  /** Exists while a member is being defragmented. */
  defragmenting: `${ROOT}/maintenance/defragmenting`,
  /** Members that shall be defragmented, by id, while somebody waits for it. */
  defragmentWishes: `${ROOT}/maintenance/defragment-wishes/`,
  defragmentWish: (memberId: string) => `${ROOT}/maintenance/defragment-wishes/${memberId}`,
  /** Everything about backups. */
  backups: `${ROOT}/backups/`,
  /** Snapshots on the disks of replicas: one record for each file, by the name of the replica and of the file. */
  snapshots: `${ROOT}/backups/snapshots/`,
  snapshotsOf: (replica: string) => `${ROOT}/backups/snapshots/${replica}/`,
  snapshot: (replica: string, name: string) => `${ROOT}/backups/snapshots/${replica}/${name}`,
  /** The policy that holds for the whole cluster; absent: each replica goes by its configuration. */
  backupPolicy: `${ROOT}/backups/policy`,
  /** How backups go on each replica, by its name. */
  backupStates: `${ROOT}/backups/states/`,
  backupState: (replica: string) => `${ROOT}/backups/states/${replica}`,
  /** Exists while a replica takes the one snapshot for the cluster. */
  backupTurn: `${ROOT}/backups/turn`,
  /** How far the continuous copy is. */
  continuous: `${ROOT}/backups/continuous`,
  /** Exists while a replica brings it. */
  continuousTurn: `${ROOT}/backups/continuous-turn`,
  /** Files that shall be deleted by the replica that has them, while it was not there. */
  snapshotDeletions: `${ROOT}/backups/deletions/`,
  snapshotDeletion: (replica: string, name: string) => `${ROOT}/backups/deletions/${replica}/${name}`,
  /** Single records that were put back from a snapshot, by the id of the act, and what is needed to undo it: a part for each transaction. */
  recordRestores: `${ROOT}/backups/record-restores/`,
  recordRestore: (id: string) => `${ROOT}/backups/record-restores/${id}`,
  recordUndos: (id: string) => `${ROOT}/backups/record-undos/${id}/`,
  recordUndo: (id: string, part: number) => `${ROOT}/backups/record-undos/${id}/${String(part).padStart(6, '0')}`,
  /** Whether this cluster acts outside of itself: everything about it. */
  outward: `${ROOT}/outward/`,
  /** Absent: it does, as it always did. */
  outwardState: `${ROOT}/outward/state`,
  /** What this cluster wrote last into the place where its copies lie, to know it again. */
  placeMark: `${ROOT}/outward/place-mark`,
  /** Replicas that run on another machine than before, by member id, until one that does not has seen them. */
  movedReplicas: `${ROOT}/outward/moved/`,
  movedReplica: (memberId: string) => `${ROOT}/outward/moved/${memberId}`,
  /** The newest restore of this data: written once, by the first replica that served with it. */
  restored: `${ROOT}/restored`,
  /** The job queue; what each key means is told in modules/jobs/DESIGN.md. */
  jobs: {
    root: `${JOBS}/`,
    fenceOffset: `${JOBS}/fence-offset`,
    pages: `${JOBS}/pages/`,
    /** Oldest first. */
    page: (page: string) => `${JOBS}/pages/${page.slice(10)}/${queueIdIn(page)}/${page}`,
    opens: `${JOBS}/open/`,
    opensOf: (queueId: string) => `${JOBS}/open/${queueId}/`,
    /** Of a page or a job, in the order of claiming. */
    open: (id: string) => `${JOBS}/open/${queueIdIn(id)}/${rankOf(id)}/${id}`,
    endings: `${JOBS}/ends/`,
    /** Newest first, as `over`; below it each under its first slot. */
    ends: (page: string) => `${JOBS}/ends/${newestFirst(page.slice(10))}/${queueIdIn(page)}/${page}/`,
    own: (id: string) => `${JOBS}/own/${id}`,
    /** Where versions before 0.3.0 keep jobs that may be claimed or run, by shard, queue and rank. */
    lives: `${JOBS}/live/`,
    shard: (shard: string) => `${JOBS}/live/${shard}/`,
    shardQueue: (shard: string, queueId: string) => `${JOBS}/live/${shard}/${queueId}/`,
    live: (id: string) => {
      const { shard = '', queueId = '', rank = '' } = parseJobId(id) ?? {};
      return `${JOBS}/live/${shard}/${queueId}/${rank}`;
    },
    /** The id of the job that such a key belongs to. */
    idOfLive: (key: string) => {
      const [shard = '', queueId = '', rank = ''] = key.slice(`${JOBS}/live/`.length).split('/');
      return `${queueId}${shard}${rank}`;
    },
    waitings: `${JOBS}/waiting/`,
    waiting: (id: string) => `${JOBS}/waiting/${id}`,
    dues: `${JOBS}/due/`,
    due: (atMs: number, id: string) => `${JOBS}/due/${timeText(atMs)}/${id}`,
    overs: (phase: string) => `${JOBS}/over/${phase}/`,
    /** Newest first within a phase. */
    over: (phase: string, id: string) => `${JOBS}/over/${phase}/${newestFirst(id.slice(10))}/${id}`,
    quarantines: `${JOBS}/quarantined/`,
    quarantined: (id: string) => `${JOBS}/quarantined/${id}`,
    owner: (shard: string) => `${JOBS}/owners/${shard}`,
    workers: `${JOBS}/workers/`,
    worker: (id: string) => `${JOBS}/workers/${id}`,
    /** Claims of both sorts. */
    claims: `${JOBS}/claim`,
    claimed: `${JOBS}/claimed/`,
    /** Of jobs in `live/`, as versions before 0.3.0 read and write them. */
    olderClaims: `${JOBS}/claims/`,
    claim: (worker: string, seq: number, isOlder = false) =>
      `${JOBS}/${isOlder ? 'claims' : 'claimed'}/${worker}/${timeText(seq)}`,
    cancels: `${JOBS}/cancels/`,
    cancel: (id: string) => `${JOBS}/cancels/${id}`,
    queues: `${JOBS}/queues/`,
    queue: (queueId: string) => `${JOBS}/queues/${queueId}`,
    /** Changed by each claim of a queue whose jobs are limited cluster-wide. */
    limit: (queue: string) => `${JOBS}/limits/${queue}`,
    freeds: `${JOBS}/freed/`,
    /** Changed when jobs of such a queue have ended. */
    freed: (queue: string) => `${JOBS}/freed/${queue}`,
    lane: (lane: string) => `${JOBS}/lanes/${lane}`,
    counts: `${JOBS}/counts/`,
    countsOf: (lane: string) => `${JOBS}/counts/${lane}/`,
    /** `bucket` is "live", or names the hour whose lease the count ends with. */
    count: (lane: string, queueId: string, bucket: string) => `${JOBS}/counts/${lane}/${queueId}/${bucket}`,
    lease: (bucket: string) => `${JOBS}/leases/${bucket}`,
    /** What a job says: chunks of lines by the number of their first one. */
    logs: (id: string) => `${JOBS}/log/${id}/`,
    logChunk: (id: string, seq: number) => `${JOBS}/log/${id}/${timeText(seq)}`,
    /** Who waits for whom. */
    dependents: `${JOBS}/dependents/`,
    dependentsOf: (dependency: string) => `${JOBS}/dependents/${dependency}/`,
    dependent: (dependency: string, id: string) => `${JOBS}/dependents/${dependency}/${id}`,
    /** How far a running job is. */
    progress: (id: string) => `${JOBS}/progress/${id}`,
    unique: (digest: string) => `${JOBS}/unique/${digest}`,
    once: (digest: string) => `${JOBS}/once/${digest}`,
  },
} as const;
