/** What a restore would do, and whether every replica can: a line for each check. Changes nothing. */

import { basename, dirname, join } from 'node:path';
import type { RestoreCheck, RestorePlan } from '@quorate/core/api/restore';
import { type Manifest, ManifestSchema } from '@quorate/core/backup/manifest';
import { manifestNameOf, snapshotTimeOf } from '@quorate/core/backup/snapshot-name';
import { isVerified, type Verification } from '@quorate/core/backup/verification';
import type { Member } from '@quorate/core/cluster/member';
import { toAppError } from '@quorate/core/errors/app-error';
import { planChanges } from '@quorate/core/restore/changes';
import type { RestoreSource, RestoreVoter } from '@quorate/core/restore/operation';
import type { RestoreReadiness } from '@quorate/core/restore/wire';
import { formatTime } from '@quorate/core/text/format';
import { isTooNew } from '@quorate/etcd/snapshot-version';
import type { StoredSnapshot } from '@quorate/etcd/stored-snapshot';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { judgeReplica } from './judge-replica';
import type { RestoreStore } from './store';

export type PlanDeps = {
  readonly members: () => readonly Member[];
  readonly joins: () => number;
  readonly hasQuorum: () => boolean;
  readonly selfName: string;
  readonly fileOf: (name: string) => string;
  /** Reads the file: its size, its SHA-256, and what is wrong with it. Throws NOT_FOUND. */
  readonly inspect: (
    file: string,
    signal: AbortSignal,
  ) => Promise<Pick<StoredSnapshot, 'sizeBytes' | 'sha256' | 'problem' | 'encoding'>>;
  /** The minor version of etcd whose data it holds; null: 3.5, or it does not show before it is restored. */
  readonly formOf: (file: string) => Promise<string | null>;
  /** Of the copy on this replica; null: not yet. */
  readonly verificationOf: (name: string, signal: AbortSignal) => Promise<Verification | null>;
  readonly own: () => Promise<RestoreReadiness>;
  readonly readinessOf: (replicaUrl: string, signal: AbortSignal) => Promise<RestoreReadiness>;
  readonly store: Pick<RestoreStore, 'kindsSince' | 'revision'>;
};

export type Planned = {
  readonly plan: RestorePlan;
  readonly source: RestoreSource;
  readonly voters: readonly RestoreVoter[];
  readonly generation: number;
};

/** Throws NOT_FOUND when there is no such snapshot on this replica. */
export const planRestore = async (deps: PlanDeps, name: string, signal: AbortSignal): Promise<Planned> => {
  const file = deps.fileOf(name);
  const [found, manifest, verification, own, form] = await Promise.all([
    deps.inspect(file, signal),
    readManifest(file),
    deps.verificationOf(name, signal).catch(() => null),
    deps.own(),
    deps.formOf(file),
  ]);
  const voters = votersOf(deps.members());
  const revision = verification?.found?.revision ?? manifest?.revision ?? null;
  const keys = verification?.found?.keys ?? manifest?.keys ?? null;
  const [live, ...ofMembers] = await Promise.all([
    deps.store.kindsSince(BigInt(revision ?? 0), signal),
    ...deps.members().map((member) => checkMember(deps, { member, own, sizeBytes: workBytesOf(found) }, signal)),
  ]);
  const checks = [
    ...checkFile({ found, manifest, verification }),
    ...checkForm(form, own),
    checkCa(own, { manifest, verification }),
    ...checkCluster(deps),
    ...ofMembers.flat(),
  ];
  const isComparable = revision !== null && manifest?.cluster?.generation === own.generation;
  const changes = keys === null ? [] : planChanges(keys, live, { isComparable });
  return {
    source: { name, sha256: found.sha256, sizeBytes: found.sizeBytes, revision, keys },
    voters,
    generation: own.generation,
    plan: {
      name,
      takenAt: new Date(snapshotTimeOf(name) ?? 0).toISOString(),
      sizeBytes: found.sizeBytes,
      revision,
      replicas: voters.map((voter) => voter.name),
      checks,
      changes: [...changes],
      consequences: CONSEQUENCES,
      isAllowed: checks.every(({ outcome }) => outcome !== 'failed'),
    },
  };
};

/** What every replica has of it while it prepares, twice over: what it was sent, decoded if need be, and what is restored from it. */
const workBytesOf = ({ sizeBytes, encoding }: Pick<StoredSnapshot, 'sizeBytes' | 'encoding'>): number =>
  encoding === null ? sizeBytes : encoding.plainSizeBytes + Math.ceil(sizeBytes / 2);

const CONSEQUENCES = [
  'All changes made after the backup are removed from the cluster. Each replica keeps the current data until the next restore, so you can revert with "quorate restore undo". Events and the audit log are preserved.',
  'All users are signed out and must sign in with the passwords and two-factor settings stored in the backup. Users and API tokens created after the backup are removed. Users and API tokens deleted after the backup become valid again.',
  'Jobs that were running when the backup was created count as lost attempts and are retried according to their retry settings. Replica joins and removals that were in progress are discarded.',
  'Writes are unavailable for a few seconds while the replicas switch to the restored data.',
];

/** The manifest beside a snapshot; null: none that can be read. */
export const readManifest = async (file: string): Promise<Manifest | null> => {
  const text = await readFileIfExists(join(dirname(file), manifestNameOf(basename(file))));
  try {
    return text === null ? null : ManifestSchema.parse(JSON.parse(text));
  } catch {
    return null;
  }
};

/** Those who have to take part. */
export const votersOf = (members: readonly Member[]): RestoreVoter[] =>
  members
    .filter(({ role }) => role === 'voter')
    .map(({ name, peerUrls, replicaUrl }) => ({ name, peerUrl: peerUrls[0] ?? '', replicaUrl: replicaUrl ?? '' }));

