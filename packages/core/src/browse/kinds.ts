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
import { RETIRED_KINDS } from '../old-data/migrations';
import { advice, step, type Wording } from '../steps/advice';

type KindTraits = {
  /**
   * The reason why a record cannot be restored individually, or null if it can. If this is absent, the record cannot be
   * restored because it is internal.
   */
  readonly rejection?: Wording | null;
  /**
   * Absent for user data. `status` marks status and history that the daemon writes for users to read. `internal` marks
   * the daemon's internal state, which comparisons omit by default. Changes to either do not call for a new backup.
   */
  readonly category?: 'status' | 'internal';
  /** What a cluster restore does with the records. */
  readonly restored: RestoreTreatment;
  /** For `ask`: the top-level fields that Quorate updates without a user's request. They are not compared. */
  readonly statusFields?: readonly string[];
  /** For `ask`: true if VMs can depend on a record, so that a review may neither delete nor replace it. */
  readonly isUsedByVms?: true;
  /** The dotted paths of the fields that contain encrypted secrets or hashes of secrets. */
  readonly secrets?: readonly string[];
};
/**
 * What a cluster restore does with a record kind. **A kind that grants access, shares data or sends data out must not be
 * `old`.** If the newer data is lost, `newer`, `ask` and `merged` return the old value, and the review says so.
 *
 * - `old`: returns the value in the backup
 * - `newer`: keeps the newer value
 * - `ask`: keeps the newer value, unless an administrator rolls the record back in the review
 * - `merged`: combines both values with a rule in the daemon's `cluster-restore/review`, so that revocations stay
 * - `continues`: keeps the newer entries too, because history must not be rolled back
 * - `deleted`: deleted, because it describes the replicas at the time of the snapshot
 * - `always-deleted`: deleted, and also deleted when a restore is undone
 * - `expires`: deleted when its lease expires, or immediately if none of the original replicas serves the data
 */
export type RestoreTreatment =
  'old' | 'newer' | 'ask' | 'merged' | 'continues' | 'deleted' | 'always-deleted' | 'expires';

const CLUSTER_STATE_REASON = 'describes the current state of the cluster, so an older version cannot be restored';
const CREDENTIAL_REASON = 'is a credential that may have been revoked on purpose; create a new credential instead';
const PART_OF_USER_REASON = 'is restored together with its user record (access/users/…)';
const JOB_REASON = 'is a job that would run again if restored; enqueue a new job instead';
const HISTORY_REASON = 'is part of the history, which cannot be modified';
const FILES_ON_DISK_REASON = 'describes the files that are currently on disk';

const RESTORED_RESOURCES = {
  nodes: { restored: 'newer' },
  pools: { restored: 'ask', isUsedByVms: true },
  projects: { restored: 'ask', isUsedByVms: true },
  devices: { restored: 'ask', isUsedByVms: true },
  networks: { restored: 'ask', isUsedByVms: true },
  'security-groups': { restored: 'ask' },
  // A restore rolls back neither the files of images nor the disks of VMs.
  images: { restored: 'newer' },
  vms: { restored: 'newer' },
  'load-balancers': { restored: 'ask', statusFields: ['owner'] },
  'vm-backup-policies': { restored: 'ask' },
} as const satisfies Record<KnownKind['plural'], KindTraits>;

const RESOURCE_RECORDS = Object.fromEntries(
  Object.values(RESOURCE_KINDS).map(({ plural, restoreRejection, storedSecrets }): [string, KindTraits] => [
    `compute/${plural}`,
    {
      ...RESTORED_RESOURCES[plural],
      rejection:
        restoreRejection ??
        advice`is a resource that must be validated again; create it with ${step('apply-manifest')} instead`,
      ...(storedSecrets && { secrets: storedSecrets }),
    },
  ]),
) as Readonly<Record<`compute/${KnownKind['plural']}`, Pick<KindTraits, 'restored'> & { readonly rejection: Wording }>>;

