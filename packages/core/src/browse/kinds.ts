/**
 * The table of all record kinds that Quorate stores in etcd. Every new kind needs an entry, because the daemon's
 * `platform/store/keys.ts` builds keys only for the kinds listed here.
 *
 * An entry determines how records are shown and compared, whether they can be restored individually, how a cluster
 * restore treats them, and whether a change calls for a new backup.
 *
 * A record is identified by its path, which is its key relative to Quorate's root prefix ("access/users/01H…"). Foreign
 * keys, which belong to other applications, have the path "other:<key>".
 */

type KindTraits = {
  /**
   * The reason why a record cannot be restored individually, or null if it can. If this is absent, the record cannot be
   * restored because it is internal.
   */
  readonly refusal?: string | null;
  /**
   * Absent for user data. `news` marks status and history that the daemon writes for users to read. `own` marks the
   * daemon's internal state, which comparisons omit by default. Changes to either do not call for a new backup.
   */
  readonly is?: 'news' | 'own';
  /** How a cluster restore treats the records. If this is absent, they are restored from the snapshot unchanged. */
  readonly restored?: RestoreTreatment;
  /** The dotted paths of the fields that contain encrypted secrets or hashes of secrets. */
  readonly secrets?: readonly string[];
};
/**
 * How a cluster restore treats a record kind:
 * - `goes`: deleted, because it describes the replicas at the time of the snapshot
 * - `ends`: deleted, and also deleted when a restore is undone
 * - `expires`: deleted when its lease expires, or immediately if none of the original replicas serves the data
 * - `continues`: keeps its current contents, because history must not be rolled back
 */
export type RestoreTreatment = 'goes' | 'ends' | 'expires' | 'continues';

const CLUSTER_STATE_REASON = 'describes the current state of the cluster, so an older version cannot be restored';
const CREDENTIAL_REASON = 'is a credential that may have been revoked on purpose; create a new credential instead';
const PART_OF_USER_REASON = 'is restored together with its user record (access/users/…)';
const JOB_REASON = 'is a job that would run again if restored; enqueue a new job instead';
const HISTORY_REASON = 'is part of the history, which cannot be modified';
const FILES_ON_DISK_REASON = 'describes the files that are currently on disk';

