import type { RestoreCheck } from '@quorate/core/api/restore';
import type { RestoreReadiness } from '@quorate/core/restore/wire';
import { formatBytes } from '@quorate/core/text/format';

/** Its copy, the restored database and the one that etcd tries it with, each of the two with the write-ahead log that etcd lays out at once. */
const SPACE_FACTOR = 3;
const SPACE_MORE_BYTES = 300 * 1024 * 1024;

/** What one replica says of itself, judged by the one that was asked. One line, or one for each thing that is wrong. Pure. */
export const judgeReplica = (
  it: RestoreReadiness,
  { own, sizeBytes }: { readonly own: RestoreReadiness; readonly sizeBytes: number },
): RestoreCheck[] => {
  const needed = SPACE_FACTOR * sizeBytes + SPACE_MORE_BYTES;
  const { name } = it;
  const found: (Finding | null)[] = [
    it.isLearner
      ? ['the replica is still a learner', 'Wait until the learner is promoted to a voter, or remove the learner.']
      : null,
    it.generation === own.generation
      ? null
      : [
          `the replica is at generation ${it.generation}, but the cluster is at generation ${own.generation}`,
          `Join ${name} to the cluster again. The replica was offline during a previous restore.`,
        ],
    it.caFingerprint === own.caFingerprint
      ? null
      : [
          'the replica has a different CA certificate on disk',
          `Copy this cluster's ca/ca.crt to ${name} and restart the replica, or join the replica again.`,
        ],
    it.hasCaKey
      ? null
      : [
          'the replica does not have the CA private key, which it needs to issue new certificates after the restore',
          `Restart ${name}. The replica fetches the key from another voter at startup.`,
        ],
    it.clusterKeyId !== null && it.clusterKeyId === own.clusterKeyId
      ? null
      : [
          'the cluster key on the replica is missing or different',
          `Restart ${name}. The replica fetches the key from another voter at startup.`,
        ],
    it.freeBytes >= needed
      ? null
      : [
          `the replica's etcd data directory has ${mib(it.freeBytes)} MiB free, but ${mib(needed)} MiB is required`,
          `Free up ${mib(needed - it.freeBytes)} MiB on ${name}. The previous data is kept alongside the restored data.`,
        ],
    it.versions.etcd === own.versions.etcd
      ? null
      : [
          `the replica runs etcd ${it.versions.etcd}, but the coordinating replica runs ${own.versions.etcd}`,
          'Upgrade all replicas to the same etcd version.',
        ],
    it.versions.quorate === own.versions.quorate
      ? null
      : [
          `the replica runs Quorate ${it.versions.quorate}, but the coordinating replica runs ${own.versions.quorate}`,
          'Upgrade all replicas to the same Quorate version.',
        ],
    it.problem === null
      ? null
      : [it.problem, `Install etcdutl ${own.versions.etcd} in the same directory as etcd on ${name}.`],
    it.underWay === null
      ? null
      : [
          `the replica has not finished restore ${it.underWay}`,
          'Wait for that restore to finish (see "quorate restore status"), or abort it with "quorate restore abort".',
        ],
  ];
  const wrong = found.filter((finding) => finding !== null);
  if (wrong.length > 0)
    return wrong.map(([detail, fix]) => ({ check: 'replica', replica: name, outcome: 'failed', detail, fix }));
  return [
    {
      check: 'replica',
      replica: name,
      outcome: 'passed',
      detail: `the replica is reachable, has matching CA, keys and versions, and has ${formatBytes(it.freeBytes)} free`,
      fix: null,
    },
  ];
};

/** What is wrong, and what to do. */
type Finding = readonly [detail: string, fix: string];

const mib = (bytes: number): number => Math.floor(bytes / 1024 / 1024);
