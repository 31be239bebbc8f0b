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

import { FOREIGN_KIND, parseForeignKey } from '../api/foreign-keys';
import { type KnownKind, RESOURCE_KINDS } from '../api/resource-kinds';

type KindTraits = {
  /**
   * The reason why a record cannot be restored individually, or null if it can. If this is absent, the record cannot be
   * restored because it is internal.
   */
  readonly rejection?: string | null;
  /**
   * Absent for user data. `status` marks status and history that the daemon writes for users to read. `internal` marks
   * the daemon's internal state, which comparisons omit by default. Changes to either do not call for a new backup.
   */
  readonly category?: 'status' | 'internal';
  /** How a cluster restore treats the records. If this is absent, they are restored from the snapshot unchanged. */
  readonly restored?: RestoreTreatment;
  /** The dotted paths of the fields that contain encrypted secrets or hashes of secrets. */
  readonly secrets?: readonly string[];
};
/**
 * How a cluster restore treats a record kind:
 * - `deleted`: deleted, because it describes the replicas at the time of the snapshot
 * - `always-deleted`: deleted, and also deleted when a restore is undone
 * - `expires`: deleted when its lease expires, or immediately if none of the original replicas serves the data
 * - `continues`: keeps its current contents, because history must not be rolled back
 */
export type RestoreTreatment = 'deleted' | 'always-deleted' | 'expires' | 'continues';

const CLUSTER_STATE_REASON = 'describes the current state of the cluster, so an older version cannot be restored';
const CREDENTIAL_REASON = 'is a credential that may have been revoked on purpose; create a new credential instead';
const PART_OF_USER_REASON = 'is restored together with its user record (access/users/…)';
const JOB_REASON = 'is a job that would run again if restored; enqueue a new job instead';
const HISTORY_REASON = 'is part of the history, which cannot be modified';
const FILES_ON_DISK_REASON = 'describes the files that are currently on disk';

const RESOURCE_RECORDS = Object.fromEntries(
  Object.values(RESOURCE_KINDS).map(({ plural, restoreRejection, storedSecrets }): [string, KindTraits] => [
    `compute/${plural}`,
    {
      rejection:
        restoreRejection ?? 'is a resource that must be validated again; create it with "quorate apply" instead',
      ...(storedSecrets && { secrets: storedSecrets }),
    },
  ]),
) as Readonly<Record<`compute/${KnownKind['plural']}`, { readonly rejection: string }>>;

