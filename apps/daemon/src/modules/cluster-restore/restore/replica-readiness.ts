import type { RestoreReadiness } from '@quorate/core/cluster-restore/restore/wire';
import { type Check, failed, passed } from '@quorate/core/plans/check';
import { formatBytes } from '@quorate/core/text/format';

/**
 * A replica needs space for three copies: the backup file, the restored database, and the copy for the test start of
 * etcd. The extra bytes cover the write-ahead log that etcd preallocates for each of the two databases.
 */
const SPACE_FACTOR = 3;
const EXTRA_SPACE_BYTES = 300 * 1024 * 1024;

/** Returns the free bytes that a host needs to restore a database of this size. */
export const getRestoreSpaceBytes = (sizeBytes: number): number => SPACE_FACTOR * sizeBytes + EXTRA_SPACE_BYTES;

/**
 * Checks whether a replica is ready for a cluster restore, by comparing its report with the coordinator's. `sizeBytes`
 * is the size of one copy of the data.
 *
 * @returns One failed check for each problem, or a single passed check.
 */
export const checkReplicaReadiness = (
  replica: RestoreReadiness,
  { coordinator, sizeBytes }: { readonly coordinator: RestoreReadiness; readonly sizeBytes: number },
): Check[] => {
  const requiredBytes = getRestoreSpaceBytes(sizeBytes);
  const { name } = replica;
  const results: (Problem | null)[] = [
    replica.isLearner
      ? ['the host is still a learner', 'Wait until the learner is promoted to a voter, or remove the learner.']
      : null,
    replica.generation === coordinator.generation
      ? null
      : [
          `the host is at generation ${replica.generation}, but the cluster is at generation ${coordinator.generation}`,
          `Join ${name} to the cluster again. The host was offline during a previous restore.`,
        ],
    replica.caFingerprint === coordinator.caFingerprint
      ? null
      : [
          'the host has a different CA certificate on disk',
          `Copy this cluster's ca/ca.crt to ${name} and restart quorated, or join the host again.`,
        ],
    replica.hasCaKey
      ? null
      : [
          'the host does not have the CA private key, which it needs to issue new certificates after the restore',
          `Restart ${name}. The host fetches the key from another voter at startup.`,
        ],
    replica.clusterKeyId !== null && replica.clusterKeyId === coordinator.clusterKeyId
      ? null
      : [
          'the cluster key on the host is missing or different',
          `Restart ${name}. The host fetches the key from another voter at startup.`,
        ],
    replica.freeBytes >= requiredBytes
      ? null
      : [
          `the host's etcd data directory has ${toMiB(replica.freeBytes)} MiB free (excluding reserved space), but ${toMiB(requiredBytes)} MiB is required`,
          `Free up ${toMiB(requiredBytes - replica.freeBytes)} MiB on ${name}. The previous data is kept alongside the restored data.`,
        ],
    replica.versions.etcd === coordinator.versions.etcd
      ? null
      : [
          `the host runs etcd ${replica.versions.etcd}, but the coordinating host runs ${coordinator.versions.etcd}`,
          'Upgrade all control plane hosts to the same etcd version.',
        ],
    replica.versions.quorate === coordinator.versions.quorate
      ? null
      : [
          `the host runs Quorate ${replica.versions.quorate}, but the coordinating host runs ${coordinator.versions.quorate}`,
          'Upgrade all control plane hosts to the same Quorate version.',
        ],
    replica.problem === null
      ? null
      : [replica.problem, `Install etcdutl ${coordinator.versions.etcd} in the same directory as etcd on ${name}.`],
    replica.inProgress === null
      ? null
      : [`the host has not finished restore ${replica.inProgress}`, 'Wait for that restore to finish, or abort it.'],
  ];
  const problems = results.filter((problem) => problem !== null);
  if (problems.length > 0)
    return problems.map(([detail, fix]) => ({ id: 'replica', host: name, ...failed(detail, fix) }));
  const detail = `the host is reachable, has matching CA, keys and versions, and has ${formatBytes(replica.freeBytes)} free`;
  return [{ id: 'replica', host: name, ...passed(detail) }];
};

/** A description of a problem and its suggested fix. */
type Problem = readonly [detail: string, fix: string];

const toMiB = (bytes: number): number => Math.floor(bytes / 1024 / 1024);
