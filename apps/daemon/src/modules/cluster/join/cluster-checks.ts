/**
 * Runs the cluster's half of the join preflight checks when a joining host sends a prepare request. The checks compare
 * the host's settings with the cluster's and connect back to the host's ports. They change nothing.
 */

import { isJoinLive } from '@quorate/core/cluster/join-saga';
import type { Timers } from '@quorate/core/cluster/timers';
import { evaluateArchitecture } from '@quorate/core/join/architecture';
import { passCheck } from '@quorate/core/join/check-result';
import {
  type Dial,
  type ExistingMember,
  evaluateClockOfRequest,
  evaluateClusterToken,
  evaluateDial,
  evaluateName,
  evaluatePeerUrl,
  evaluateQueue,
  evaluateTimers,
  evaluateVersions,
  evaluateVoters,
} from '@quorate/core/join/checks';
import type { JoinRecord } from '@quorate/core/join/join-record';
import type { PrepareRequest, Versions } from '@quorate/core/join/wire';
import type { EtcdMember } from '@quorate/etcd/api';
import { parseEndpointUrl, parsePeerUrl } from '@quorate/host/addresses';
import { dialBack } from '@quorate/host/dial-back';
import type { Clock } from '@quorate/kit/clock';
import { isCompetingReservation } from './admission-order';
import type { RunClusterChecks } from './cluster-side';

export type ClusterChecksDeps = {
  readonly clock: Pick<Clock, 'now'>;
  readonly clusterToken: string;
  readonly timers: Timers;
  readonly versions: () => Versions;
  /** Returns true for this replica and for members that responded recently. `memberId` is hexadecimal. */
  readonly isInContact: (memberId: string) => boolean;
  readonly liveJoins: (signal: AbortSignal) => Promise<readonly JoinRecord[]>;
};

const DIAL_TIMEOUT_MS = 2_000;

/** Creates the function that runs the cluster's preflight checks for one prepare request. */
export const createClusterChecks =
  (deps: ClusterChecksDeps): RunClusterChecks =>
  async (request, facts, signal) => {
    const { joiner } = request;
    const joins = (await deps.liveJoins(signal)).filter((join) =>
      join.admittedAtMs === null
        ? isCompetingReservation(join, joiner)
        : isJoinLive(join.phase) && join.id !== joiner.joinId,
    );
    const existingMembers = listExistingMembers(facts.members, joins, await findJoinerMemberId(deps, request, signal));
    const voters = facts.members.filter((member) => !member.isLearner);
    const [peer, replica] = await Promise.all([
      dial({ ...parsePeerUrl(joiner.peerUrl), nonce: request.dialBack.peerNonce, url: joiner.peerUrl }, signal),
      dial(
        { ...parseEndpointUrl(joiner.replicaUrl), nonce: request.dialBack.replicaNonce, url: joiner.replicaUrl },
        signal,
      ),
    ]);
    return [
      passCheck({ id: 'token', side: 'cluster', detail: 'the join token is valid, and this check does not use it up' }),
      evaluateClusterToken({ joiner: joiner.clusterToken, cluster: deps.clusterToken }),
      evaluateName({ name: joiner.name, members: existingMembers }),
      evaluatePeerUrl({ peerUrl: joiner.peerUrl, members: existingMembers }),
      evaluateVoters({
        voters: voters.length,
        down: voters.filter((voter) => !deps.isInContact(voter.id.toString(16))).map((voter) => voter.name),
      }),
      evaluateVersions({ joiner: joiner.versions, cluster: deps.versions() }),
      ...(request.arch === undefined ? [] : [evaluateArchitecture(request.arch, [process.arch])]),
      evaluateTimers({ joiner: joiner.timers, cluster: deps.timers }),
      evaluateClockOfRequest({ sentMs: Date.parse(request.sentAt), nowMs: deps.clock.now() }),
      evaluateDial({ id: 'dial-back-peer', side: 'cluster', dials: [peer] }),
      evaluateDial({ id: 'dial-back-replica', side: 'cluster', dials: [replica] }),
      evaluateQueue({
        position: facts.queuePosition > 1 ? facts.queuePosition - 1 : null,
        joining: joins[0]?.joiner.name ?? null,
      }),
    ];
  };

/**
 * Lists the names and peer URLs of the members and of hosts that are about to become members. The joining host's own
 * learner is excluded.
 */
const listExistingMembers = (
  members: readonly EtcdMember[],
  joins: readonly JoinRecord[],
  joinerMemberId: string | null,
): ExistingMember[] => [
  ...members
    .map((member) => ({
      id: member.id.toString(16),
      name: member.name,
      role: member.isLearner ? ('learner' as const) : ('voter' as const),
      peerUrls: member.peerUrls,
    }))
    .filter((member) => member.id !== joinerMemberId),
  ...joins
    .filter((join) => join.memberId === null)
    .map((join) => ({
      id: join.id,
      name: join.joiner.name,
      role: 'learner' as const,
      peerUrls: [join.joiner.peerUrl],
    })),
];

/** Returns the ID of the learner that an earlier attempt of this join added, or null if there is none. */
const findJoinerMemberId = async (
  deps: ClusterChecksDeps,
  request: PrepareRequest,
  signal: AbortSignal,
): Promise<string | null> =>
  (await deps.liveJoins(signal)).find((join) => join.id === request.joiner.joinId)?.memberId ?? null;

const dial = async (
  target: { host: string; port: number; nonce: string | null; url: string },
  signal: AbortSignal,
): Promise<Dial> => {
  const result = await dialBack({
    host: target.host,
    port: target.port,
    nonce: target.nonce,
    timeoutMs: DIAL_TIMEOUT_MS,
    signal,
  });
  return { target: target.url, result: toDialResult(result) };
};

const toDialResult = (result: Awaited<ReturnType<typeof dialBack>>): Dial['result'] => {
  if (result.ok) return { kind: 'ok', rttMs: result.rttMs };
  switch (result.reason) {
    case 'refused':
      return { kind: 'refused' };
    case 'timeout':
      return { kind: 'timeout', afterMs: DIAL_TIMEOUT_MS };
    case 'wrong-host':
      return { kind: 'wrong-host' };
    default:
      return { kind: 'failed', reason: result.reason };
  }
};
