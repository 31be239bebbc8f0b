/** Checks whether a replica can be stopped without losing quorum, and restarts a replica after that check. */
import type { RestartMemberInput, RestartRequest } from '@quorate/core/api/member-operations';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { evaluateShutdownSafety, type Safety, SafetySchema } from '@quorate/core/health/safety';
import { findFaultyLinks, type NetworkFault } from '@quorate/core/nodes/network-faults';
import { requireVoter } from '@quorate/etcd/require-voter';
import { withTimeout } from '@quorate/kit/abort';
import type { ServiceContext } from '../../../platform/context';
import type { AuditedMutationContext } from '../../../platform/store/txn';
import type { WithCertificateStores } from '../../certificates/stores';
import type { WithClusterStores } from '../stores';
import type { FitnessMeter } from './fitness';

export type SafetyContext = Pick<
  ServiceContext,
  'client' | 'clock' | 'etcd' | 'logger' | 'observer' | 'restart' | 'self'
> &
  WithCertificateStores &
  WithClusterStores & { readonly getNetworkFaults: () => readonly NetworkFault[] };
export type SafetyDeps = {
  readonly fitness: FitnessMeter;
  /** Throws if this replica would fail to start again. */
  readonly mayRestart: () => Promise<void>;
};

const READ_TIMEOUT_MS = 1_000;
/**
 * The minimum wait for followers to catch up. Under constant writes, every follower is always a few milliseconds
 * behind.
 */
const GRACE_MS = 300;
const POLL_INTERVAL_MS = 100;
const RESTART_REQUEST_TIMEOUT_MS = 6_000;
/** Gives the audit entry and the response time to be sent before the replica restarts. */
const RESTART_AFTER_MS = 300;

/**
 * Returns the member with this ID.
 * @throws AppError `MEMBER_NOT_FOUND` if there is none.
 */
export const findMember = (members: readonly Member[], id: string): Member => {
  const found = members.find((member) => member.id === id);
  if (found === undefined)
    throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  return found;
};

/** Creates the safety checks and the restart operations. */
export const createSafetyChecks = (context: SafetyContext, { fitness, mayRestart }: SafetyDeps) => {
  const { clock, etcd, observer } = context;

  /**
   * Performs a linearizable read and returns etcd's status, whose applied index then covers all acknowledged writes.
   * Returns null if the read fails.
   */
  const readConfirmedStatus = async (signal: AbortSignal) => {
    try {
      await context.stores.ca.get({ signal: withTimeout(signal, READ_TIMEOUT_MS) });
      return await etcd.status({ signal });
    } catch {
      signal.throwIfAborted();
      return null;
    }
  };

  /**
   * Evaluates whether a member can be stopped, and repeats the check until it can or `waitMs` has passed. A null `id`
   * means the leader.
   */
  const checkSafety = async (
    { id, waitMs }: { readonly id: string | null; readonly waitMs: number },
    signal: AbortSignal,
  ): Promise<Safety> => {
    const deadline = clock.monotonic() + Math.max(waitMs, GRACE_MS);
    let confirmed = null;
    for (;;) {
      const { members, healthChecks: conditions } = observer.feed.get();
      const named = id === null ? null : findMember(members, id);
      const status = await readConfirmedStatus(signal);
      // Keep the first confirmed index as the target. Followers would never reach a target that advances with every
      // poll.
      confirmed = status === null ? null : (confirmed ?? status);
      const target = named ?? members.find((member) => member.id === status?.leaderId.toString(16)) ?? null;
      const voters = members.filter(({ role }) => role === 'voter');
      const safety = evaluateShutdownSafety(
        {
          members,
          cut: findFaultyLinks(members, context.getNetworkFaults()),
          conditions,
          committedIndex: confirmed?.raftAppliedIndex ?? null,
          fitness: await fitness.measureMembers(voters, signal),
        },
        target,
      );
      if (safety.isSafe || clock.monotonic() >= deadline) return safety;
      await clock.sleep(POLL_INTERVAL_MS, signal);
    }
  };

  /**
   * Restarts this replica if that is safe. The replica marks itself as leaving before it queries the others, so that
   * two replicas that are restarted at the same time cannot both count on each other.
   */
  const restartLocal = async ({ force, by }: RestartRequest, signal: AbortSignal): Promise<Safety> => {
    await mayRestart();
    const cancelLeaving = fitness.markLeaving();
    try {
      const safety = await checkSafety({ id: context.self().memberId, waitMs: 0 }, signal);
      const { reasons } = safety;
      if (!safety.isSafe && !force)
        throw new AppError('NOT_SAFE', {
          message: `It is not safe to restart ${context.self().name}. ${reasons.join(' ')}`,
          data: { reasons },
        });
      context.logger.info({ by, force }, 'restart requested');
      context.restart('restart-requested', RESTART_AFTER_MS);
      return safety;
    } catch (error) {
      cancelLeaving();
      throw error;
    }
  };

  return {
    /** Checks whether another voter would take over if the leader stopped now. */
    failoverSafe: ({ wait = 0 }: { readonly wait?: number | undefined }, signal: AbortSignal): Promise<Safety> =>
      checkSafety({ id: null, waitMs: wait }, signal),
    /**
     * Checks whether the cluster would keep working if this member stopped now.
     * @throws AppError `MEMBER_NOT_FOUND`.
     */
    checkRestart: (
      { id, wait = 0 }: { readonly id: string; readonly wait?: number | undefined },
      signal: AbortSignal,
    ): Promise<Safety> => checkSafety({ id, waitMs: wait }, signal),
    /**
     * Handles a restart request that another replica has forwarded.
     * @throws AppError `FORBIDDEN` if the caller is not a voter, `NOT_SAFE`, or `CERT_INVALID`.
     */
    handleRestartRequest: async (
      request: RestartRequest,
      peer: { readonly memberName: string },
      signal: AbortSignal,
    ): Promise<Safety> => {
      await requireVoter(context.etcd, peer.memberName, signal);
      return restartLocal(request, signal);
    },
    /**
     * Restarts a replica, and resolves just before it stops.
     * @throws AppError `MEMBER_NOT_FOUND`, `MEMBER_NOT_READY`, `NOT_SAFE`, `CERT_INVALID` or `DAEMON_UNREACHABLE`.
     */
    restartMember: async (
      { id, force }: RestartMemberInput,
      { actor, audit, signal }: AuditedMutationContext,
    ): Promise<Safety> => {
      const { name, isSelf, replicaUrl, role } = findMember(observer.feed.get().members, id);
      audit.change({ target: name });
      if (role === 'learner' || replicaUrl === null)
        throw new AppError('MEMBER_NOT_READY', {
          message: `${name || id} cannot be restarted, because it is not a running voter`,
        });
      const body = { force, by: actor.name };
      if (isSelf) return restartLocal(body, signal);
      return context.client().call({
        url: replicaUrl,
        method: 'POST',
        path: '/v1/replica/restart',
        body,
        schema: SafetySchema,
        signal,
        timeoutMs: RESTART_REQUEST_TIMEOUT_MS,
      });
    },
  };
};
