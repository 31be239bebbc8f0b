/**
 * Plans a cluster restore without changing anything. The plan shows what the restore would change, and the results of
 * the checks on the backup, the cluster and each replica.
 */

import { basename, dirname, join } from 'node:path';
import type { RestorePlan } from '@quorate/core/api/restore';
import { planChanges } from '@quorate/core/browse/restore-changes';
import type { Member } from '@quorate/core/cluster/member';
import { type Manifest, ManifestSchema } from '@quorate/core/cluster-backups/snapshots/manifest';
import { manifestFileName, parseSnapshotTime } from '@quorate/core/cluster-backups/snapshots/snapshot-name';
import { isVerified, type Verification } from '@quorate/core/cluster-backups/snapshots/verification';
import type { RestoreSource, RestoreVoter } from '@quorate/core/cluster-restore/restore/operation';
import type { RestoreReadiness } from '@quorate/core/cluster-restore/restore/wire';
import { toAppError } from '@quorate/core/errors/app-error';
import { tryOrNull } from '@quorate/core/errors/attempt';
import { type Check, type CheckResult, failed, passed, warning } from '@quorate/core/plans/check';
import { formatTime } from '@quorate/core/text/format';
import { isStorageVersionTooNew } from '@quorate/etcd/snapshot-version';
import type { StoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { requireSupportedManifest } from '../../cluster-backups/snapshots/supported-version';
import { checkReplicaReadiness } from './replica-readiness';
import type { RestoreStore } from './store';

export type PlanDeps = {
  readonly members: () => readonly Member[];
  /** Returns the number of replicas that are currently joining. */
  readonly joins: () => number;
  readonly hasQuorum: () => boolean;
  readonly selfName: string;
  readonly getSnapshotPath: (name: string) => string;
  /**
   * Reads the snapshot file and returns its size, SHA-256, encoding and any problem.
   * @throws AppError `NOT_FOUND` if the file does not exist.
   */
  readonly inspect: (
    file: string,
    signal: AbortSignal,
  ) => Promise<Pick<StoredSnapshot, 'sizeBytes' | 'sha256' | 'problem' | 'encoding'>>;
  /**
   * Returns the etcd minor version of the snapshot's data. Null means 3.5, or that the version is unknown until the
   * snapshot is restored.
   */
  readonly readStorageVersion: (file: string) => Promise<string | null>;
  /** Returns the verification result of this replica's copy, or null if the copy has not been verified. */
  readonly getVerification: (name: string, signal: AbortSignal) => Promise<Verification | null>;
  readonly getLocalReadiness: () => Promise<RestoreReadiness>;
  readonly fetchReadiness: (replicaUrl: string, signal: AbortSignal) => Promise<RestoreReadiness>;
  readonly store: Pick<RestoreStore, 'countChangesSince' | 'revision'>;
};

/** The plan for the user, with the details that are needed to start the restore. */
export type PlannedClusterRestore = {
  readonly plan: RestorePlan;
  readonly source: RestoreSource;
  readonly voters: readonly RestoreVoter[];
  readonly generation: number;
};

/**
 * Builds the plan for restoring the named backup from this replica's copy.
 *
 * @throws AppError `NOT_FOUND` if this replica has no copy, or `UPGRADE_UNSUPPORTED` if the backup is too old.
 */
export const planRestore = async (
  deps: PlanDeps,
  name: string,
  signal: AbortSignal,
): Promise<PlannedClusterRestore> => {
  const file = deps.getSnapshotPath(name);
  await requireSupportedManifest(file);
  const [inspection, manifest, verification, local, storageVersion] = await Promise.all([
    deps.inspect(file, signal),
    readManifest(file),
    deps.getVerification(name, signal).catch(() => null),
    deps.getLocalReadiness(),
    deps.readStorageVersion(file),
  ]);
  const voters = listVoters(deps.members());
  const revision = verification?.found?.revision ?? manifest?.revision ?? null;
  const keys = verification?.found?.keys ?? manifest?.keys ?? null;
  const [live, ...memberChecks] = await Promise.all([
    deps.store.countChangesSince(BigInt(revision ?? 0), signal),
    ...deps
      .members()
      .map((member) => checkMember(deps, { member, local, sizeBytes: estimateWorkBytes(inspection) }, signal)),
  ]);
  const checks = [
    ...checkFile({ inspection, manifest, verification }),
    ...checkStorageVersion(storageVersion, local),
    checkCa(local, { manifest, verification }),
    ...checkCluster(deps),
    ...memberChecks.flat(),
  ];
  const isComparable = revision !== null && manifest?.cluster?.generation === local.generation;
  const changes = keys === null ? [] : planChanges(keys, live, { isComparable });
  return {
    source: { name, sha256: inspection.sha256, sizeBytes: inspection.sizeBytes, revision, keys },
    voters,
    generation: local.generation,
    plan: {
      name,
      takenAt: new Date(parseSnapshotTime(name) ?? 0).toISOString(),
      sizeBytes: inspection.sizeBytes,
      revision,
      replicas: voters.map((voter) => voter.name),
      checks,
      changes: [...changes],
      preview: null,
      consequences: CONSEQUENCES,
      isAllowed: checks.every(({ verdict }) => verdict !== 'fail'),
    },
  };
};

/**
 * Returns the size that the free space check multiplies. For an encoded backup, this is the decoded size plus half of
 * the file size, because a replica also stores the encoded file while it prepares.
 */
const estimateWorkBytes = ({ sizeBytes, encoding }: Pick<StoredSnapshot, 'sizeBytes' | 'encoding'>): number =>
  encoding === null ? sizeBytes : encoding.plainSizeBytes + Math.ceil(sizeBytes / 2);

const CONSEQUENCES = [
  'The key-value store, file names, queues and jobs return to the backup. VMs, images, hosts and settings keep their newer state. So do projects, pools, network rules, schedules and alert channels, unless you roll them back in the review.',
  'Each control plane host keeps the current data until the next restore, so you can undo this one. Events and the audit log are preserved.',
  'All users are signed out and must sign in with their current passwords and two-factor settings. Users, roles, tokens and keys that were added after the backup are removed. Those that were deleted or revoked after the backup stay revoked.',
  'The cluster is on hold until every host has reported. If something needs a decision, the hold lasts until an administrator accepts the review. Running VMs are not affected.',
  'Webhooks and commands that were unfinished when the backup was created are canceled, unless you choose to run them again. Other running jobs count as lost attempts. Host joins and removals that were in progress are discarded.',
  'Writes are unavailable for a few seconds while the hosts switch to the restored data.',
];

/** Reads the manifest next to a snapshot file. Returns null if the manifest is missing or invalid. */
export const readManifest = async (file: string): Promise<Manifest | null> => {
  const text = await readFileIfExists(join(dirname(file), manifestFileName(basename(file))));
  return tryOrNull(() => (text === null ? null : ManifestSchema.parse(JSON.parse(text))));
};

/** Returns the voters, all of which must take part in a restore. */
export const listVoters = (members: readonly Member[]): RestoreVoter[] =>
  members
    .filter(({ role }) => role === 'voter')
    .map(({ name, peerUrls, replicaUrl }) => ({ name, peerUrl: peerUrls[0] ?? '', replicaUrl: replicaUrl ?? '' }));

const clusterCheck = (id: string, result: CheckResult): Check => ({ id, ...result });
const failedReplicaCheck = (host: string, detail: string, fix: string): Check => ({
  id: 'replica',
  host,
  ...failed(detail, fix),
});

type Evidence = { readonly manifest: Manifest | null; readonly verification: Verification | null };

const checkFile = ({
  inspection,
  manifest,
  verification,
}: Evidence & {
  readonly inspection: { readonly problem: string | null; readonly sha256: string };
}): Check[] => {
  if (inspection.problem !== null) return [clusterCheck('file', failed(inspection.problem, USE_ANOTHER_BACKUP_FIX))];
  if (manifest !== null && manifest.sha256 !== inspection.sha256)
    return [
      clusterCheck(
        'file',
        failed("the snapshot is intact, but its SHA-256 does not match the backup's manifest", USE_ANOTHER_BACKUP_FIX),
      ),
    ];
  const checksumCheck = clusterCheck('file', passed("the snapshot's embedded SHA-256 checksum is valid"));
  const notVerifiedDetail =
    'the backup has not been verified yet; every control plane host will run a test restore before any data is changed';
  if (verification === null)
    return [
      checksumCheck,
      clusterCheck(
        'verified',
        warning(notVerifiedDetail, 'To find out how long the restore will take, verify the backup before you start.'),
      ),
    ];
  if (isVerified(verification))
    return [
      checksumCheck,
      clusterCheck(
        'verified',
        passed(`the backup was verified by ${verification.by} on ${formatTime(verification.atMs)}`),
      ),
    ];
  const failedCheck = verification.checks.find(({ outcome }) => outcome === 'failed');
  return [
    checksumCheck,
    clusterCheck(
      'verified',
      failed(failedCheck?.detail ?? 'the test restore of the backup failed', USE_ANOTHER_BACKUP_FIX),
    ),
  ];
};

const USE_ANOTHER_BACKUP_FIX = 'Use another copy of this backup, or a different backup that is verified.';

const checkStorageVersion = (storageVersion: string | null, { versions }: RestoreReadiness): Check[] =>
  isStorageVersionTooNew(storageVersion, versions.etcd)
    ? [
        clusterCheck(
          'etcd',
          failed(
            `the backup contains etcd ${storageVersion} data, which etcd ${versions.etcd} cannot read`,
            `Install etcd ${storageVersion} on every control plane host first, or use an older backup.`,
          ),
        ),
      ]
    : [];

/**
 * Checks that the backup contains this cluster's CA. Replicas refuse to serve data whose CA differs from the CA on
 * disk, so this is checked in advance.
 */
const checkCa = (local: RestoreReadiness, { manifest, verification }: Evidence): Check => {
  const fingerprint = verification?.found?.caFingerprint ?? manifest?.cluster?.caFingerprint ?? null;
  if (fingerprint === null && verification !== null && isVerified(verification))
    return clusterCheck(
      'ca',
      failed(
        'the snapshot contains no cluster CA, so it is not from a Quorate cluster',
        'Browse the backup, or restore it to a standalone etcd with "etcdutl snapshot restore".',
      ),
    );
  if (fingerprint === null)
    return clusterCheck('ca', failed('the CA of the backup is unknown', 'Verify the backup first.'));
  if (fingerprint === local.caFingerprint) return clusterCheck('ca', passed("the backup contains this cluster's CA"));
  if (local.formerCas.includes(fingerprint))
    return clusterCheck(
      'ca',
      passed('the backup contains a previous CA of this cluster, which will be replaced by the current CA'),
    );
  return clusterCheck(
    'ca',
    failed(
      `the backup belongs to another cluster: it contains a different CA (${fingerprint})`,
      'Restore the backup to a new host with "quorated restore --from".',
    ),
  );
};

const checkCluster = (deps: PlanDeps): Check[] => [
  deps.hasQuorum()
    ? clusterCheck('quorum', passed('the cluster has quorum'))
    : clusterCheck(
        'quorum',
        failed(
          'the cluster has no quorum, so the current data cannot be backed up safely',
          'Start the voters that are down, or recover the cluster with "quorated recover".',
        ),
      ),
  deps.joins() === 0
    ? clusterCheck('joins', passed('no host is joining'))
    : clusterCheck(
        'joins',
        failed(
          'a host is still joining the cluster',
          'Wait until the learner is promoted to a voter, or remove the learner.',
        ),
      ),
];

type MemberCheckInput = { readonly member: Member; readonly local: RestoreReadiness; readonly sizeBytes: number };

const checkMember = async (
  deps: PlanDeps,
  { member, local, sizeBytes }: MemberCheckInput,
  signal: AbortSignal,
): Promise<Check[]> => {
  const { name, role, replicaUrl } = member;
  // A standby does not take part. After the restore, it detects the newer generation and requests to rejoin.
  if (role === 'standby')
    return name === deps.selfName
      ? [failedReplicaCheck(name, 'a standby host cannot coordinate a restore', 'Send the restore request to a voter.')]
      : [];
  if (role !== 'voter')
    return [
      failedReplicaCheck(
        name,
        'the host is still a learner',
        'Wait until the learner is promoted to a voter, or remove the learner.',
      ),
    ];
  if (name === deps.selfName) return checkReplicaReadiness(local, { coordinator: local, sizeBytes });
  if (replicaUrl === null)
    return [
      failedReplicaCheck(
        name,
        "the host's address is unknown",
        `Start ${name}. Every voter must take part in the restore.`,
      ),
    ];
  return deps.fetchReadiness(replicaUrl, signal).then(
    (readiness) => checkReplicaReadiness(readiness, { coordinator: local, sizeBytes }),
    (error: unknown) => [
      failedReplicaCheck(
        name,
        `the host is not responding: ${toAppError(error).message}`,
        `Start ${name}, or remove it from the cluster. Every voter must take part in the restore.`,
      ),
    ],
  );
};
