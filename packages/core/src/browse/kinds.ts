/**
 * Every kind of record that is stored, and what is true of it: a new one is entered here. What is shown, compared, put back by itself, kept over a restore, and
 * worth another backup follows from its row; keys are made for no other kind (`platform/store/keys.ts` of the daemon).
 *
 * A record is named by its path, what its key says below the root ("access/users/01H…"); keys that are not Quorate's are named "other:<key>".
 */

type Kind = {
  /** Why a record of it is not put back from a snapshot by itself; null: it is. Absent: it is the daemon's own affair. */
  readonly refusal?: string | null;
  /**
   * `news`: written by the daemon for people to read, no reason for another backup. `own`: what it notes for itself, left out of comparisons as well, unless
   * asked for. Absent: what people said, or made.
   */
  readonly is?: 'news' | 'own';
  /** When the data of a snapshot take the place of those that are served. Absent: it is as it was in the snapshot. */
  readonly restored?: Fate;
  /** Fields with digests of secrets, or secrets that are sealed; dots lead into objects. */
  readonly secrets?: readonly string[];
};
/**
 * `goes`: it belongs to the replicas as they were. `ends`: it goes also when a restore is taken back. `expires`: it goes with its lease, at once where none of
 * the old replicas serve the data. `continues`: it stays as it is now, for what happened has happened.
 */
export type Fate = 'goes' | 'ends' | 'expires' | 'continues';

const OF_THE_CLUSTER = 'describes the current state of the cluster, so an older version cannot be restored';
const A_SECRET = 'is a credential that may have been revoked on purpose; create a new credential instead';
const WITH_ITS_USER = 'is restored together with its user record (access/users/…)';
const A_JOB = 'is a job that would run again if restored; enqueue a new job instead';
const HISTORY = 'is part of the history, which cannot be modified';
const ON_DISKS = 'describes the files that are currently on disk';

const KINDS = {
  ca: { refusal: OF_THE_CLUSTER },
  'ca-rotation': { restored: 'goes' },
  'ca-rotation-reports': { is: 'own', restored: 'goes' },
  'cluster-key': { refusal: OF_THE_CLUSTER },
  'cluster-key-rotation': { restored: 'goes' },
  'cluster-key-rotation-reports': { is: 'own', restored: 'goes' },
  'ended-certificates': {},
  'recovery-kit': {},
  upgrade: { restored: 'goes' },
  'upgrade-program': { restored: 'goes' },
  restored: { refusal: OF_THE_CLUSTER },
  'outward/state': { is: 'news' },
  'outward/moved': { is: 'own', restored: 'ends' },
  'outward/place-mark': { is: 'own', restored: 'ends' },

  'access/users': { refusal: null },
  'access/credentials': {
    refusal: WITH_ITS_USER,
    secrets: ['password', 'secondFactor.sealed', 'secondFactor.recovery', 'pending.sealed', 'resetTag'],
  },
  'access/user-names': { refusal: WITH_ITS_USER },
  'access/oidc-subjects': { refusal: WITH_ITS_USER },
  'access/admins': { refusal: 'is derived from the roles of the users' },
  'access/setup': { refusal: A_SECRET, secrets: ['sha256'] },
  // Some may have been ended since the snapshot was taken.
  'access/sessions': { refusal: A_SECRET, secrets: ['sha256', 'idToken'], restored: 'ends' },
  'access/api-tokens': { refusal: A_SECRET, secrets: ['sha256'] },
  'access/account-pauses': { is: 'own' },
  'access/address-counts': { is: 'own' },
  'access/spent': { is: 'own' },

  replicas: { refusal: OF_THE_CLUSTER, is: 'news', restored: 'goes' },
  removals: { refusal: OF_THE_CLUSTER, is: 'own', restored: 'goes' },
  active: { is: 'own', restored: 'goes' },
  duties: {
    refusal: 'stores the current leader preference and maintenance state; use "quorate cluster member set" instead',
  },
  rejoins: { restored: 'expires' },
  'join-tokens': { refusal: A_SECRET, secrets: ['sha256'] },
  joins: { refusal: OF_THE_CLUSTER, restored: 'goes' },
  'join-admission': { refusal: OF_THE_CLUSTER, is: 'own', restored: 'goes' },
  'maintenance/corrupt': { is: 'news' },
  'maintenance/defragmenting': { is: 'own', restored: 'goes' },
  'maintenance/defragment-wishes': { is: 'own', restored: 'goes' },

  'alerts/channels': {
    refusal: 'is an alert channel that would receive alerts again if restored; use "quorate alert channel set" instead',
    secrets: ['sealed'],
  },
  'alerts/mutes': { is: 'own' },
  'alerts/incidents': { is: 'own', restored: 'goes' },
  events: { refusal: HISTORY, is: 'news', restored: 'continues' },
  audit: { refusal: HISTORY, restored: 'continues' },
  'audit-head': { refusal: HISTORY, is: 'own', restored: 'continues' },
  'audit-owed': { refusal: HISTORY, is: 'own', restored: 'continues' },
  'audit-anchor': { refusal: HISTORY, is: 'own', restored: 'continues' },
  once: { is: 'own', secrets: ['sealed'] },
  'once-running': { is: 'own' },

  'backups/policy': {
    refusal: 'is the backup policy, and restoring it could delete backups; use "quorate backup policy set" instead',
  },
  'backups/snapshots': { refusal: ON_DISKS, is: 'news' },
  'backups/deletions': { refusal: ON_DISKS, is: 'news' },
  'backups/states': { refusal: ON_DISKS, is: 'own' },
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
  // The same bytes may have been put again since.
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
  'compute/pools': {
    refusal: 'is a storage pool, which must be checked on its nodes; create the pool again to access its volumes',
  },
  'compute/vm-backups': {
    refusal: 'describes the current contents of a storage pool or bucket; use "quorate vm backup scan" instead',
    secrets: ['disks'],
  },
  'compute/scans': { is: 'own' },
  'compute/images': {
    refusal: 'refers to an image file that backups do not include; use "quorate image create" instead',
  },
  'compute/deleted': { is: 'own' },
  'compute/turn': { is: 'own' },
  'compute/nodes': {
    refusal: 'authorizes the key of a node; a running node is registered again automatically',
    is: 'news',
  },
  'compute/claims': { is: 'own', restored: 'goes' },
  'compute/claims-open': { is: 'own', restored: 'goes' },
  'compute/claims-closed': { is: 'own', restored: 'goes' },
  'compute/nodes-alive': { is: 'own', restored: 'goes' },

  schedules: { refusal: null },
  'jobs/queues': { refusal: null },
  'jobs/pages': { refusal: A_JOB },
  'jobs/ends': { refusal: A_JOB },
  'jobs/own': { refusal: A_JOB },
  'jobs/live': { refusal: A_JOB },
  'jobs/waiting': { refusal: A_JOB },
  'jobs/over': { refusal: A_JOB },
  'jobs/quarantined': { refusal: A_JOB },
  'jobs/log': {},
  'jobs/cancels': { is: 'own' },
  'jobs/claimed': { is: 'own' },
  'jobs/claims': { is: 'own' },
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
  'jobs/wants': { is: 'own' },
  // Others take over at once what they had.
  'jobs/owners': { is: 'own', restored: 'expires' },
  'jobs/workers': { is: 'own', restored: 'expires' },
} as const satisfies Readonly<Record<string, Kind>>;

