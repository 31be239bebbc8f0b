/**
 * Answers what joiners and other replicas ask on the replica listener, from the rooms behind it: admits (`cluster-side.ts`), signs, tells.
 */

import { X509Certificate } from 'node:crypto';
import type { Certificate } from '@quorate/core/api/certificates';
import type { ReclaimState } from '@quorate/core/api/database';
import type { PeerLink } from '@quorate/core/cluster/links';
import { addSample, estimateEtaSeconds, type ProgressSample, percentOf } from '@quorate/core/cluster/progress';
import { AppError } from '@quorate/core/errors/app-error';
import type { Disk } from '@quorate/core/health/disk';
import type { JoinRecord, PeerView } from '@quorate/core/join/join-record';
import type { JoinPhase } from '@quorate/core/join/saga';
import type {
  CaKeyResponse,
  CommitRequest,
  CommitResponse,
  PrepareRequest,
  PrepareResponse,
  ProgressRequest,
  ProgressResponse,
  ReplicaStatus,
  Timers,
  Versions,
} from '@quorate/core/join/wire';
import type { EtcdClient, EtcdMember } from '@quorate/etcd/api';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { ClusterClock } from '@quorate/kit/cluster-clock';
import type { ClusterCa, PeerIdentity } from '@quorate/pki/api';
import { readCsr } from '@quorate/pki/csr';
import { createIssuer } from '@quorate/pki/leaf';
import { leafHosts } from '@quorate/pki/leaf-hosts';
import { serialOf } from '@quorate/pki/revocation-list';
import { type ClusterChecksDeps, createClusterChecks } from './cluster-checks';
import { type ClusterSideDeps, createClusterSide, type UndoWish } from './cluster-side';

export type ReplicaPortDeps = ClusterSideDeps & {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'memberAddLearner' | 'memberRemove' | 'status'>;
  readonly clock: ClusterClock;
  readonly self: () => { readonly name: string; readonly replicaUrl: string; readonly publicUrl: string | null };
  /** The CA as this replica holds it now; its key arrives with the promotion. */
  readonly ca: () => ClusterCa;
  /** The line of cluster.key; null until it is known to be the cluster's. */
  readonly clusterKeyText: () => string | null;
  readonly generation: number;
  readonly generationSinceMs: number | null;
  readonly timers: Timers;
  readonly versions: () => Versions;
  readonly replicaUrls: () => readonly string[];
  readonly view: () => PeerView;
  /** Raft connections of this member. */
  readonly links: () => readonly PeerLink[];
  readonly certificates: () => Promise<readonly Certificate[]>;
  readonly reclaim: () => ReclaimState | null;
  readonly disks: () => readonly Disk[];
  /** Why etcd does not answer, where that is known. */
  readonly etcdTrouble: () => AppError | null;
  readonly etcdData: () => Promise<ReplicaStatus['etcdData']>;
  readonly programs: () => ReplicaStatus['programs'];
};

/** Newest reports of joiners to this replica: fresher than the records, which are written every two seconds at most. */
export type JoinReports = Map<string, Report>;
type Report = {
  readonly appliedIndex: bigint | null;
  /** When the index last grew: a joiner that only repeats itself makes no progress. */
  readonly atMs: number;
  /** When it came, if the joiner's etcd had answered. */
  readonly servedAtMs: number | null;
  readonly samples: readonly ProgressSample[];
};

