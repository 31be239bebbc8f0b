/**
 * The error codes for etcd, backups, certificates, joins, membership, recovery and restore. `codes.ts` merges them into
 * the full error table.
 */
import { advice, step } from '../steps/advice';
import { certificateErrors } from './certificate-codes';
import type { ErrorDefinition } from './error-definition';
import { joinErrors } from './join-codes';

export const clusterErrors = {
  // --- etcd
  ETCD_NOT_FOUND: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Install etcd 3.5 or newer, or set etcd.binary to its path.',
  },
  ETCD_VERSION_UNSUPPORTED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Install etcd 3.5 or newer.',
  },
  ETCD_CHANGE_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: advice`Reinstall the etcd version that last used this data. Run ${step('show-control-plane')} to see which version you can upgrade to.`,
  },
  UPGRADE_UNSUPPORTED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 78,
    remedy:
      'Quorate cannot be upgraded from a version before 0.5.0. Keep using the older release for this data, or create a new cluster.',
  },
  ETCD_START_FAILED: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'Check the last lines of the etcd log for the cause.',
  },
  ETCD_UNAVAILABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'etcd on this host is not responding. Use another host, and check the log of this host.',
  },
  NO_LEADER: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'A leader election is in progress. Retry in a few seconds.',
  },
  NO_QUORUM: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'Start the hosts that are down. The cluster cannot accept writes until a majority of voters is available.',
  },
  JOB_BACKLOG_FULL: {
    http: 429,
    trpc: 'TOO_MANY_REQUESTS',
    exit: 75,
    remedy: 'Unfinished jobs fill their share of the database. Retry when workers have caught up, or cancel jobs.',
  },
  JOB_EVICTED: {
    http: 404,
    trpc: 'NOT_FOUND',
    exit: 66,
    remedy: advice`The job was evicted from the history or deleted. Check the retention with ${step('show-queue')}.`,
  },
  NO_SPACE: {
    http: 507,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: advice`The etcd database is full. Run ${step('defragment-database')} to see what uses the space and to reclaim unused space.`,
  },
  ETCD_CORRUPT: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy:
      'Replace the corrupt member: remove it from the cluster, move its data directory to a backup location, and join it again.',
  },
  SNAPSHOT_CORRUPT: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy:
      'The backup file is incomplete or corrupt. Use another backup or another copy. Check a file with "quorated backup verify FILE".',
  },
  SNAPSHOT_NOT_LOCAL: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: 'The file is stored on another host. Send the request to the host named in the error message.',
  },
  SNAPSHOT_KEY_UNKNOWN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy:
      'Get the matching cluster.key from another voter or from the recovery kit. Run "quorated backup decode FILE --key cluster.key --to plain.db" and use the decrypted file.',
  },
  BACKUP_DIR_UNUSABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 73,
    remedy:
      'Make sure that the backup directory exists, is mounted and is writable by quorated. Run "quorated config check" to check the restrictions of the systemd unit. The backup is retried automatically.',
  },
  OBJECT_STORE_DENIED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 77,
    remedy:
      'Check access_key_id and its secret key in workers.backup.s3. The key needs the permissions of the S3 policy in the guide to off-site backups. The upload is retried automatically.',
  },
  BUCKET_MISSING: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 78,
    remedy:
      'Create the bucket, or correct bucket, region and endpoint in workers.backup.s3. The upload is retried automatically.',
  },
  OBJECT_STORE_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy:
      'Check that the endpoint in workers.backup.s3 is correct and reachable from this host, and that ca_file contains the CA of its certificate. The upload is retried automatically.',
  },
  OBJECT_STORE_FULL: {
    http: 507,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: advice`Increase the quota of the bucket, or keep fewer backups with ${step('edit-cluster-backup-policy', null, '--retention N')}. The upload is retried automatically.`,
  },
  OBJECT_STORE_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy:
      'Fix the problem that the object store reported, or correct workers.backup.s3. The upload is retried automatically.',
  },
  DISK_READ_ONLY: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'Run "dmesg" to check for disk errors, then remount the file system read-write.',
  },
  DISK_FULL: {
    http: 507,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: advice`Free up space on the disk, or use a different disk. To keep fewer backups, run ${step('edit-cluster-backup-policy', null, '--retention N')}.`,
  },
  LEARNER_READ_ONLY: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'This host is still catching up with the leader. Use another host until it is promoted to voter.',
  },
  RECORD_UNREADABLE: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 65,
    remedy: 'A stored record has an invalid format. Report this as a bug, and include the key from the error message.',
  },

  // --- certificates
  CA_DIVERGED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: "Restore the CA files that match this host's data, or join the host to the cluster again.",
  },
  CA_MISSING: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy:
      'Install the cluster CA first. Run "quorated ca init" on one host, then copy the three generated files to every host.',
  },
  CA_KEY_MISSING: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'This host does not have the CA key yet. Send the request to a voter.',
  },
  ...certificateErrors,
  CLUSTER_KEY_DIVERGED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy:
      "Restore the cluster.key file that matches this host's data. You can copy it from any other voter or from the recovery kit.",
  },
  CLUSTER_KEY_INVALID: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy:
      'Copy cluster.key from another voter or from the recovery kit. If other voters are running, you can instead delete the file, and this host will download it again.',
  },
  CLUSTER_KEY_MISSING: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'This host is still downloading the cluster key from another voter. Use another host until it finishes.',
  },
  DECRYPTION_FAILED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 65,
    remedy: 'A stored secret was modified, or was encrypted with a different cluster key. Set the secret again.',
  },

  // --- joining
  ...joinErrors,

  // --- membership
  MEMBER_NOT_FOUND: {
    http: 404,
    trpc: 'NOT_FOUND',
    exit: 65,
    remedy: advice`Run ${step('list-members')} to see the members.`,
  },
  MEMBER_REMOVED: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 78,
    remedy:
      'A removed member cannot reuse its old data. Run "quorated join …", which moves the old data to the set-aside directory.',
  },
  CERTIFICATE_REVOKED: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy: advice`A removed host requests to rejoin automatically. Check ${step('list-rejoin-requests')}, or run "quorated join … --force" on that host.`,
  },
  MEMBER_REMOVE_UNSAFE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Start the hosts that are down first, or use --force to accept reduced failure tolerance.',
  },
  MEMBER_REMOVE_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'This change is not safe now. Start the hosts that are down, or add hosts, and then retry.',
  },
  MEMBER_NOT_READY: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`Wait until ${step('list-members')} shows that the member is reachable and has caught up, then retry.`,
  },
  NOT_ACTIVE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy:
      'The virtual IP is failing over to another host. Nothing was changed. Retry the request on a new connection.',
  },
  NOT_SAFE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy:
      'Start the voters that are down, start the maintenance of a host that runs VMs, or wait for running operations to finish. Then check again with "quorate cluster check --reboot NAME --wait 5m".',
  },
  MEMBERSHIP_NOT_STABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy:
      'etcd allows a membership change only after all members have been connected for a few seconds. Retry shortly.',
  },

  // --- recovery
  GENERATION_FENCED: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy:
      'The cluster was recovered or restored without this host. Run "quorated join … --force" to move its old data to the set-aside directory and rejoin.',
  },
  CLUSTER_ON_HOLD: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`The cluster is on hold after a restore or a recovery. Run ${step('show-cluster-restore')} to see what it is waiting for.`,
  },
  CLONE_SUSPENDED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`Jobs, schedules, alerts and S3 uploads are suspended in a cloned or restored cluster. If this cluster replaces the original, run ${step('take-over')}.`,
  },
  CLUSTER_SHUTTING_DOWN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`Retry after the cluster has been powered on again, or cancel the shutdown with ${step('cancel-task', 'cluster.shutdown')}.`,
  },
  RECOVERY_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Run "quorated recover plan". The plan lists each blocking problem and how to fix it.',
  },
  RECOVERY_UNFINISHED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 78,
    remedy: 'Run the same "quorated recover apply …" command again to resume the recovery.',
  },
  RECOVERY_KIT_UNREADABLE: {
    http: 400,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy:
      'Use an unmodified copy of the recovery kit, or use the files cluster-ca.crt, cluster-ca.key and cluster.key from any voter.',
  },
  RECOVERY_KIT_REQUIRED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: advice`Save a recovery kit with ${step('create-recovery-kit', null, '--to FILE')}, and run the command again. A script that creates the kit later can add --skip-recovery-kit.`,
  },
  RECOVERY_KIT_REFUSED: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy:
      'Enter the passphrase that was set when this recovery kit was created. If the passphrase is correct, try another copy of the file.',
  },
  RESTORE_REFUSED: {
    http: 412,
    trpc: 'PRECONDITION_FAILED',
    exit: 75,
    remedy: advice`Nothing has changed. Run ${step('restore-cluster', null, '--dry-run NAME')} to see each failed check and how to fix it.`,
  },
  IDEMPOTENCY_BUDGET_FULL: {
    http: 429,
    trpc: 'TOO_MANY_REQUESTS',
    exit: 75,
    remedy:
      'Retry when older idempotency records have expired, let the client library generate the keys, or increase etcd.quota_backend_bytes.',
  },
  JOB_HANDLER_ABANDONED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 70,
    remedy:
      'Pass run.signal to everything that the handler waits for. The worker continues with other jobs, but the handler may still be running.',
  },
  HISTORY_UNAVAILABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: "Check the disk of this host's data directory, or use another host. Each one has the whole history.",
  },
} as const satisfies Record<string, ErrorDefinition>;