const KINDS = {
  ca: { rejection: CLUSTER_STATE_REASON, restored: 'old' },
  'ca-rotation-reports': { category: 'internal', restored: 'deleted' },
  'cluster-key': { rejection: CLUSTER_STATE_REASON, restored: 'old' },
  'cluster-key-rotation-reports': { category: 'internal', restored: 'deleted' },
  'revoked-certificates': { restored: 'merged' },
  // A restore does not invalidate a kit that was created after the backup.
  'recovery-kit': { restored: 'newer' },
  'acme/settings': {
    rejection: advice`would order certificates again if restored; use ${step('set-up-acme')} instead`,
    secrets: ['ciphertext'],
    restored: 'ask',
  },
  'acme/state': {
    rejection: CLUSTER_STATE_REASON,
    category: 'status',
    secrets: ['account.ciphertext', 'certificate.ciphertext'],
    restored: 'newer',
  },
  'acme/uploaded': {
    rejection: advice`must be validated again; use ${step('upload-certificate')} instead`,
    secrets: ['ciphertext'],
    restored: 'ask',
  },
  'acme/lock': { category: 'internal', restored: 'deleted' },
  restored: { rejection: CLUSTER_STATE_REASON, restored: 'old' },
  'restore-review/state': { rejection: CLUSTER_STATE_REASON, restored: 'merged' },
  'restore-review/changes': { category: 'internal', restored: 'merged' },
  'restore-review/offers': { category: 'internal', restored: 'always-deleted', secrets: ['value'] },
  'restore-review/withheld': { category: 'internal', restored: 'merged' },
  'restore-review/gap': { category: 'internal', restored: 'merged' },
  'settings/cluster': {
    rejection: advice`can change who may sign in and must be validated again; use ${step('edit-settings')} instead`,
    secrets: ['secrets'],
    restored: 'newer',
  },
  'settings/reports': { category: 'internal', restored: 'deleted' },
  // The engine ends an open operation of an earlier generation as interrupted, and never runs it.
  'operations/open': { category: 'internal', restored: 'old' },
  'operations/ended': { category: 'internal', restored: 'old' },
  'operations/last-start': { category: 'internal', restored: 'old' },
  'suspension/state': { category: 'status', restored: 'old' },
  'suspension/moved': { category: 'internal', restored: 'always-deleted' },
  'suspension/destination-marker': { category: 'internal', restored: 'always-deleted' },

  'access/users': { rejection: null, restored: 'merged' },
  'access/credentials': {
    rejection: PART_OF_USER_REASON,
    secrets: ['password', 'twoFactor.ciphertext', 'twoFactor.recovery', 'pending.ciphertext', 'resetTag'],
    restored: 'merged',
  },
  'access/user-names': { rejection: PART_OF_USER_REASON, restored: 'merged' },
  'access/oidc-subjects': { rejection: PART_OF_USER_REASON, restored: 'merged' },
  'access/admins': { rejection: 'is derived from the roles of the users', restored: 'merged' },
  'access/setup': { rejection: CREDENTIAL_REASON, secrets: ['sha256'], restored: 'merged' },
  // A restore deletes all sessions, because some may have been revoked after the snapshot was created.
  'access/sessions': { rejection: CREDENTIAL_REASON, secrets: ['sha256', 'idToken'], restored: 'always-deleted' },
  'access/api-tokens': { rejection: CREDENTIAL_REASON, secrets: ['sha256'], restored: 'merged' },
  'access/groups': {
    rejection: advice`grants access to projects; use ${step('grant-project-role')} instead`,
    restored: 'merged',
  },
  'access/account-lockouts': { category: 'internal', restored: 'old' },
  'access/address-counts': { category: 'internal', restored: 'old' },
  'access/used-nonces': { category: 'internal', restored: 'merged' },

  replicas: { rejection: CLUSTER_STATE_REASON, category: 'status', restored: 'deleted' },
  removals: { rejection: CLUSTER_STATE_REASON, category: 'internal', restored: 'deleted' },
  active: { category: 'internal', restored: 'deleted' },
  duties: {
    rejection: advice`stores the current leader preference and maintenance state; use ${step('edit-member')} instead`,
    restored: 'old',
  },
  rejoins: { restored: 'expires' },
  'join-tokens': { rejection: CREDENTIAL_REASON, secrets: ['sha256'], restored: 'merged' },
  joins: { rejection: CLUSTER_STATE_REASON, restored: 'deleted' },
  'join-admission': { rejection: CLUSTER_STATE_REASON, category: 'internal', restored: 'deleted' },
  'maintenance/corrupt': { category: 'status', restored: 'old' },
  'maintenance/defragmenting': { category: 'internal', restored: 'deleted' },

  'alerts/channels': {
    rejection: advice`is an alert channel that would receive alerts again if restored; use ${step('edit-alert-channel')} instead`,
    secrets: ['ciphertext'],
    restored: 'ask',
    statusFields: ['failure'],
  },
  'alerts/mutes': { category: 'internal', restored: 'old' },
  'alerts/incident-log': { category: 'internal', restored: 'deleted' },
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
  responses: { category: 'internal', secrets: ['ciphertext'], restored: 'old' },
  'running-mutations': { category: 'internal', restored: 'old' },
  receipts: { category: 'internal', restored: 'old' },
  'budget-charges': { category: 'internal', restored: 'old' },

  'backups/policy': {
    rejection: advice`is the backup policy, and restoring it could delete backups; use ${step('edit-cluster-backup-policy')} instead`,
    restored: 'ask',
  },
  'backups/snapshots': { rejection: FILES_ON_DISK_REASON, category: 'status', restored: 'old' },
  'backups/deletions': { rejection: FILES_ON_DISK_REASON, category: 'status', restored: 'old' },
  'backups/deleted': { rejection: FILES_ON_DISK_REASON, category: 'status', restored: 'old' },
  'backups/states': { rejection: FILES_ON_DISK_REASON, category: 'internal', restored: 'old' },
  'backups/lock': { category: 'internal', restored: 'deleted' },
  'backups/continuous': { category: 'internal', restored: 'deleted' },
  'backups/continuous-lock': { category: 'internal', restored: 'deleted' },
  'backups/record-restores': { category: 'internal', restored: 'old' },
  'backups/record-undos': { category: 'internal', restored: 'old' },

  'kv/keys': {
    rejection: advice`would reuse a version number that clients have already seen; copy its value and use ${step('put-key')} instead`,
    restored: 'old',
  },
  'kv/commits': { category: 'internal', restored: 'old' },
  'kv/overwritten': { category: 'internal', restored: 'old' },
  'kv/turns': { category: 'internal', restored: 'old' },
  'kv/usage': { category: 'internal', restored: 'old' },

  'files/names': {
    rejection: advice`refers to file contents that backups do not include; upload the file again with ${step('upload-file')}`,
    restored: 'old',
  },
  // A restore deletes these markers, because the same contents may have been uploaded again after the snapshot.
  'files/deleted': { category: 'internal', restored: 'always-deleted' },

  ...RESOURCE_RECORDS,
  // Nodes join and report their facts without a user's request.
  'compute/nodes': { ...RESOURCE_RECORDS['compute/nodes'], category: 'status' },
  'compute/vnis': { category: 'internal', restored: 'newer' },
  'compute/vm-backups': {
    rejection: advice`describes the current contents of a storage pool or bucket; use ${step('scan-backups')} instead`,
    secrets: ['disks'],
    restored: 'old',
  },
  'compute/backup-repositories': {
    rejection: advice`describes the current contents of a storage pool or bucket; use ${step('scan-backups')} instead`,
    secrets: ['password', 'nextPassword', 'keySalt', 'retainedBucket.ciphertext'],
    restored: 'old',
  },
  'compute/ssh-keys': { rejection: CREDENTIAL_REASON, restored: 'merged' },
  'compute/scans': { category: 'internal', restored: 'old' },
  // These times keep the jobs, events and VM backups of a deleted project from a later project with the same name.
  'compute/project-deletions': { category: 'internal', restored: 'newer' },
  'compute/catalogs': {
    rejection: advice`names a server that new VMs trust; check its URL, and use ${step('edit-catalog')} instead`,
    restored: 'ask',
  },
  'compute/operations': { category: 'internal', restored: 'old' },
  'compute/deleted': { category: 'internal', restored: 'newer' },
  'compute/deleted-up-to': { category: 'internal', restored: 'newer' },
  'compute/backup-scans': { category: 'internal', restored: 'old' },
  'compute/allocation-guard': { category: 'internal', restored: 'old' },
  'compute/status': { category: 'internal', restored: 'deleted' },
  'compute/claims': { category: 'internal', restored: 'deleted' },
  'compute/node-leases': { category: 'internal', restored: 'deleted' },
  'compute/claims-open': { category: 'internal', restored: 'deleted' },
  'compute/ha-suspension': { category: 'internal', restored: 'merged' },
  'compute/ha-permits': { category: 'internal', restored: 'merged' },
  'compute/ha-reports': { category: 'internal', restored: 'deleted' },
  'compute/nodes-alive': { category: 'internal', restored: 'deleted' },

  'hosts/bmcs': {
    rejection: advice`controls the power of a server and must be tested again; use ${step('edit-bmc')} instead`,
    secrets: ['ciphertext'],
    restored: 'newer',
  },
  'hosts/reports': {
    rejection: 'is a copy of what a host reports, and is updated automatically',
    category: 'status',
    restored: 'old',
  },
  'hosts/storage': {
    rejection: advice`refers to a running Ceph cluster; run ${step('enable-storage', null, '--attach')} instead`,
    restored: 'newer',
  },

  schedules: { rejection: null, restored: 'ask', statusFields: ['doneMs', 'last', 'missedTicks', 'problem'] },
  'jobs/queues': { rejection: null, restored: 'old' },
  // The review asks before an unfinished webhook or command runs again.
  'jobs/pages': { rejection: JOB_REASON, restored: 'old' },
  'jobs/completions': { rejection: JOB_REASON, restored: 'old' },
  'jobs/standalone': { rejection: JOB_REASON, restored: 'old' },
  'jobs/waiting': { rejection: JOB_REASON, restored: 'old' },
  'jobs/finished': { rejection: JOB_REASON, restored: 'old' },
  'jobs/quarantined': { rejection: JOB_REASON, restored: 'old' },
  'jobs/log': { restored: 'old' },
  'jobs/cancels': { category: 'internal', restored: 'old' },
  'jobs/claimed': { category: 'internal', restored: 'old' },
  'jobs/class-epoch': { category: 'internal', restored: 'old' },
  'jobs/counts': { category: 'internal', restored: 'old' },
  'jobs/decisions': { category: 'internal', restored: 'old' },
  'jobs/dependents': { category: 'internal', restored: 'old' },
  'jobs/due': { category: 'internal', restored: 'old' },
  'jobs/evicted': { category: 'internal', restored: 'old' },
  'jobs/eviction-horizon': { category: 'internal', restored: 'old' },
  'jobs/failures': { category: 'internal', restored: 'old' },
  'jobs/fence-offset': { category: 'internal', restored: 'old' },
  'jobs/freed': { category: 'internal', restored: 'old' },
  'jobs/history': { category: 'internal', restored: 'old' },
  'jobs/lanes': { category: 'internal', restored: 'old' },
  'jobs/limits': { category: 'internal', restored: 'old' },
  'jobs/idempotency-keys': { category: 'internal', restored: 'old' },
  'jobs/open': { category: 'internal', restored: 'old' },
  'jobs/progress': { category: 'internal', restored: 'old' },
  'jobs/unique': { category: 'internal', restored: 'old' },
  'jobs/unreported': { category: 'internal', restored: 'old' },
  'jobs/vacated': { category: 'internal', restored: 'old' },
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
  [FOREIGN_KIND, { rejection: 'was not created by Quorate', restored: 'old' }],
]);
/** The families that have several kinds, such as "access" and "jobs". */
const MULTI_KIND_FAMILIES: ReadonlySet<string> = new Set(
  [...TRAITS_BY_KIND.keys()].flatMap((kind) => (kind.includes('/') ? [kind.split('/', 1)[0] ?? ''] : [])),
);

/** Returns the table entry of a kind. An unknown kind, such as one from a newer version, has no other traits than `old`. */
export const getKindTraits = (kind: string): KindTraits =>
  TRAITS_BY_KIND.get(kind) ?? { restored: 'old', ...(RETIRED_KINDS.includes(kind) && { category: 'internal' }) };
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
