/** The rows about etcd, certificates, joining, membership, and data that were lost or put back. Part of the closed set in `codes.ts`. */
import type { ErrorRow } from './error-row';

export const clusterRows = {
  // --- etcd
  ETCD_NOT_FOUND: { http: 500, trpc: 'INTERNAL_SERVER_ERROR', exit: 78, remedy: 'Install etcd 3.5 or newer, or name it with etcd.binary.' },
  ETCD_VERSION_UNSUPPORTED: { http: 500, trpc: 'INTERNAL_SERVER_ERROR', exit: 78, remedy: 'Install etcd 3.5 or newer.' },
  ETCD_CHANGE_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 69,
    remedy: 'Install the version of etcd that served these data last; "quorate cluster status" says which one can follow.',
  },
  ETCD_START_FAILED: { http: 503, trpc: 'SERVICE_UNAVAILABLE', exit: 69, remedy: 'Read the last lines of its log below.' },
  ETCD_UNAVAILABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: "This replica's etcd does not answer. Use another replica, and look at its log.",
  },
  NO_LEADER: { http: 503, trpc: 'SERVICE_UNAVAILABLE', exit: 75, remedy: 'An election is in progress. Repeat in a second or two.' },
  NO_QUORUM: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'Start the replicas that are down. Until a majority of voters is back nothing can be written.',
  },
  NO_SPACE: {
    http: 507,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'The database is full. "quorate cluster reclaim" shows what fills it, and gives its free space back.',
  },
  ETCD_CORRUPT: { http: 503, trpc: 'SERVICE_UNAVAILABLE', exit: 75, remedy: 'Replace the corrupt member: remove it, set its data aside, join it again.' },
  SNAPSHOT_BROKEN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: 'The file is no whole snapshot. Use another one, or another copy of it; "quorated backup verify FILE" tells which are good.',
  },
  SNAPSHOT_ELSEWHERE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy: 'The file lies on another replica. Ask that one: its name is in the message.',
  },
  SNAPSHOT_KEY_UNKNOWN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 65,
    remedy:
      'Where its cluster.key is (another voter, the recovery kit), run "quorated backup decode FILE --key cluster.key --to plain.db" and use what that writes.',
  },
  BACKUP_DIR_UNUSABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 73,
    remedy:
      'See that the directory of backups is there, mounted, and writable for quorated; "quorated config check" knows what its unit allows. It is tried again by itself.',
  },
  OBJECT_STORE_DENIED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 77,
    remedy:
      'Correct access_key_id and its secret in workers.backup.s3, and let that key read, write, list and delete below the prefix. It is tried again by itself.',
  },
  BUCKET_MISSING: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 78,
    remedy: 'Make the bucket, or correct bucket, region and endpoint in workers.backup.s3. It is tried again by itself.',
  },
  OBJECT_STORE_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy:
      'See that the endpoint in workers.backup.s3 is right, that this host may reach it, and that ca_file knows its certificate. It is tried again by itself.',
  },
  OBJECT_STORE_FULL: {
    http: 507,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'Give the bucket more room, or keep fewer snapshots ("quorate backup policy set --retention"). It is tried again by itself.',
  },
  OBJECT_STORE_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Do what the object store says, or correct workers.backup.s3. It is tried again by itself.',
  },
  DISK_READ_ONLY: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'See why ("dmesg": often the disk fails), and mount it writable again.',
  },
  DISK_FULL: {
    http: 507,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'Free space on the disk that is named, or use another one. For backups: keep fewer ("quorate backup policy set --retention").',
  },
  LEARNER_READ_ONLY: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'This replica is still catching up. Use another replica until it is a voter.',
  },
  RECORD_UNREADABLE: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 65,
    remedy: 'A stored record does not have the expected form. Report it with the named key.',
  },

  // --- certificates
  CA_DIVERGED: { http: 500, trpc: 'INTERNAL_SERVER_ERROR', exit: 78, remedy: 'Put the CA files that belong to this data back, or join this replica again.' },
  CA_MISSING: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Put the shared CA on this host first: "quorated ca init" on one host, then copy all three files to every host.',
  },
  CA_KEY_MISSING: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'This replica does not hold the CA key yet. Ask a voter.' },
  CERT_INVALID: { http: 500, trpc: 'INTERNAL_SERVER_ERROR', exit: 78, remedy: 'Remove the named certificate file and restart: it is issued anew.' },
  CLUSTER_KEY_DIVERGED: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Put the cluster.key that belongs to this data back (it is the same on every voter, and in the recovery kit).',
  },
  CLUSTER_KEY_INVALID: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 78,
    remedy: 'Copy cluster.key from another voter or from the recovery kit. While other voters run it may also be removed: this one then fetches it.',
  },
  CLUSTER_KEY_MISSING: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'This replica does not hold the cluster key yet: it fetches it from another voter. Use another replica until then.',
  },
  SEAL_BROKEN: {
    http: 500,
    trpc: 'INTERNAL_SERVER_ERROR',
    exit: 65,
    remedy: 'A stored secret was changed, or was sealed with another cluster key. Set it anew.',
  },

  // --- joining
  JOIN_TOKEN_INVALID: { http: 401, trpc: 'UNAUTHORIZED', exit: 77, remedy: 'Mint a new one on a replica of the cluster: "quorate cluster join-token create".' },
  JOIN_TOKEN_EXHAUSTED: { http: 409, trpc: 'CONFLICT', exit: 77, remedy: 'The token has no uses left. Mint a new one: "quorate cluster join-token create".' },
  JOIN_FINGERPRINT_MISMATCH: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy:
      'The answering host is not part of the cluster you named, or something sits in between. Compare the fingerprint with "quorated ca fingerprint" on a replica.',
  },
  JOIN_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'Check that the address is a replica listener (port 8443 by default) and that no firewall is in between.',
  },
  JOIN_CHECK_FAILED: {
    http: 412,
    trpc: 'PRECONDITION_FAILED',
    exit: 75,
    remedy: 'Correct each failed check and run the same command again. The token is not spent.',
  },
  JOIN_NAME_TAKEN: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'Choose another --name, or remove the old member: "quorate cluster member remove <id>".' },
  JOIN_PEER_URL_TAKEN: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Set another etcd.peer_url, or remove the old member: "quorate cluster member remove <id>".',
  },
  JOIN_CLUSTER_TOKEN_MISMATCH: { http: 409, trpc: 'CONFLICT', exit: 78, remedy: 'Set etcd.cluster_token to the value of the cluster.' },
  JOIN_VERSION_INCOMPATIBLE: { http: 409, trpc: 'CONFLICT', exit: 78, remedy: 'Install a compatible version on this host.' },
  JOIN_CERTIFICATE_DATES: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'A certificate of the cluster has expired, or begins later. When it is the CA: "quorate ca rotate start" on a replica, then join again.',
  },
  JOIN_CLOCK_OFF: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'Set the clock of this host (NTP) and run the same command again.' },
  JOIN_QUEUED: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'Another replica is joining. This join waits for its turn; the token is not spent.' },
  JOIN_GONE: { http: 410, trpc: 'CONFLICT', exit: 75, remedy: 'The join was undone. Run the same command again.' },
  JOIN_TIMEOUT: { http: 504, trpc: 'TIMEOUT', exit: 75, remedy: 'Run the same command again: it continues where it stopped.' },
  JOIN_UNDONE: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'Correct the reason and run the same command again.' },
  JOIN_UNFINISHED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 73,
    remedy: 'Go on with the earlier join (same --name, same cluster), or repeat with --force to undo it completely and begin anew.',
  },
  JOIN_LOCAL_DATA: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 73,
    remedy: 'This host already belongs to a cluster of several members. Repeat with --force to set its data aside.',
  },
  HOST_UNREACHABLE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 69,
    remedy: 'Check that quorated runs on that host, that the address is its public listener (port 8080 by default), and that no firewall is in between.',
  },
  HOST_FINGERPRINT_MISMATCH: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 77,
    remedy: 'Print the fingerprint on that very host ("quorated ca fingerprint") and compare. Its credential was not sent.',
  },
  HOST_CREDENTIAL_REFUSED: { http: 409, trpc: 'CONFLICT', exit: 77, remedy: "Give an administrator's bearer secret of that host, not one of this cluster." },
  HOST_REFUSED: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'Correct what the host says and repeat. Nothing was changed on it, and no token is left.' },

  // --- membership
  MEMBER_NOT_FOUND: { http: 404, trpc: 'NOT_FOUND', exit: 65, remedy: 'List the members: "quorate cluster member list".' },
  MEMBER_REMOVED: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 78,
    remedy: 'It cannot come back with its old data. Join again: "quorated join …" sets the data aside.',
  },
  CERTIFICATE_ENDED: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy: 'A host that was removed asks to be let in again by itself: "quorate cluster rejoin list". Or join it anew: "quorated join … --force".',
  },
  MEMBER_REMOVE_UNSAFE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Bring the other replicas back first, or repeat with --force if you accept the loss of tolerance.',
  },
  MEMBER_REMOVE_REFUSED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'This cannot be done safely now. Bring the other replicas back, or add replicas, first.',
  },
  MEMBER_NOT_READY: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Wait until the member is in contact and has caught up, then repeat: "quorate cluster member list" shows both.',
  },
  NOT_ACTIVE: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'The address of the cluster is moving to another replica. Nothing was changed: repeat it over a new connection.',
  },
  NOT_SAFE: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'Bring the other voters back, or let what is under way end, and ask again: "quorate cluster reboot-safe NAME --wait 5m".',
  },
  CLUSTER_UNSETTLED: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'etcd allows the next change once all members have been connected for a few seconds. Repeat shortly.',
  },

  // --- recovery
  GENERATION_FENCED: {
    http: 503,
    trpc: 'SERVICE_UNAVAILABLE',
    exit: 75,
    remedy: 'The cluster went on without this replica. Join it again: "quorated join … --force" sets its old data aside.',
  },
  OUTWARD_HELD: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 75,
    remedy: 'A copy does nothing outwards. If it takes the place of the cluster that its data are from: "quorate cluster take-over".',
  },
  RECOVERY_REFUSED: { http: 409, trpc: 'CONFLICT', exit: 75, remedy: 'Run "quorated recover plan". The plan lists each blocker with its fix.' },
  RECOVERY_UNFINISHED: {
    http: 409,
    trpc: 'CONFLICT',
    exit: 78,
    remedy: 'Run the same "quorated recover apply …" again: it goes on where it stopped. Or take it back: "quorated recover undo".',
  },
  RECOVERY_KIT_UNREADABLE: {
    http: 400,
    trpc: 'BAD_REQUEST',
    exit: 65,
    remedy: 'Use the file as it was downloaded, from another copy of it; or the files cluster-ca.crt, cluster-ca.key and cluster.key of any voter.',
  },
  RECOVERY_KIT_REFUSED: {
    http: 403,
    trpc: 'FORBIDDEN',
    exit: 77,
    remedy: 'Type the passphrase again that this very kit was made with. If it is right, use another copy of the file.',
  },
  RESTORE_REFUSED: {
    http: 412,
    trpc: 'PRECONDITION_FAILED',
    exit: 75,
    remedy: 'Nothing has changed. Run "quorate restore plan NAME" to see each failed check with its fix.',
  },
} as const satisfies Record<string, ErrorRow>;
