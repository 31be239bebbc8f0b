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
import { isTooNew } from '../../etcd/snapshot-version';
import type { StoredSnapshot } from '../../etcd/stored-snapshot';
import { readFileIfExists } from '../../kit/atomic-file';
import type { RestoreStore } from '../../store/restore-store';
import { judgeReplica } from './judge-replica';

export type PlanDeps = {
  readonly members: () => readonly Member[];
  readonly joins: () => number;
  readonly hasQuorum: () => boolean;
  readonly selfName: string;
  readonly fileOf: (name: string) => string;
  /** Reads the file: its size, its SHA-256, and what is wrong with it. Throws NOT_FOUND. */
  readonly inspect: (file: string, signal: AbortSignal) => Promise<Pick<StoredSnapshot, 'sizeBytes' | 'sha256' | 'problem' | 'encoding'>>;
  /** The minor version of etcd whose data it holds; null: 3.5, or it does not show before it is restored. */
  readonly formOf: (file: string) => Promise<string | null>;
  /** Of the copy on this replica; null: not yet. */
  readonly verificationOf: (name: string, signal: AbortSignal) => Promise<Verification | null>;
  readonly own: () => Promise<RestoreReadiness>;
  readonly readinessOf: (replicaUrl: string, signal: AbortSignal) => Promise<RestoreReadiness>;
  readonly store: Pick<RestoreStore, 'kindsSince' | 'revision'>;
};

export type Planned = { readonly plan: RestorePlan; readonly source: RestoreSource; readonly voters: readonly RestoreVoter[]; readonly generation: number };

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
  'Everything written since the snapshot is gone from the cluster; it stays beside the restored data on each replica, until the next restore, and "quorate restore undo" puts it back. Events and the audit log go on: nothing of them is lost.',
  'All sessions end: people sign in again, with the passwords and second factors of the snapshot. API tokens and users that were made since do not exist; those that were removed since work again.',
  'Jobs that ran when the snapshot was taken count as lost attempts: they are tried again by their own rules. Joins and removals that were under way are forgotten.',
  'Nothing can be written for some seconds while the replicas change over.',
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
  members.filter(({ role }) => role === 'voter').map(({ name, peerUrls, replicaUrl }) => ({ name, peerUrl: peerUrls[0] ?? '', replicaUrl: replicaUrl ?? '' }));

type Verdict = Omit<RestoreCheck, 'check' | 'replica'>;
const line = (check: string, verdict: Verdict): RestoreCheck => ({ check, replica: null, ...verdict });
const wrong = (replica: string, detail: string, fix: string): RestoreCheck => ({ check: 'replica', replica, ...failed(detail, fix) });
const passed = (detail: string): Verdict => ({ outcome: 'passed', detail, fix: null });
const failed = (detail: string, fix: string): Verdict => ({ outcome: 'failed', detail, fix });

type Evidence = { readonly manifest: Manifest | null; readonly verification: Verification | null };

const checkFile = ({
  found,
  manifest,
  verification,
}: Evidence & { readonly found: { readonly problem: string | null; readonly sha256: string } }): RestoreCheck[] => {
  if (found.problem !== null) return [line('file', failed(found.problem, ANOTHER))];
  if (manifest !== null && manifest.sha256 !== found.sha256) return [line('file', failed('it is whole, but not the file that its manifest tells of', ANOTHER))];
  const whole = line('file', passed('its content has the SHA-256 that its end tells'));
  const notYet = 'not restored and compared yet; every replica restores it before anything changes';
  if (verification === null) return [whole, line('verified', { outcome: 'warning', detail: notYet, fix: 'Verify it first, to know how long it takes.' })];
  if (isVerified(verification))
    return [whole, line('verified', passed(`restored and compared ${new Date(verification.atMs).toISOString()} by ${verification.by}`))];
  const broken = verification.checks.find(({ outcome }) => outcome === 'failed');
  return [whole, line('verified', failed(broken?.detail ?? 'it could not be restored', ANOTHER))];
};

const ANOTHER = 'Use another copy of it, or another snapshot: the list says which are verified.';

const checkForm = (form: string | null, { versions }: RestoreReadiness): RestoreCheck[] =>
  isTooNew(form, versions.etcd)
    ? [
        line(
          'etcd',
          failed(`it holds data of etcd ${form}, which etcd ${versions.etcd} cannot read`, `Install etcd ${form} on every replica first, or use an older one.`),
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
        'it holds no CA: it is a snapshot of an etcd that Quorate did not run',
        'Look into it ("quorate backup browse"); "etcdutl snapshot restore" restores it.',
      ),
    );
  if (fingerprint === null) return line('ca', failed('which CA the snapshot holds is not known', 'Verify it first: "quorate backup verify".'));
  if (fingerprint === own.caFingerprint) return line('ca', passed('the snapshot holds the CA of this cluster'));
  if (own.formerCas.includes(fingerprint)) return line('ca', passed('the snapshot holds a CA that this cluster had before; the present one takes its place'));
  return line(
    'ca',
    failed(`the snapshot holds another CA (${fingerprint}): it is of another cluster`, 'Restore it into a fresh replica: "quorated restore --from".'),
  );
};

const checkCluster = (deps: PlanDeps): RestoreCheck[] => [
  deps.hasQuorum()
    ? line('quorum', passed('a majority of voters is up'))
    : line('quorum', failed('there is no majority: nothing can be set aside safely', 'Start the voters that are down, or see "quorated recover".')),
  deps.joins() === 0
    ? line('joins', passed('no replica is joining'))
    : line('joins', failed('a replica is joining', 'Wait until it is a voter, or remove it.')),
];

type One = { readonly member: Member; readonly own: RestoreReadiness; readonly sizeBytes: number };

const checkMember = async (deps: PlanDeps, { member, own, sizeBytes }: One, signal: AbortSignal): Promise<RestoreCheck[]> => {
  const { name, role, replicaUrl } = member;
  // It takes no part: it finds the cluster in a later generation, and asks to be let in again.
  if (role === 'standby') return name === deps.selfName ? [wrong(name, 'is a standby', 'Ask a voter for the restore.')] : [];
  if (role !== 'voter') return [wrong(name, 'is a learner', 'Wait until it is a voter, or remove it.')];
  if (name === deps.selfName) return judgeReplica(own, { own, sizeBytes });
  if (replicaUrl === null) return [wrong(name, 'its replica listener is not known', `Start ${name}: every voter has to take part.`)];
  return deps.readinessOf(replicaUrl, signal).then(
    (readiness) => judgeReplica(readiness, { own, sizeBytes }),
    (error: unknown) => [wrong(name, `does not answer: ${toAppError(error).message}`, `Start ${name}, or remove it: every voter has to take part.`)],
  );
};