const KINDS = {
  ca: { rejection: CLUSTER_STATE_REASON },
  'ca-rotation': { restored: 'deleted' },
  'ca-rotation-reports': { category: 'internal', restored: 'deleted' },
  'cluster-key': { rejection: CLUSTER_STATE_REASON },
  'cluster-key-rotation': { restored: 'deleted' },
  'cluster-key-rotation-reports': { category: 'internal', restored: 'deleted' },
  'revoked-certificates': {},
  'recovery-kit': {},
  'acme/settings': {
    rejection: 'would order certificates again if restored; use "quorate certificate acme set" instead',
    secrets: ['ciphertext'],
  },
  'acme/state': {
    rejection: CLUSTER_STATE_REASON,
    category: 'status',
    secrets: ['account.ciphertext', 'certificate.ciphertext'],
  },
  'acme/uploaded': {
    rejection: 'must be validated again; use "quorate certificate upload" instead',
    secrets: ['ciphertext'],
  },
  'acme/lock': { category: 'internal', restored: 'deleted' },
  restored: { rejection: CLUSTER_STATE_REASON },
  'restore-review/state': { rejection: CLUSTER_STATE_REASON },
  'restore-review/changes': { category: 'internal' },
  'restore-review/filters': { category: 'internal' },
  'restore-review/withheld': { category: 'internal' },
  'restore-review/gap': { category: 'internal' },
  'settings/cluster': {
    rejection: 'can change who may sign in and must be validated again; use "quorate settings set" instead',
    secrets: ['secrets'],
  },
  'settings/reports': { category: 'internal', restored: 'deleted' },
  'suspension/state': { category: 'status' },
  'suspension/moved': { category: 'internal', restored: 'always-deleted' },
  'suspension/destination-marker': { category: 'internal', restored: 'always-deleted' },

  'access/users': { rejection: null },
  'access/credentials': {
    rejection: PART_OF_USER_REASON,
    secrets: ['password', 'twoFactor.ciphertext', 'twoFactor.recovery', 'pending.ciphertext', 'resetTag'],
  },
  'access/user-names': { rejection: PART_OF_USER_REASON },
  'access/oidc-subjects': { rejection: PART_OF_USER_REASON },
  'access/admins': { rejection: 'is derived from the roles of the users' },
  'access/setup': { rejection: CREDENTIAL_REASON, secrets: ['sha256'] },
  // A restore deletes all sessions, because some may have been revoked after the snapshot was created.
  'access/sessions': { rejection: CREDENTIAL_REASON, secrets: ['sha256', 'idToken'], restored: 'always-deleted' },
  'access/api-tokens': { rejection: CREDENTIAL_REASON, secrets: ['sha256'] },
  'access/groups': { rejection: 'grants access to projects; use "quorate project grant" instead' },
  'access/account-lockouts': { category: 'internal' },
  'access/address-counts': { category: 'internal' },
  'access/used-nonces': { category: 'internal' },

  replicas: { rejection: CLUSTER_STATE_REASON, category: 'status', restored: 'deleted' },
  removals: { rejection: CLUSTER_STATE_REASON, category: 'internal', restored: 'deleted' },
  active: { category: 'internal', restored: 'deleted' },
  duties: {
    rejection: 'stores the current leader preference and maintenance state; use "quorate cluster member set" instead',
  },
  rejoins: { restored: 'expires' },
  'join-tokens': { rejection: CREDENTIAL_REASON, secrets: ['sha256'] },
  joins: { rejection: CLUSTER_STATE_REASON, restored: 'deleted' },
  'join-admission': { rejection: CLUSTER_STATE_REASON, category: 'internal', restored: 'deleted' },
  'maintenance/corrupt': { category: 'status' },
  'maintenance/defragmenting': { category: 'internal', restored: 'deleted' },
  'maintenance/defragment-requests': { category: 'internal', restored: 'deleted' },

  'alerts/channels': {
    rejection:
      'is an alert channel that would receive alerts again if restored; use "quorate alert channel set" instead',
    secrets: ['ciphertext'],
  },
  'alerts/mutes': { category: 'internal' },
  'alerts/incidents': { category: 'internal', restored: 'deleted' },
  events: { rejection: HISTORY_REASON, category: 'status', restored: 'continues' },
  audit: { rejection: HISTORY_REASON, restored: 'continues' },
  'audit-head': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  'audit-pending': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  'audit-anchor': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  'data-audit': { rejection: HISTORY_REASON, restored: 'continues' },
  'data-audit-head': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  'data-audit-pending': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  'data-audit-anchor': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  'denied-audit': { rejection: HISTORY_REASON, restored: 'continues' },
  'denied-audit-head': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  'denied-audit-pending': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  'denied-audit-anchor': { rejection: HISTORY_REASON, category: 'internal', restored: 'continues' },
  responses: { category: 'internal', secrets: ['ciphertext'] },
  'running-mutations': { category: 'internal' },
  receipts: { category: 'internal' },
  'budget-charges': { category: 'internal' },

  'backups/policy': {
    rejection: 'is the backup policy, and restoring it could delete backups; use "quorate backup policy set" instead',
  },
  'backups/snapshots': { rejection: FILES_ON_DISK_REASON, category: 'status' },
  'backups/deletions': { rejection: FILES_ON_DISK_REASON, category: 'status' },
  'backups/deleted': { rejection: FILES_ON_DISK_REASON, category: 'status' },
  'backups/states': { rejection: FILES_ON_DISK_REASON, category: 'internal' },
  'backups/lock': { category: 'internal', restored: 'deleted' },
  'backups/continuous': { category: 'internal', restored: 'deleted' },
  'backups/continuous-lock': { category: 'internal', restored: 'deleted' },
  'backups/record-restores': { category: 'internal' },
  'backups/record-undos': { category: 'internal' },

  'kv/keys': {
    rejection:
      'would reuse a version number that clients have already seen; copy its value and use "quorate kv put" instead',
  },
  'kv/commits': { category: 'internal' },
  'kv/overwritten': { category: 'internal' },
  'kv/turns': { category: 'internal' },
  'kv/usage': { category: 'internal' },

  'files/names': {
    rejection: 'refers to file contents that backups do not include; upload the file again with "quorate file put"',
  },
  // A restore deletes these markers, because the same contents may have been uploaded again after the snapshot.
  'files/deleted': { category: 'internal', restored: 'always-deleted' },

  ...RESOURCE_RECORDS,
  // Nodes join and report their facts without a user's request.
  'compute/nodes': { ...RESOURCE_RECORDS['compute/nodes'], category: 'status' },
  'compute/vnis': { category: 'internal' },
  'compute/vm-backups': {
    rejection: 'describes the current contents of a storage pool or bucket; use "quorate vm backup scan" instead',
    secrets: ['disks'],
  },
  'compute/backup-repositories': {
    rejection: 'describes the current contents of a storage pool or bucket; use "quorate vm backup scan" instead',
    secrets: ['password', 'nextPassword', 'keySalt', 'retainedBucket.ciphertext'],
  },
  'compute/ssh-keys': { rejection: CREDENTIAL_REASON },
  'compute/scans': { category: 'internal' },
  'compute/project-deletions': { category: 'internal' },
  'compute/catalogs': {
    rejection: 'names a server that new VMs trust; check its URL, and use "quorate image catalog set" instead',
  },
  'compute/operations': { category: 'internal' },
  'compute/deleted': { category: 'internal' },
  'compute/deleted-up-to': { category: 'internal' },
  'compute/placement-key': { category: 'internal', secrets: ['secret'] },
  'compute/backup-scans': { category: 'internal' },
  'compute/allocation-guard': { category: 'internal' },
  // Restored data must never power off a host.
  'compute/shutdown': { category: 'internal', restored: 'always-deleted' },
  'compute/status': { category: 'internal', restored: 'deleted' },
  'compute/claims': { category: 'internal', restored: 'deleted' },
  'compute/node-leases': { category: 'internal', restored: 'deleted' },
  'compute/claims-open': { category: 'internal', restored: 'deleted' },
  // The review of a restore copies these two kinds from the replaced data.
  'compute/ha-suspension': { category: 'internal' },
  'compute/ha-permits': { category: 'internal' },
  'compute/ha-reports': { category: 'internal', restored: 'deleted' },
  'compute/nodes-alive': { category: 'internal', restored: 'deleted' },

  'hosts/reports': { rejection: 'is a copy of what a host reports, and is updated automatically', category: 'status' },
  // A restored operation would reboot hosts again.
  'hosts/operation': { category: 'internal', restored: 'always-deleted' },
  'hosts/replacements': { rejection: CLUSTER_STATE_REASON },
  'hosts/storage': { rejection: 'refers to a running Ceph cluster; run "quorate storage attach" instead' },
  'hosts/lock': { category: 'internal', restored: 'always-deleted' },

  schedules: { rejection: null },
  'jobs/queues': { rejection: null },
  'jobs/pages': { rejection: JOB_REASON },
  'jobs/completions': { rejection: JOB_REASON },
  'jobs/standalone': { rejection: JOB_REASON },
  'jobs/waiting': { rejection: JOB_REASON },
  'jobs/finished': { rejection: JOB_REASON },
  'jobs/quarantined': { rejection: JOB_REASON },
  'jobs/log': {},
  'jobs/cancels': { category: 'internal' },
  'jobs/claimed': { category: 'internal' },
  'jobs/class-epoch': { category: 'internal' },
  'jobs/counts': { category: 'internal' },
  'jobs/decisions': { category: 'internal' },
  'jobs/dependents': { category: 'internal' },
  'jobs/due': { category: 'internal' },
  'jobs/evicted': { category: 'internal' },
  'jobs/eviction-horizon': { category: 'internal' },
  'jobs/failures': { category: 'internal' },
  'jobs/fence-offset': { category: 'internal' },
  'jobs/freed': { category: 'internal' },
  'jobs/history': { category: 'internal' },
  'jobs/lanes': { category: 'internal' },
  'jobs/limits': { category: 'internal' },
  'jobs/idempotency-keys': { category: 'internal' },
  'jobs/open': { category: 'internal' },
  'jobs/progress': { category: 'internal' },
  'jobs/unique': { category: 'internal' },
  'jobs/unreported': { category: 'internal' },
  'jobs/vacated': { category: 'internal' },
  // Once these records expire, other workers immediately take over the work.
  'jobs/workers': { category: 'internal', restored: 'expires' },
} as const satisfies Readonly<Record<string, KindTraits>>;

export type StoredKind = keyof typeof KINDS;
/** The names of the kinds whose entries match the given traits. */
type KindsWith<Traits> = { [K in StoredKind]: (typeof KINDS)[K] extends Traits ? K : never }[StoredKind];
/**
 * The kinds that can be restored individually, because writing them directly to etcd is known to be safe. All other
 * kinds require a cluster restore.
 */
export type RestorableKind = KindsWith<{ readonly rejection: null }>;
/** All kinds except the daemon's internal state. */
export type ReadableKind = Exclude<StoredKind, KindsWith<{ readonly category: 'internal' }>>;

const TRAITS_BY_KIND: ReadonlyMap<string, KindTraits> = new Map<string, KindTraits>([
  ...Object.entries(KINDS),
  [FOREIGN_KIND, { rejection: 'was not created by Quorate' }],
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

/** Returns the kind of a record, such as "access/users", "jobs/standalone", "events" or "other". */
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
export const isInternalKind = (kind: string): boolean => getKindTraits(kind).category === 'internal';
