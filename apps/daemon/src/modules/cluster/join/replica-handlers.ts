/**
 * Implements the requests that joining hosts and other replicas send to the replica listener: the join steps (see
 * `cluster-side.ts`), certificate issuance, key distribution and status reports.
 */

import { X509Certificate } from 'node:crypto';
import type { Certificate } from '@quorate/core/api/certificates';
import type { ReclaimStatus } from '@quorate/core/cluster/defragmentation';
import type { Disk } from '@quorate/core/cluster/disk';
import { evaluateDisk } from '@quorate/core/cluster/disk';
import type { JoinPhase } from '@quorate/core/cluster/join-saga';
import type { PeerLink } from '@quorate/core/cluster/links';
import { addSample, estimateEtaSeconds, type ProgressSample, percentApplied } from '@quorate/core/cluster/progress';
import type { Timers } from '@quorate/core/cluster/timers';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { JoinRecord, PeerView } from '@quorate/core/join/join-record';
import type {
  CaKeyResponse,
  CommitRequest,
  CommitResponse,
  PrepareRequest,
  PrepareResponse,
  ProgressRequest,
  ProgressResponse,
  ReplicaStatus,
  Versions,
} from '@quorate/core/join/wire';
import type { EtcdClient, EtcdMember } from '@quorate/etcd/api';
import { raceAbort, withTimeout } from '@quorate/kit/abort';
import type { ClusterClock } from '@quorate/kit/cluster-clock';
import { readCsr } from '@quorate/pki/csr';
import { createIssuer } from '@quorate/pki/leaf';
import { leafHosts } from '@quorate/pki/leaf-hosts';
import { getSerial } from '@quorate/pki/revocation-list';
import type { ClusterCa, PeerIdentity } from '@quorate/pki/types';
import { type ClusterChecksDeps, createClusterChecks } from './cluster-checks';
import { type ClusterSideDeps, createClusterSide, type UndoJoinRequest } from './cluster-side';

export type ReplicaHandlersDeps = ClusterSideDeps & {
  readonly etcd: Pick<EtcdClient, 'memberList' | 'memberAddLearner' | 'memberRemove' | 'status'>;
  readonly clock: ClusterClock;
  readonly self: () => { readonly name: string; readonly replicaUrl: string; readonly publicUrl: string | null };
  /** Returns the CA as this replica currently has it. The private key is present only after the promotion. */
  readonly ca: () => ClusterCa;
  /** Returns the content of `cluster.key`, or null until the key is verified to be this cluster's key. */
  readonly clusterKeyText: () => string | null;
  readonly generation: number;
  readonly generationSinceMs: number | null;
  readonly timers: Timers;
  readonly versions: () => Versions;
  readonly replicaUrls: () => readonly string[];
  readonly view: () => PeerView;
  /** Returns the Raft connections of this member. */
  readonly links: () => readonly PeerLink[];
  readonly certificates: () => Promise<readonly Certificate[]>;
  readonly reclaim: () => ReclaimStatus | null;
  readonly leaderGap: () => ReplicaStatus['leaderGap'];
  readonly disks: () => readonly Disk[];
  /** Returns the reason why etcd does not respond, or null if no reason is known. */
  readonly getEtcdFailure: () => AppError | null;
  readonly etcdData: () => Promise<ReplicaStatus['etcdData']>;
  readonly programs: () => ReplicaStatus['programs'];
};

/**
 * The latest progress reports that this replica received, by join ID. They are more recent than the join records, which
 * are written at most every two seconds.
 */
export type JoinReports = Map<string, CachedReport>;
type CachedReport = {
  readonly appliedIndex: bigint | null;
  /** The time at which the applied index last increased, in Unix milliseconds. */
  readonly atMs: number;
  /** The time of this report in Unix milliseconds, or null if the joining host's etcd was not serving requests yet. */
  readonly servedAtMs: number | null;
  readonly samples: readonly ProgressSample[];
};