const KINDS = {
  ca: { refusal: CLUSTER_STATE_REASON },
  'ca-rotation': { restored: 'goes' },
  'ca-rotation-reports': { is: 'own', restored: 'goes' },
  'cluster-key': { refusal: CLUSTER_STATE_REASON },
  'cluster-key-rotation': { restored: 'goes' },
  'cluster-key-rotation-reports': { is: 'own', restored: 'goes' },
  'ended-certificates': {},
  'recovery-kit': {},
  upgrade: { restored: 'goes' },
  'upgrade-program': { restored: 'goes' },
  restored: { refusal: CLUSTER_STATE_REASON },
  'outward/state': { is: 'news' },
  'outward/moved': { is: 'own', restored: 'ends' },
  'outward/place-mark': { is: 'own', restored: 'ends' },

  'access/users': { refusal: null },
  'access/credentials': {
    refusal: PART_OF_USER_REASON,
    secrets: ['password', 'secondFactor.sealed', 'secondFactor.recovery', 'pending.sealed', 'resetTag'],
  },
  'access/user-names': { refusal: PART_OF_USER_REASON },
  'access/oidc-subjects': { refusal: PART_OF_USER_REASON },
  'access/admins': { refusal: 'is derived from the roles of the users' },
  'access/setup': { refusal: CREDENTIAL_REASON, secrets: ['sha256'] },
  // A restore deletes all sessions, because some may have been revoked after the snapshot was created.
  'access/sessions': { refusal: CREDENTIAL_REASON, secrets: ['sha256', 'idToken'], restored: 'ends' },
  'access/api-tokens': { refusal: CREDENTIAL_REASON, secrets: ['sha256'] },
  'access/groups': { refusal: 'grants access to projects; use "quorate project grant" instead' },
  'access/account-pauses': { is: 'own' },
  'access/address-counts': { is: 'own' },
  'access/spent': { is: 'own' },

  replicas: { refusal: CLUSTER_STATE_REASON, is: 'news', restored: 'goes' },
  removals: { refusal: CLUSTER_STATE_REASON, is: 'own', restored: 'goes' },
  active: { is: 'own', restored: 'goes' },
  duties: {
    refusal: 'stores the current leader preference and maintenance state; use "quorate cluster member set" instead',
  },
  rejoins: { restored: 'expires' },
  'join-tokens': { refusal: CREDENTIAL_REASON, secrets: ['sha256'] },
  joins: { refusal: CLUSTER_STATE_REASON, restored: 'goes' },
  'join-admission': { refusal: CLUSTER_STATE_REASON, is: 'own', restored: 'goes' },
  'maintenance/corrupt': { is: 'news' },
  'maintenance/defragmenting': { is: 'own', restored: 'goes' },
  'maintenance/defragment-wishes': { is: 'own', restored: 'goes' },

  'alerts/channels': {
    refusal: 'is an alert channel that would receive alerts again if restored; use "quorate alert channel set" instead',
    secrets: ['sealed'],
  },
  'alerts/mutes': { is: 'own' },
  'alerts/incidents': { is: 'own', restored: 'goes' },
  events: { refusal: HISTORY_REASON, is: 'news', restored: 'continues' },
  audit: { refusal: HISTORY_REASON, restored: 'continues' },
  'audit-head': { refusal: HISTORY_REASON, is: 'own', restored: 'continues' },
  'audit-owed': { refusal: HISTORY_REASON, is: 'own', restored: 'continues' },
  'audit-anchor': { refusal: HISTORY_REASON, is: 'own', restored: 'continues' },
  once: { is: 'own', secrets: ['sealed'] },
  'once-running': { is: 'own' },

  'backups/policy': {
    refusal: 'is the backup policy, and restoring it could delete backups; use "quorate backup policy set" instead',
  },
  'backups/snapshots': { refusal: FILES_ON_DISK_REASON, is: 'news' },
  'backups/deletions': { refusal: FILES_ON_DISK_REASON, is: 'news' },
  'backups/states': { refusal: FILES_ON_DISK_REASON, is: 'own' },
  'backups/turn': { is: 'own', restored: 'goes' },
  'backups/continuous': { is: 'own', restored: 'goes' },
  'backups/continuous-turn': { is: 'own', restored: 'goes' },
  'backups/record-restores': { is: 'own' },
  'backups/record-undos': { is: 'own' },

  'kv/keys': {
    refusal:
      'would reuse a version number that clients have already seen; copy its value and use "quorate kv put" instead',
  },
  'kv/receipts': { is: 'own' },
  'kv/usage': { is: 'own' },

  'files/names': {
    refusal: 'refers to file contents that backups do not include; upload the file again with "quorate file put"',
  },
  // A restore deletes these markers, because the same contents may have been uploaded again after the snapshot.
  'files/deleted': { is: 'own', restored: 'ends' },

  'compute/vms': {
    refusal:
      'describes the current state of a node; a VM that still exists on its node is registered again automatically',
  },
  'compute/networks': {
    refusal: 'has an address range that another network may now use; use "quorate network create" instead',
  },
  'compute/network-rules': {
    refusal: 'may contain addresses that other hosts use now; set the rules again with "quorate network set-rules"',
  },
  'compute/vnis': { is: 'own' },
  'compute/pools': {
    refusal: 'is a storage pool, which must be checked on its nodes; create the pool again to access its volumes',
    secrets: ['encryptedSecret'],
  },
  'compute/vm-backups': {
    refusal: 'describes the current contents of a storage pool or bucket; use "quorate vm backup scan" instead',
    secrets: ['disks'],
  },
  'compute/backup-repositories': {
    refusal: 'describes the current contents of a storage pool or bucket; use "quorate vm backup scan" instead',
    secrets: ['password'],
  },
  'compute/ssh-keys': { refusal: CREDENTIAL_REASON },
  'compute/scans': { is: 'own' },
  'compute/images': {
    refusal: 'refers to an image file that backups do not include; use "quorate image create" instead',
  },
  'compute/project-deletions': { is: 'own' },
  'compute/projects': {
    refusal: 'grants pools, bridges and ports that other projects may use now; use "quorate project create" instead',
  },
  'compute/security-groups': {
    refusal: 'changes the firewall of running VMs; use "quorate security-group create" instead',
  },
  'compute/load-balancers': {
    refusal: 'has an address and a port that may be in use now; use "quorate load-balancer create" instead',
  },
  'compute/catalogs': {
    refusal: 'names a server that new VMs trust; check its URL, and use "quorate image catalog set" instead',
  },
  'compute/vm-backup-policies': {
    refusal: 'has a destination that must be checked; use "quorate vm backup policy create" instead',
  },
  'compute/deleted': { is: 'own' },
  'compute/turn': { is: 'own' },
  'compute/nodes': {
    refusal: 'authorizes the key of a node; a running node is registered again automatically',
    is: 'news',
  },
  'compute/status': { is: 'own', restored: 'goes' },
  'compute/claims': { is: 'own', restored: 'goes' },
  'compute/node-leases': { is: 'own', restored: 'goes' },
  'compute/claims-open': { is: 'own', restored: 'goes' },
  'compute/claims-closed': { is: 'own', restored: 'goes' },
  'compute/nodes-alive': { is: 'own', restored: 'goes' },

  schedules: { refusal: null },
  'jobs/queues': { refusal: null },
  'jobs/pages': { refusal: JOB_REASON },
  'jobs/ends': { refusal: JOB_REASON },
  'jobs/own': { refusal: JOB_REASON },
  'jobs/waiting': { refusal: JOB_REASON },
  'jobs/over': { refusal: JOB_REASON },
  'jobs/quarantined': { refusal: JOB_REASON },
  'jobs/log': {},
  'jobs/cancels': { is: 'own' },
  'jobs/claimed': { is: 'own' },
  'jobs/counts': { is: 'own' },
  'jobs/dependents': { is: 'own' },
  'jobs/due': { is: 'own' },
  'jobs/fence-offset': { is: 'own' },
  'jobs/freed': { is: 'own' },
  'jobs/lanes': { is: 'own' },
  'jobs/leases': { is: 'own' },
  'jobs/limits': { is: 'own' },
  'jobs/once': { is: 'own' },
  'jobs/open': { is: 'own' },
  'jobs/progress': { is: 'own' },
  'jobs/unique': { is: 'own' },
  // Once these records expire, other workers immediately take over the work.
  'jobs/workers': { is: 'own', restored: 'expires' },
} as const satisfies Readonly<Record<string, KindTraits>>;