export type StoredKind = keyof typeof KINDS;
/** Kinds with a property of this value. */
type KindsWith<Fact> = { [K in StoredKind]: (typeof KINDS)[K] extends Fact ? K : never }[StoredKind];
/** What may be put back by itself: known to do no harm when it comes back behind the daemon's back. The whole state has a restore of its own. */
export type RestorableKind = KindsWith<{ readonly refusal: null }>;
/** What is not the daemon's own affair alone. */
export type ReadableKind = Exclude<StoredKind, KindsWith<{ readonly is: 'own' }>>;

const OTHER = 'other';
const OTHER_PREFIX = `${OTHER}:`;

const FACTS: ReadonlyMap<string, Kind> = new Map<string, Kind>([
  ...Object.entries(KINDS),
  [OTHER, { refusal: 'was not created by Quorate' }],
]);
/** Families with several kinds of records below them. */
const DIVIDED: ReadonlySet<string> = new Set(
  [...FACTS.keys()].flatMap((kind) => (kind.includes('/') ? [kind.split('/', 1)[0] ?? ''] : [])),
);

/** Nothing is known of a kind that a newer version stores. */
export const factsOf = (kind: string): Kind => FACTS.get(kind) ?? {};
export const isStoredKind = (kind: string): kind is StoredKind => kind !== OTHER && FACTS.has(kind);
/** In the order of the table. */
export const kindsThat = (has: (facts: Kind) => boolean): readonly StoredKind[] =>
  [...FACTS].flatMap(([kind, facts]) => (isStoredKind(kind) && has(facts) ? [kind] : []));

/** The path of a key that is not below the root. */
export const otherPath = (key: string): string => `${OTHER_PREFIX}${key}`;
/** The key behind such a path; null: the path of one of Quorate's own. */
export const otherKeyIn = (path: string): string | null =>
  path.startsWith(OTHER_PREFIX) ? path.slice(OTHER_PREFIX.length) : null;

/** "access/users", "jobs/live", "events", "other". */
export const kindOf = (path: string): string => {
  if (otherKeyIn(path) !== null) return OTHER;
  const [family = '', part] = path.split('/');
  return DIVIDED.has(family) && part !== undefined ? `${family}/${part}` : family;
};

/** The first part: what manifests count by. */
export const familyOf = (path: string): string => (otherKeyIn(path) === null ? (path.split('/')[0] ?? '') : OTHER);

/** Written all the time by the daemon itself, and telling nobody anything. */
export const isInternal = (kind: string): boolean => factsOf(kind).is === 'own';