export const createReplicaPort = (deps: ReplicaPortDeps, checks: ClusterChecksDeps, reports: JoinReports) => {
  const side = createClusterSide({ ...deps, runChecks: createClusterChecks(checks) });
  const etcdData = withoutLongWait(deps.etcdData);

  return {
    prepare: async (request: PrepareRequest, from: string, signal: AbortSignal): Promise<PrepareResponse> => {
      const [found, status, members] = await Promise.all([
        side.prepare(request, from, signal),
        deps.etcd.status({ signal }),
        deps.etcd.memberList({ linearizable: false, signal }),
      ]);
      return {
        checks: found,
        clusterId: deps.ca().clusterId,
        servedBy: deps.self().name,
        serverTime: new Date(deps.clock.now()).toISOString(),
        timers: deps.timers,
        versions: deps.versions(),
        dbSizeBytes: Number(status.dbSizeBytes),
        replicaUrls: [...deps.replicaUrls()],
        peerUrls: members.filter((member) => !member.isLearner).flatMap((member) => [...member.peerUrls]),
      };
    },

    commit: async (request: CommitRequest, from: string, signal: AbortSignal): Promise<CommitResponse> => {
      // Refused before anything is spent: without the key nothing could be signed afterwards.
      if (deps.ca().keyPem === null)
        throw new AppError('CA_KEY_MISSING', {
          message: `replica ${deps.self().name} does not have the CA private key yet`,
        });
      const csr = await readCsr(request.csrPem);
      if (csr.publicKeySha256 !== request.joiner.publicKeySha256)
        throw new AppError('INVALID_INPUT', {
          message: 'the public key in the certificate signing request does not match the key of the joining host',
        });
      const { record, members } = await side.admit(request, from, signal);
      const { answer, serials } = await answerJoiner(deps, { record, members, publicKeyPem: csr.publicKeyPem });
      await side.noteCertificates(record.id, serials, signal);
      return answer;
    },

    progress: async (
      { joinId, request, peer }: { joinId: string; request: ProgressRequest; peer: PeerIdentity },
      signal: AbortSignal,
    ): Promise<ProgressResponse> => {
      const nowMs = deps.clock.now();
      const status = await deps.etcd.status({ signal });
      const record = await side.progress({ joinId, request, peer, leaderIndex: status.raftIndex }, signal);
      const report = newReport(reports.get(joinId), request, nowMs);
      if (record.phase === 'promoted' || record.phase === 'undone') reports.delete(joinId);
      else reports.set(joinId, report);
      return {
        phase: record.phase,
        leaderIndex: status.raftIndex.toString(),
        percent: percentOf(report.appliedIndex, status.raftIndex),
        etaSeconds: estimateEtaSeconds(report.samples, status.raftIndex),
        stallReason: null,
        undoneReason: record.undoneReason,
        ...(record.standby ? { standby: true } : {}),
      };
    },

    undo: async (wish: UndoWish, signal: AbortSignal): Promise<{ phase: JoinPhase }> => ({
      phase: await side.undo(wish, signal),
    }),

    replicaStatus: () => describeReplica({ ...deps, etcdData }),

    view: (): PeerView => deps.view(),
    certificates: deps.certificates,

    caKey: async (peer: PeerIdentity, signal: AbortSignal): Promise<CaKeyResponse> => {
      const { keyPem } = deps.ca();
      if (keyPem === null)
        throw new AppError('CA_KEY_MISSING', {
          message: `replica ${deps.self().name} does not have the CA private key`,
        });
      const member = (await deps.etcd.memberList({ signal })).find((candidate) => candidate.name === peer.memberName);
      if (!member) throw new AppError('FORBIDDEN', { message: `${peer.memberName} is not a member of this cluster` });
      if (member.isLearner && !member.isStandby)
        throw new AppError('CONFLICT', {
          message: `${peer.memberName} is not a voter yet, so it cannot receive the CA private key and the cluster key`,
        });
      deps.logger.info({ to: peer.memberName }, 'sent the CA private key and the cluster key to a voter');
      return { keyPem, clusterKey: deps.clusterKeyText() };
    },
  };
};

const ETCD_DATA_WAIT_MS = 200;

/**
 * Reading etcd's database file takes many steps, and so many seconds on an overloaded host. A status response does not wait for
 * that: it reports the result of the previous read, and the current read continues.
 */
const withoutLongWait = (read: ReplicaPortDeps['etcdData']): ReplicaPortDeps['etcdData'] => {
  let known: ReplicaStatus['etcdData'] = null;
  let reading: Promise<void> | null = null;
  const refresh = async (): Promise<void> => {
    known = await read().catch(() => null);
    reading = null;
  };
  return async () => {
    reading ??= refresh();
    await raceAbort(reading, withTimeout(undefined, ETCD_DATA_WAIT_MS)).catch(() => undefined);
    return known;
  };
};