export type StoredKind = keyof typeof KINDS;
/** The names of the kinds whose entries match the given traits. */
type KindsWith<Traits> = { [K in StoredKind]: (typeof KINDS)[K] extends Traits ? K : never }[StoredKind];
/**
 * The kinds that can be restored individually, because writing them directly to etcd is known to be safe. All other
 * kinds require a cluster restore.
 */
export type RestorableKind = KindsWith<{ readonly refusal: null }>;
/** All kinds except the daemon's internal state. */
export type ReadableKind = Exclude<StoredKind, KindsWith<{ readonly is: 'own' }>>;

const FOREIGN_KIND = 'other';
const FOREIGN_PREFIX = `${FOREIGN_KIND}:`;

const TRAITS_BY_KIND: ReadonlyMap<string, KindTraits> = new Map<string, KindTraits>([
  ...Object.entries(KINDS),
  [FOREIGN_KIND, { refusal: 'was not created by Quorate' }],
]);
/** The families that have several kinds, such as "access" and "jobs". */
const MULTI_KIND_FAMILIES: ReadonlySet<string> = new Set(
  [...TRAITS_BY_KIND.keys()].flatMap((kind) => (kind.includes('/') ? [kind.split('/', 1)[0] ?? ''] : [])),
);

/** Returns the table entry of a kind. The entry is empty for an unknown kind, such as one from a newer version. */
export const getKindTraits = (kind: string): KindTraits => TRAITS_BY_KIND.get(kind) ?? {};
/** Returns true if the kind is in the table of Quorate's own kinds. */
export const isStoredKind = (kind: string): kind is StoredKind => kind !== FOREIGN_KIND && TRAITS_BY_KIND.has(kind);
/** Returns the kinds whose traits satisfy the predicate, in table order. */
export const filterKinds = (predicate: (traits: KindTraits) => boolean): readonly StoredKind[] =>
  [...TRAITS_BY_KIND].flatMap(([kind, traits]) => (isStoredKind(kind) && predicate(traits) ? [kind] : []));

/** Returns the record path of a foreign key, which is a key outside of Quorate's root prefix. */
export const toForeignPath = (key: string): string => `${FOREIGN_PREFIX}${key}`;
/** Returns the etcd key of a foreign record, or null if the path belongs to Quorate. */
export const parseForeignKey = (path: string): string | null =>
  path.startsWith(FOREIGN_PREFIX) ? path.slice(FOREIGN_PREFIX.length) : null;

/** Returns the kind of a record, such as "access/users", "jobs/own", "events" or "other". */
export const getRecordKind = (path: string): string => {
  if (parseForeignKey(path) !== null) return FOREIGN_KIND;
  const [family = '', part] = path.split('/');
  return MULTI_KIND_FAMILIES.has(family) && part !== undefined ? `${family}/${part}` : family;
};

/** Returns the family of a record, which is the first segment of its path. Backup manifests count records by family. */
export const getRecordFamily = (path: string): string =>
  parseForeignKey(path) === null ? (path.split('/')[0] ?? '') : FOREIGN_KIND;

/**
 * Returns true if the kind holds the daemon's internal state, which changes constantly and is of no interest to users.
 */
export const isInternalKind = (kind: string): boolean => getKindTraits(kind).is === 'own';