type Verdict = Omit<RestoreCheck, 'check' | 'replica'>;
const line = (check: string, verdict: Verdict): RestoreCheck => ({ check, replica: null, ...verdict });
const wrong = (replica: string, detail: string, fix: string): RestoreCheck => ({
  check: 'replica',
  replica,
  ...failed(detail, fix),
});
const passed = (detail: string): Verdict => ({ outcome: 'passed', detail, fix: null });
const failed = (detail: string, fix: string): Verdict => ({ outcome: 'failed', detail, fix });

type Evidence = { readonly manifest: Manifest | null; readonly verification: Verification | null };

const checkFile = ({
  found,
  manifest,
  verification,
}: Evidence & { readonly found: { readonly problem: string | null; readonly sha256: string } }): RestoreCheck[] => {
  if (found.problem !== null) return [line('file', failed(found.problem, ANOTHER))];
  if (manifest !== null && manifest.sha256 !== found.sha256)
    return [
      line('file', failed("the snapshot is intact, but its SHA-256 does not match the backup's manifest", ANOTHER)),
    ];
  const whole = line('file', passed("the snapshot's embedded SHA-256 checksum is valid"));
  const notYet =
    'the backup has not been verified yet; every replica will run a test restore before any data is changed';
  if (verification === null)
    return [
      whole,
      line('verified', {
        outcome: 'warning',
        detail: notYet,
        fix: 'To find out how long the restore will take, verify the backup before you start.',
      }),
    ];
  if (isVerified(verification))
    return [
      whole,
      line('verified', passed(`the backup was verified by ${verification.by} on ${formatTime(verification.atMs)}`)),
    ];
  const broken = verification.checks.find(({ outcome }) => outcome === 'failed');
  return [whole, line('verified', failed(broken?.detail ?? 'the test restore of the backup failed', ANOTHER))];
};

const ANOTHER =
  'Use another copy of this backup, or a different backup. "quorate backup list" shows which backups are verified.';

const checkForm = (form: string | null, { versions }: RestoreReadiness): RestoreCheck[] =>
  isTooNew(form, versions.etcd)
    ? [
        line(
          'etcd',
          failed(
            `the backup contains etcd ${form} data, which etcd ${versions.etcd} cannot read`,
            `Install etcd ${form} on every replica first, or use an older backup.`,
          ),
        ),
      ]
    : [];

/** Replicas refuse to serve data whose CA is not the one on disk: so that is asked first. */
const checkCa = (own: RestoreReadiness, { manifest, verification }: Evidence): RestoreCheck => {
  const fingerprint = verification?.found?.caFingerprint ?? manifest?.cluster?.caFingerprint ?? null;
  if (fingerprint === null && verification !== null && isVerified(verification))
    return line(
      'ca',
      failed(
        'the snapshot contains no cluster CA, so it is not from a Quorate cluster',
        'Inspect the snapshot with "quorate backup browse", or restore it to a standalone etcd with "etcdutl snapshot restore".',
      ),
    );
  if (fingerprint === null)
    return line(
      'ca',
      failed('the CA of the backup is unknown', 'Verify the backup first with "quorate backup verify".'),
    );
  if (fingerprint === own.caFingerprint) return line('ca', passed("the backup contains this cluster's CA"));
  if (own.formerCas.includes(fingerprint))
    return line(
      'ca',
      passed('the backup contains a previous CA of this cluster, which will be replaced by the current CA'),
    );
  return line(
    'ca',
    failed(
      `the backup belongs to another cluster: it contains a different CA (${fingerprint})`,
      'Restore the backup to a new replica with "quorated restore --from".',
    ),
  );
};

const checkCluster = (deps: PlanDeps): RestoreCheck[] => [
  deps.hasQuorum()
    ? line('quorum', passed('the cluster has quorum'))
    : line(
        'quorum',
        failed(
          'the cluster has no quorum, so the current data cannot be backed up safely',
          'Start the voters that are down, or recover the cluster with "quorated recover".',
        ),
      ),
  deps.joins() === 0
    ? line('joins', passed('no replica is joining'))
    : line(
        'joins',
        failed(
          'a replica is still joining the cluster',
          'Wait until the learner is promoted to a voter, or remove the learner.',
        ),
      ),
];

type One = { readonly member: Member; readonly own: RestoreReadiness; readonly sizeBytes: number };

const checkMember = async (
  deps: PlanDeps,
  { member, own, sizeBytes }: One,
  signal: AbortSignal,
): Promise<RestoreCheck[]> => {
  const { name, role, replicaUrl } = member;
  // It takes no part: it finds the cluster in a later generation, and asks to be let in again.
  if (role === 'standby')
    return name === deps.selfName
      ? [wrong(name, 'a standby replica cannot coordinate a restore', 'Send the restore request to a voter.')]
      : [];
  if (role !== 'voter')
    return [
      wrong(
        name,
        'the replica is still a learner',
        'Wait until the learner is promoted to a voter, or remove the learner.',
      ),
    ];
  if (name === deps.selfName) return judgeReplica(own, { own, sizeBytes });
  if (replicaUrl === null)
    return [
      wrong(name, "the replica's address is unknown", `Start ${name}. Every voter must take part in the restore.`),
    ];
  return deps.readinessOf(replicaUrl, signal).then(
    (readiness) => judgeReplica(readiness, { own, sizeBytes }),
    (error: unknown) => [
      wrong(
        name,
        `the replica is not responding: ${toAppError(error).message}`,
        `Start ${name}, or remove it from the cluster. Every voter must take part in the restore.`,
      ),
    ],
  );
};