/** What it tells the others each second. */
const describeReplica = async (deps: ReplicaPortDeps): Promise<ReplicaStatus> => {
  // A slow etcd gets the default timeout. A known problem is reported within the time that the caller waits for a response.
  const asked = deps.etcd.status(deps.etcdTrouble() === null ? {} : { timeoutMs: 700 }).catch((error: unknown) => {
    throw deps.etcdTrouble() ?? error;
  });
  const [status, etcdData] = await Promise.all([asked, deps.etcdData()]);
  return {
    memberId: status.memberId.toString(16),
    name: deps.self().name,
    clusterId: deps.ca().clusterId,
    generation: deps.generation,
    isLearner: status.isLearner,
    leaderId: status.leaderId === 0n ? null : status.leaderId.toString(16),
    raftTerm: status.raftTerm.toString(),
    raftIndex: status.raftIndex.toString(),
    raftAppliedIndex: status.raftAppliedIndex.toString(),
    dbSizeBytes: Number(status.dbSizeBytes),
    dbInUseBytes: Number(status.dbInUseBytes),
    versions: deps.versions(),
    publicUrl: deps.self().publicUrl,
    replicaUrl: deps.self().replicaUrl,
    hasCaKey: deps.ca().keyPem !== null,
    links: [...deps.links()],
    reclaim: deps.reclaim(),
    disks: [...deps.disks()],
    etcdData,
    programs: deps.programs(),
    ...deps.clock.tell(),
  };
};

const newReport = (before: Report | undefined, request: ProgressRequest, nowMs: number): Report => {
  const index = request.appliedIndex === null ? null : BigInt(request.appliedIndex);
  const grew =
    before === undefined || (index !== null && (before.appliedIndex === null || index > before.appliedIndex));
  const samples =
    index === null ? (before?.samples ?? []) : addSample(before?.samples ?? [], { atMs: nowMs, appliedIndex: index });
  const servedAtMs = request.dbSizeBytes === null ? null : nowMs;
  return { appliedIndex: index ?? before?.appliedIndex ?? null, atMs: grew ? nowMs : before.atMs, servedAtMs, samples };
};

/** What an admitted joiner gets: its certificates, and the members that its etcd has to know. */
type AnswerDeps = {
  readonly ca: () => ClusterCa;
  readonly generation: number;
  readonly generationSinceMs: number | null;
  readonly replicaUrls: () => readonly string[];
  readonly view: () => PeerView;
};

const answerJoiner = async (
  deps: AnswerDeps,
  admitted: { record: JoinRecord; members: readonly EtcdMember[]; publicKeyPem: string },
): Promise<{
  readonly answer: CommitResponse /** Of the certificates in it. */;
  readonly serials: readonly string[];
}> => {
  const { record, members, publicKeyPem } = admitted;
  const { joiner } = record;
  const ca = deps.ca();
  const subject = {
    clusterId: ca.clusterId,
    generation: deps.generation,
    memberName: joiner.name,
    hosts: leafHosts([joiner.peerUrl, joiner.replicaUrl, joiner.publicUrl]),
  };
  const others = members.filter((member) => member.id.toString(16) !== record.memberId);
  // etcd compares the list with its own by URLs, and misses whoever is not in it: a member that nobody knows by name has its id for one.
  const initialCluster = [
    ...others.flatMap((member) => member.peerUrls.map((url) => `${member.name || member.id.toString(16)}=${url}`)),
    `${joiner.name}=${joiner.peerUrl}`,
  ].join(',');
  const issue = await createIssuer(ca, { memberName: joiner.name, nowMs: Date.now() });
  const certificates = {
    peerPem: await issue({ ...subject, kind: 'peer' }, publicKeyPem),
    replicaPem: await issue({ ...subject, kind: 'replica' }, publicKeyPem),
    serverPem: await issue({ ...subject, kind: 'server' }, publicKeyPem),
  };
  const answer = {
    clusterId: ca.clusterId,
    generation: deps.generation,
    generationSinceMs: deps.generationSinceMs,
    memberId: record.memberId ?? '',
    caCertPem: ca.certPem,
    certificates,
    initialCluster,
    replicaUrls: [...deps.replicaUrls()],
    members: [...deps.view().members],
  };
  return { answer, serials: Object.values(certificates).map((pem) => serialOf(new X509Certificate(pem))) };
};
