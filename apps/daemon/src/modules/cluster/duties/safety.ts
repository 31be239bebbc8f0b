/** Whether a replica may go down now, and the restart that asks it first. */
import { type RestartMemberInput, type RestartRequest, type Safety, SafetySchema } from '@quorate/core/api/duties';
import type { Member } from '@quorate/core/cluster/member';
import { judgeSafety } from '@quorate/core/cluster/safety';
import { AppError } from '@quorate/core/errors/app-error';
import { requireVoter } from '@quorate/etcd/require-voter';
import { withTimeout } from '@quorate/kit/abort';
import type { Here } from '../../../platform/context';
import type { AuditedChange } from '../../../platform/store/txn';
import type { WithClusterStores } from '../stores';
import type { FitnessMeter } from './fitness';

export type SafetyHere = Pick<Here, 'client' | 'clock' | 'etcd' | 'logger' | 'observer' | 'restart' | 'self'> &
  WithClusterStores;
export type SafetyGiven = {
  readonly fitness: FitnessMeter;
  /** Throws why this replica would not come back. */
  readonly mayRestart: () => Promise<void>;
};

const CONFIRM_MS = 1_000;
/** Under constant writes every follower is some milliseconds behind at any moment: so long is waited for it even by who does not want to wait. */
const GRACE_MS = 300;
const LOOK_EVERY_MS = 100;
const RESTART_CALL_MS = 6_000;
/** The answer, and the audit entry that goes before it, have left by then. */
const RESTART_AFTER_MS = 300;

/** Throws MEMBER_NOT_FOUND. */
export const findMember = (members: readonly Member[], id: string): Member => {
  const found = members.find((member) => member.id === id);
  if (found === undefined)
    throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  return found;
};

export const createSafety = (here: SafetyHere, { fitness, mayRestart }: SafetyGiven) => {
  const { clock, etcd, observer } = here;

  /** After a confirmed read this member has all that was acknowledged before it. Null: nothing is confirmed. */
  const confirm = async (signal: AbortSignal) => {
    try {
      await here.stores.ca.get({ signal: withTimeout(signal, CONFIRM_MS) });
      return await etcd.status({ signal });
    } catch {
      signal.throwIfAborted();
      return null;
    }
  };

  /** `id` null: the leader. */
  const judge = async (
    { id, waitMs }: { readonly id: string | null; readonly waitMs: number },
    signal: AbortSignal,
  ): Promise<Safety> => {
    const deadline = clock.monotonic() + Math.max(waitMs, GRACE_MS);
    let confirmed = null;
    for (;;) {
      const { members, healthChecks: conditions } = observer.feed.get();
      const named = id === null ? null : findMember(members, id);
      const now = await confirm(signal);
      // The mark stays where it was at first: one that moved on with every look would never be reached.
      confirmed = now === null ? null : (confirmed ?? now);
      const going = named ?? members.find((member) => member.id === now?.leaderId.toString(16)) ?? null;
      const voters = members.filter(({ role }) => role === 'voter');
      const safety = judgeSafety(
        {
          members,
          conditions,
          committedIndex: confirmed?.raftAppliedIndex ?? null,
          fitness: await fitness.of(voters, signal),
        },
        going,
      );
      if (safety.isSafe || clock.monotonic() >= deadline) return safety;
      await clock.sleep(LOOK_EVERY_MS, signal);
    }
  };

  /** It says that it leaves before it asks the others: of two that are asked in the same moment, neither counts on the other. */
  const restartHere = async ({ force, by }: RestartRequest, signal: AbortSignal): Promise<Safety> => {
    await mayRestart();
    const stay = fitness.leave();
    try {
      const safety = await judge({ id: here.self().memberId, waitMs: 0 }, signal);
      const { reasons } = safety;
      if (!safety.isSafe && !force)
        throw new AppError('NOT_SAFE', {
          message: `It is not safe to restart ${here.self().name}. ${reasons.join(' ')}`,
          data: { reasons },
        });
      here.logger.info({ by, force }, 'restart requested');
      here.restart('restart-requested', RESTART_AFTER_MS);
      return safety;
    } catch (error) {
      stay();
      throw error;
    }
  };

  return {
    /** Whether another voter would take over if the leader went now. */
    failoverSafe: ({ wait = 0 }: { readonly wait?: number | undefined }, signal: AbortSignal): Promise<Safety> =>
      judge({ id: null, waitMs: wait }, signal),
    /** Whether the cluster would go on if this member went now. Throws MEMBER_NOT_FOUND. */
    rebootSafe: (
      { id, wait = 0 }: { readonly id: string; readonly wait?: number | undefined },
      signal: AbortSignal,
    ): Promise<Safety> => judge({ id, waitMs: wait }, signal),
    /** For another replica that was asked to restart this one. Throws FORBIDDEN unless it is a voter, NOT_SAFE, CERT_INVALID. */
    restartFor: async (
      request: RestartRequest,
      peer: { readonly memberName: string },
      signal: AbortSignal,
    ): Promise<Safety> => {
      await requireVoter(here.etcd, peer.memberName, signal);
      return restartHere(request, signal);
    },
    /** Resolves when it is about to stop. Throws MEMBER_NOT_FOUND, MEMBER_NOT_READY, NOT_SAFE, CERT_INVALID, DAEMON_UNREACHABLE. */
    restartMember: async (
      { id, force }: RestartMemberInput,
      { actor, audit, signal }: AuditedChange,
    ): Promise<Safety> => {
      const { name, isSelf, replicaUrl, role } = findMember(observer.feed.get().members, id);
      audit.change({ target: name });
      if (role === 'learner' || replicaUrl === null)
        throw new AppError('MEMBER_NOT_READY', {
          message: `${name || id} cannot be restarted, because it is not a running voter`,
        });
      const body = { force, by: actor.name };
      if (isSelf) return restartHere(body, signal);
      return here
        .client()
        .call({
          url: replicaUrl,
          method: 'POST',
          path: '/v1/replica/restart',
          body,
          schema: SafetySchema,
          signal,
          timeoutMs: RESTART_CALL_MS,
        });
    },
  };
};
