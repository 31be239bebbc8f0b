/** Generates docs/reference/errors.md, which lists every error code with its HTTP status, tRPC code and exit status. */
import { type ErrorCode, errorTable } from '@quorate/core/errors/codes';

export const renderErrorReference = (): string => {
  const rows = Object.entries(errorTable)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(
      ([code, row]) =>
        `| \`${code}\` | ${row.http} | \`${row.trpc}\` | ${row.exit} | ${String(row.remedy).replaceAll('|', '\\|').replaceAll('<', '&lt;')}${renderDetailsLink(code)} |`,
    );
  return `${[INTRODUCTION, ['| Code | HTTP status | tRPC code | Exit status | What to do |', '|---|--:|---|--:|---|', ...rows].join('\n')].join('\n\n')}\n`;
};

/** Links from error codes to the documentation pages that explain them in more detail. */
const DETAIL_LINKS: readonly { readonly page: string; readonly codes: readonly ErrorCode[] }[] = [
  { page: 'troubleshooting/failed-join.md#invalid-join-token', codes: ['JOIN_TOKEN_INVALID', 'JOIN_TOKEN_EXHAUSTED'] },
  { page: 'troubleshooting/failed-join.md#ca-fingerprint-mismatch', codes: ['JOIN_FINGERPRINT_MISMATCH'] },
  {
    page: 'troubleshooting/failed-join.md#network-problems',
    codes: ['JOIN_UNREACHABLE', 'JOIN_CHECK_FAILED', 'LISTEN_FAILED'],
  },
  {
    page: 'troubleshooting/failed-join.md#name-or-peer-url-already-in-use',
    codes: ['JOIN_NAME_TAKEN', 'JOIN_PEER_URL_TAKEN'],
  },
  {
    page: 'troubleshooting/failed-join.md#mismatched-settings-or-versions',
    codes: ['JOIN_CLUSTER_TOKEN_MISMATCH', 'JOIN_VERSION_INCOMPATIBLE'],
  },
  { page: 'troubleshooting/failed-join.md#clock-skew', codes: ['JOIN_CLOCK_SKEW', 'JOIN_CERTIFICATE_DATES'] },
  { page: 'troubleshooting/failed-join.md#the-join-is-waiting', codes: ['JOIN_QUEUED', 'MEMBERSHIP_NOT_STABLE'] },
  { page: 'troubleshooting/failed-join.md#unfinished-earlier-join', codes: ['JOIN_UNFINISHED'] },
  { page: 'troubleshooting/failed-join.md#the-host-belongs-to-another-cluster', codes: ['JOIN_LOCAL_DATA'] },
  {
    page: 'troubleshooting/failed-join.md#data-directory-problems',
    codes: ['PARTIAL_JOIN', 'DATA_DIR_CORRUPT', 'DATA_DIR_LOCKED', 'IDENTITY_MISMATCH', 'CA_DIVERGED'],
  },
  { page: 'troubleshooting/failed-join.md#the-join-was-rolled-back', codes: ['JOIN_ROLLED_BACK', 'JOIN_NOT_ACTIVE'] },
  {
    page: 'guides/add-hosts.md#adopt-a-running-host',
    codes: ['HOST_UNREACHABLE', 'HOST_FINGERPRINT_MISMATCH', 'HOST_CREDENTIAL_REFUSED', 'HOST_REFUSED'],
  },
  { page: 'guides/authentication.md#secrets-that-are-shown-once', codes: ['SECRET_NOT_DELIVERED'] },
  { page: 'guides/configuration.md#fix-configuration-errors', codes: ['CONFIG_INVALID', 'FILE_PERMISSION_DENIED'] },
  { page: 'guides/control-plane.md#timers', codes: ['TIMER_PROFILE_UNSAFE'] },
  {
    page: 'guides/authentication.md#troubleshoot-sign-in-problems',
    codes: [
      'SIGN_IN_REFUSED',
      'SIGN_IN_LOCKED',
      'TWO_FACTOR_INVALID',
      'OIDC_UNAVAILABLE',
      'OIDC_REFUSED',
      'IDENTITY_TAKEN',
    ],
  },
  {
    page: 'guides/authentication.md#create-the-first-administrator',
    codes: ['SETUP_NEEDED', 'SETUP_DONE', 'SETUP_SECRET_INVALID'],
  },
  { page: 'guides/authentication.md#roles', codes: ['UNAUTHENTICATED', 'FORBIDDEN'] },
  { page: 'guides/proxies.md#cross-origin-requests', codes: ['CROSS_SITE'] },
  { page: 'troubleshooting/lost-quorum.md', codes: ['NO_QUORUM', 'RECOVERY_REFUSED', 'RECOVERY_UNFINISHED'] },
  {
    page: 'troubleshooting/lost-quorum.md#rejoin-an-old-replica',
    codes: ['GENERATION_FENCED', 'MEMBER_REMOVED', 'CERTIFICATE_REVOKED'],
  },
  { page: 'guides/hosts.md#check-whether-a-reboot-is-safe', codes: ['NOT_SAFE'] },
  { page: 'guides/key-value-store.md#limits', codes: ['QUOTA_EXCEEDED'] },
  { page: 'guides/key-value-store.md#troubleshoot-files', codes: ['FILE_CORRUPT', 'FILE_UNAVAILABLE'] },
  { page: 'guides/virtual-machines.md#troubleshooting', codes: ['QEMU_MISSING', 'QEMU_FAILED', 'NODE_UNSCHEDULABLE'] },
  { page: 'guides/tasks.md#if-storage-or-a-host-fails', codes: ['TASK_INTERRUPTED'] },
  { page: 'guides/labels.md#changes-that-need-your-consent', codes: ['CONSEQUENCES_NOT_ACCEPTED'] },
  { page: 'guides/vm-migration.md#planned-downtime', codes: ['DOWNTIME_NOT_ALLOWED', 'DRAIN_INCOMPLETE'] },
  { page: 'guides/nfs-and-ceph.md#high-availability-on-nfs', codes: ['POOL_UNSAFE_FOR_HA'] },
  { page: 'guides/storage-pools.md#troubleshooting', codes: ['POOL_UNUSABLE', 'POOL_FULL'] },
  { page: 'guides/images.md#troubleshooting', codes: ['IMAGE_INVALID'] },
  { page: 'guides/projects.md#allowed-pools-bridges-and-ports', codes: ['PROJECT_RESTRICTED'] },
  { page: 'guides/projects.md#deletion-protection', codes: ['VM_PROTECTED'] },
  { page: 'guides/projects.md#backup-retention', codes: ['BACKUP_RETAINED'] },
  {
    page: 'guides/vm-backup-repositories.md#backups-on-hosts-that-are-not-trusted',
    codes: ['BACKUP_LOCATION_UNTRUSTED'],
  },
  { page: 'guides/import-vms.md#rejected-sources', codes: ['OVA_INVALID', 'IMPORT_SOURCE_INVALID'] },
  { page: 'guides/import-vms.md#the-boot-test', codes: ['IMPORT_BOOT_TEST_FAILED'] },
  { page: 'guides/import-vms.md#confirm-that-the-source-is-off', codes: ['IMPORT_NOT_CONFIRMED'] },
  {
    page: 'guides/vm-restore.md#troubleshoot-a-file-restore',
    codes: ['LIBGUESTFS_MISSING', 'VOLUME_ENCRYPTED', 'FILE_SYSTEM_UNREADABLE', 'FILE_RESTORE_ENDED'],
  },
  { page: 'guides/vm-backups.md#verification', codes: ['BACKUP_VERIFICATION_FAILED'] },
  { page: 'guides/virtual-machines.md#states', codes: ['VM_STATE', 'VM_BUSY', 'VM_SHUTDOWN_TIMEOUT'] },
  { page: 'guides/replace-a-host.md#remove-a-host', codes: ['MEMBER_REMOVE_UNSAFE', 'MEMBER_REMOVE_REFUSED'] },
  { page: 'troubleshooting/full-or-corrupt-database.md#recover-from-a-full-database', codes: ['NO_SPACE'] },
  {
    page: 'troubleshooting/full-or-corrupt-database.md#rebuild-a-member-with-inconsistent-data',
    codes: ['ETCD_CORRUPT'],
  },
  {
    page: 'troubleshooting/full-or-corrupt-database.md#fix-a-full-or-read-only-disk',
    codes: ['DISK_FULL', 'DISK_READ_ONLY'],
  },
  {
    page: 'guides/upgrade.md#upgrade-etcd',
    codes: ['ETCD_CHANGE_REFUSED', 'ETCD_VERSION_UNSUPPORTED', 'ETCD_NOT_FOUND'],
  },
  { page: 'guides/upgrade.md#unsupported-versions', codes: ['UPGRADE_UNSUPPORTED'] },
  {
    page: 'guides/tls-certificates.md',
    codes: ['CERT_INVALID', 'CLUSTER_KEY_DIVERGED', 'CLUSTER_KEY_INVALID', 'CLUSTER_KEY_MISSING', 'CA_KEY_MISSING'],
  },
  {
    page: 'guides/off-site-backups.md#create-a-recovery-kit',
    codes: ['RECOVERY_KIT_REFUSED', 'RECOVERY_KIT_REQUIRED', 'RECOVERY_KIT_UNREADABLE'],
  },
  { page: 'guides/restore-a-cluster.md', codes: ['RESTORE_REFUSED'] },
  { page: 'guides/restore-a-cluster.md#the-hold-and-the-review', codes: ['CLUSTER_ON_HOLD'] },
  { page: 'guides/disaster-recovery.md#take-over-from-the-original-cluster', codes: ['CLONE_SUSPENDED'] },
  { page: 'guides/disaster-recovery.md#verify-a-backup-file', codes: ['SNAPSHOT_CORRUPT', 'SNAPSHOT_KEY_UNKNOWN'] },
  { page: 'guides/cluster-backups.md#troubleshooting', codes: ['BACKUP_DIR_UNUSABLE'] },
  {
    page: 'guides/off-site-backups.md#upload-backups-to-an-object-store',
    codes: [
      'BUCKET_MISSING',
      'OBJECT_STORE_DENIED',
      'OBJECT_STORE_UNREACHABLE',
      'OBJECT_STORE_FULL',
      'OBJECT_STORE_REFUSED',
    ],
  },
  {
    page: 'guides/jobs.md#troubleshooting',
    codes: ['JOB_FAILED', 'JOB_CANCELLED', 'JOB_QUARANTINED', 'JOB_NOT_ALLOWED', 'DEPENDENCY_FAILED'],
  },
  { page: 'guides/jobs.md#job-history-and-backpressure', codes: ['JOB_BACKLOG_FULL', 'JOB_EVICTED'] },
  { page: 'guides/tasks.md#after-the-commit-point', codes: ['JOB_COMMITTED'] },
  { page: 'guides/jobs.md#queues-and-limits', codes: ['TOO_MANY_UPDATES'] },
  { page: 'guides/api-and-automation.md#when-the-result-of-a-change-is-unknown', codes: ['OUTCOME_UNKNOWN'] },
  { page: 'guides/api-and-automation.md#prevent-conflicting-updates', codes: ['STALE_EDIT'] },
  { page: 'guides/api-and-automation.md#retry-safely-with-idempotency-keys', codes: ['IDEMPOTENCY_MISMATCH'] },
  { page: 'guides/api-and-automation.md#how-long-idempotency-keys-last', codes: ['IDEMPOTENCY_BUDGET_FULL'] },
];

const renderDetailsLink = (code: string): string => {
  const found = DETAIL_LINKS.find(({ codes }) => codes.some((candidate) => candidate === code));
  return found === undefined ? '' : ` [Details](../${found.page})`;
};

const INTRODUCTION = `# Error codes

<!-- Generated from packages/core/src/errors/codes.ts by the test apps/daemon/src/config/reference.test.ts. Do not edit this file.
     Change the table and run the test with UPDATE_DOCS=1. -->

Every error has one of the codes below. In scripts, match on the code, because the message text can change between releases.

- The REST API returns \`application/problem+json\` with the fields \`code\`, \`detail\` (what went wrong) and \`hint\` (what to do).
- tRPC returns the same fields in \`error.data.problem\`.
- The command-line tools print the error to standard error and exit with the status listed below.`;