/** Creates the handlers for the replica listener. The handlers store progress reports in `reports`. */
export const createReplicaHandlers = (deps: ReplicaHandlersDeps, checks: ClusterChecksDeps, reports: JoinReports) => {
  const clusterSide = createClusterSide({ ...deps, runChecks: createClusterChecks(checks) });
  const etcdData = withCachedFallback(deps.etcdData);

  return {
    prepare: async (request: PrepareRequest, from: string, signal: AbortSignal): Promise<PrepareResponse> => {
      const [checkResults, status, members] = await Promise.all([
        clusterSide.prepare(request, from, signal),
        deps.etcd.status({ signal }),
        deps.etcd.memberList({ linearizable: false, signal }),
      ]);
      return {
        checks: checkResults,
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
      // Fail before the token is consumed, because certificates cannot be issued without the CA key.
      if (deps.ca().keyPem === null)
        throw new AppError('CA_KEY_MISSING', {
          message: `host ${deps.self().name} does not have the CA private key yet`,
        });
      const csr = await readCsr(request.csrPem);
      if (csr.publicKeySha256 !== request.joiner.publicKeySha256)
        throw new AppError('INVALID_INPUT', {
          message: 'the public key in the certificate signing request does not match the key of the joining host',
        });
      const { record, members } = await clusterSide.admit(request, from, signal);
      const { response, serials } = await buildCommitResponse(deps, {
        record,
        members,
        publicKeyPem: csr.publicKeyPem,
      });
      await clusterSide.recordCertificates(record.id, serials, signal);
      return response;
    },

    progress: async (
      { joinId, request, peer }: { joinId: string; request: ProgressRequest; peer: PeerIdentity },
      signal: AbortSignal,
    ): Promise<ProgressResponse> => {
      const nowMs = deps.clock.now();
      const status = await deps.etcd.status({ signal });
      const record = await clusterSide.progress({ joinId, request, peer, leaderIndex: status.raftIndex }, signal);
      const report = updateReport(reports.get(joinId), request, nowMs);
      if (record.phase === 'promoted' || record.phase === 'undone') reports.delete(joinId);
      else reports.set(joinId, report);
      return {
        phase: record.phase,
        leaderIndex: status.raftIndex.toString(),
        percent: percentApplied(report.appliedIndex, status.raftIndex),
        etaSeconds: estimateEtaSeconds(report.samples, status.raftIndex),
        stallReason: null,
        undoneReason: record.undoneReason,
        ...(record.standby ? { standby: true } : {}),
      };
    },

    undo: async (request: UndoJoinRequest, signal: AbortSignal): Promise<{ phase: JoinPhase }> => ({
      phase: await clusterSide.undo(request, signal),
    }),

    replicaStatus: () => describeReplica({ ...deps, etcdData }),

    view: (): PeerView => deps.view(),
    certificates: deps.certificates,

    caKey: async (peer: PeerIdentity, signal: AbortSignal): Promise<CaKeyResponse> => {
      const { keyPem } = deps.ca();
      if (keyPem === null)
        throw new AppError('CA_KEY_MISSING', {
          message: `host ${deps.self().name} does not have the CA private key`,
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
 * Limits the wait for a read of etcd's database file, which can take many seconds on an overloaded host. After the
 * limit, the returned function yields the result of the previous read, while the current read continues.
 */
const withCachedFallback = (read: ReplicaHandlersDeps['etcdData']): ReplicaHandlersDeps['etcdData'] => {
  let cached: ReplicaStatus['etcdData'] = null;
  let reading: Promise<void> | null = null;
  const refresh = async (): Promise<void> => {
    cached = await read().catch(() => null);
    reading = null;
  };
  return async () => {
    reading ??= refresh();
    await raceAbort(reading, withTimeout(undefined, ETCD_DATA_WAIT_MS)).catch(() => undefined);
    return cached;
  };
};

/** Builds the status that other replicas poll every second. */
const describeReplica = async (deps: ReplicaHandlersDeps): Promise<ReplicaStatus> => {
  // etcd may still respond, but it can commit nothing.
  const hungDisk = deps.disks().find(({ isHung }) => isHung);
  if (hungDisk !== undefined)
    throw new AppError('ETCD_UNAVAILABLE', {
      message: `writes to ${hungDisk.path} hang`,
      data: { faultyDisk: hungDisk },
    });
  // A slow etcd gets the default timeout. If a problem is known, fail early enough for the caller to receive the error.
  const statusRequest = deps.etcd
    .status(deps.getEtcdFailure() === null ? {} : { timeoutMs: 700 })
    .catch((error: unknown) => {
      const failure = deps.getEtcdFailure() ?? error;
      const faultyDisk = deps.disks().find((disk) => disk.use === 'data' && evaluateDisk(disk) !== 'fine');
      if (faultyDisk === undefined) throw failure;
      const { code, message, hint, steps } = toAppError(failure);
      throw new AppError(code, { message, hint, steps, data: { faultyDisk } });
    });
  const [status, etcdData] = await Promise.all([statusRequest, deps.etcdData()]);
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
    leaderGap: deps.leaderGap(),
    disks: [...deps.disks()],
    etcdData,
    programs: deps.programs(),
    ...deps.clock.report(),
  };
};

const updateReport = (previous: CachedReport | undefined, request: ProgressRequest, nowMs: number): CachedReport => {
  const index = request.appliedIndex === null ? null : BigInt(request.appliedIndex);
  const hasAdvanced =
    previous === undefined || (index !== null && (previous.appliedIndex === null || index > previous.appliedIndex));
  const samples =
    index === null
      ? (previous?.samples ?? [])
      : addSample(previous?.samples ?? [], { atMs: nowMs, appliedIndex: index });
  const servedAtMs = request.dbSizeBytes === null ? null : nowMs;
  return {
    appliedIndex: index ?? previous?.appliedIndex ?? null,
    atMs: hasAdvanced ? nowMs : previous.atMs,
    servedAtMs,
    samples,
  };
};

/** The dependencies of `buildCommitResponse`. */
type CommitResponseDeps = {
  readonly ca: () => ClusterCa;
  readonly generation: number;
  readonly generationSinceMs: number | null;
  readonly replicaUrls: () => readonly string[];
  readonly view: () => PeerView;
};

/**
 * Issues the certificates of an admitted host and lists the members for its etcd. Returns the commit response and the
 * serials of the certificates.
 */
const buildCommitResponse = async (
  deps: CommitResponseDeps,
  admitted: { record: JoinRecord; members: readonly EtcdMember[]; publicKeyPem: string },
): Promise<{
  readonly response: CommitResponse;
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
  // etcd matches this list to the cluster's members by URL and requires every member, so an unnamed member uses its ID.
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
  const response = {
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
  return { response, serials: Object.values(certificates).map((pem) => getSerial(new X509Certificate(pem))) };
};
