/** docs/reference/errors.md, generated: every error code and what it means at each edge. */
import { type ErrorCode, errorTable } from '@quorate/core/errors/codes';

/** The whole page. */
export const renderErrorReference = (): string => {
  const rows = Object.entries(errorTable)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(
      ([code, row]) =>
        `| \`${code}\` | ${row.http} | \`${row.trpc}\` | ${row.exit} | ${row.remedy.replaceAll('|', '\\|').replaceAll('<', '&lt;')}${more(code)} |`,
    );
  return `${[INTRODUCTION, ['| Code | HTTP | tRPC | Exit | What to do |', '|---|--:|---|--:|---|', ...rows].join('\n')].join('\n\n')}\n`;
};

/** Tasks that tell more than the remedy: a chapter, and the codes that lead there. */
const MORE: readonly { readonly task: string; readonly codes: readonly ErrorCode[] }[] = [
  { task: 'failed-join.md#the-token', codes: ['JOIN_TOKEN_INVALID', 'JOIN_TOKEN_EXHAUSTED'] },
  { task: 'failed-join.md#the-fingerprint', codes: ['JOIN_FINGERPRINT_MISMATCH'] },
  { task: 'failed-join.md#the-network', codes: ['JOIN_UNREACHABLE', 'JOIN_CHECK_FAILED', 'LISTEN_FAILED'] },
  { task: 'failed-join.md#name-and-address', codes: ['JOIN_NAME_TAKEN', 'JOIN_PEER_URL_TAKEN'] },
  { task: 'failed-join.md#what-must-be-the-same', codes: ['JOIN_CLUSTER_TOKEN_MISMATCH', 'JOIN_VERSION_INCOMPATIBLE'] },
  { task: 'failed-join.md#the-clock', codes: ['JOIN_CLOCK_OFF', 'JOIN_CERTIFICATE_DATES'] },
  { task: 'failed-join.md#waiting', codes: ['JOIN_QUEUED', 'CLUSTER_UNSETTLED'] },
  { task: 'failed-join.md#another-join-of-this-host', codes: ['JOIN_UNFINISHED'] },
  { task: 'failed-join.md#a-host-that-belongs-to-another-cluster', codes: ['JOIN_LOCAL_DATA'] },
  { task: 'failed-join.md#what-lies-on-the-disk', codes: ['PARTIAL_JOIN', 'DATA_DIR_DAMAGED', 'DATA_DIR_LOCKED', 'IDENTITY_MISMATCH', 'CA_DIVERGED'] },
  { task: 'failed-join.md#a-join-that-was-taken-back', codes: ['JOIN_UNDONE', 'JOIN_GONE'] },
  { task: 'grow.md#pull-a-fresh-host-in', codes: ['HOST_UNREACHABLE', 'HOST_FINGERPRINT_MISMATCH', 'HOST_CREDENTIAL_REFUSED', 'HOST_REFUSED'] },
  { task: 'sign-in.md#secrets-that-are-shown-once', codes: ['SECRET_NOT_DELIVERED'] },
  { task: 'configure.md#if-it-is-refused', codes: ['CONFIG_INVALID', 'FILE_DENIED'] },
  { task: 'plan.md#timers', codes: ['TIMER_PROFILE_UNSAFE'] },
  {
    task: 'sign-in.md#somebody-cannot-sign-in',
    codes: ['SIGN_IN_REFUSED', 'SIGN_IN_LOCKED', 'SECOND_FACTOR_REFUSED', 'OIDC_UNAVAILABLE', 'OIDC_REFUSED', 'IDENTITY_TAKEN'],
  },
  { task: 'sign-in.md#the-first-administrator', codes: ['SETUP_NEEDED', 'SETUP_DONE', 'SETUP_SECRET_INVALID'] },
  { task: 'sign-in.md#roles', codes: ['UNAUTHENTICATED', 'FORBIDDEN'] },
  { task: 'behind-a-proxy.md#pages-addresses-and-other-sites', codes: ['CROSS_SITE'] },
  { task: 'lost-quorum.md', codes: ['NO_QUORUM', 'RECOVERY_REFUSED', 'RECOVERY_UNFINISHED'] },
  { task: 'lost-quorum.md#an-old-replica-comes-back', codes: ['GENERATION_FENCED', 'MEMBER_REMOVED', 'CERTIFICATE_ENDED'] },
  { task: 'maintenance.md#is-it-safe', codes: ['NOT_SAFE'] },
  { task: 'keys.md#limits', codes: ['QUOTA_EXCEEDED'] },
  { task: 'files.md#when-something-goes-wrong', codes: ['FILE_DAMAGED', 'FILE_UNAVAILABLE'] },
  { task: 'machines.md#when-something-goes-wrong', codes: ['QEMU_MISSING', 'QEMU_FAILED', 'NODE_UNFIT'] },
  { task: 'storage.md#when-something-goes-wrong', codes: ['POOL_UNUSABLE', 'POOL_FULL', 'IMAGE_INVALID'] },
  { task: 'back-up-machines.md#what-a-proof-proves', codes: ['BACKUP_UNPROVEN'] },
  { task: 'back-up-machines.md#encryption-and-authentication', codes: ['BACKUP_UNAUTHENTICATED'] },
  { task: 'machines.md#states', codes: ['VM_STATE', 'VM_BUSY', 'VM_IGNORES_STOP'] },
  { task: 'replace-a-host.md', codes: ['MEMBER_REMOVE_UNSAFE', 'MEMBER_REMOVE_REFUSED'] },
  { task: 'full-database.md#it-is-full', codes: ['NO_SPACE'] },
  { task: 'full-database.md#a-member-holds-other-data-than-the-rest', codes: ['ETCD_CORRUPT'] },
  { task: 'full-database.md#a-disk-that-is-full-or-read-only', codes: ['DISK_FULL', 'DISK_READ_ONLY'] },
  { task: 'upgrade.md#by-hand', codes: ['ETCD_CHANGE_REFUSED', 'ETCD_VERSION_UNSUPPORTED', 'ETCD_NOT_FOUND'] },
  { task: 'certificates.md', codes: ['CERT_INVALID', 'CLUSTER_KEY_DIVERGED', 'CLUSTER_KEY_INVALID', 'CLUSTER_KEY_MISSING', 'CA_KEY_MISSING'] },
  { task: 'recovery-kit.md', codes: ['RECOVERY_KIT_REFUSED', 'RECOVERY_KIT_UNREADABLE'] },
  { task: 'restore.md', codes: ['RESTORE_REFUSED'] },
  { task: 'restore-from-nothing.md#a-copy-does-nothing-outwards', codes: ['OUTWARD_HELD'] },
  { task: 'restore-from-nothing.md#is-it-good', codes: ['SNAPSHOT_BROKEN', 'SNAPSHOT_KEY_UNKNOWN'] },
  { task: 'back-up.md#when-a-backup-fails', codes: ['BACKUP_DIR_UNUSABLE'] },
  {
    task: 'back-up.md#copies-in-an-object-store',
    codes: ['BUCKET_MISSING', 'OBJECT_STORE_DENIED', 'OBJECT_STORE_UNREACHABLE', 'OBJECT_STORE_FULL', 'OBJECT_STORE_REFUSED'],
  },
  { task: 'run-jobs.md#if-a-job-does-not-run', codes: ['JOB_FAILED', 'JOB_CANCELLED', 'JOB_QUARANTINED', 'JOB_NOT_ALLOWED', 'DEPENDENCY_FAILED'] },
  { task: 'run-jobs.md#queues-and-limits', codes: ['TOO_MANY_UPDATES'] },
  { task: 'automate.md#when-the-result-of-a-change-is-unknown', codes: ['OUTCOME_UNKNOWN'] },
  { task: 'automate.md#changes-that-do-not-overwrite-anothers', codes: ['STALE_EDIT'] },
  { task: 'automate.md#changes-that-happen-once', codes: ['IDEMPOTENCY_MISMATCH'] },
];

const more = (code: string): string => {
  const found = MORE.find(({ codes }) => codes.some((one) => one === code));
  return found === undefined ? '' : ` [More](../tasks/${found.task})`;
};

const INTRODUCTION = `# Errors

<!-- Generated from packages/core/src/errors/codes.ts by the test apps/daemon/src/config/reference.test.ts. Do not edit:
     change the table and run it with UPDATE_DOCS=1. -->

Every refusal carries one of these codes, whoever answers: REST as \`application/problem+json\` with \`code\`, \`detail\` (what is wrong) and \`hint\`
(what to do), tRPC in \`error.data\`, the commands on standard error and in their exit status. Match on the code, never on the text.`;
