/**
 * Manages standbys, which are permanent learners: registers them, promotes and demotes replicas on request or by the
 * failover policy, and tunnels a standby's requests to the leader's etcd. The decisions are made in
 * `core/cluster/standby.ts`, and the list of standbys is stored in the cluster's duties record.
 */
import type { Duplex } from 'node:stream';
import type { PromoteMemberOutput } from '@quorate/core/api/cluster';
import type { DemoteMemberInput, DemoteMemberOutput } from '@quorate/core/api/member-operations';
import type { Duties } from '@quorate/core/cluster/duties';
import type { Member } from '@quorate/core/cluster/member';
import { previewPromotion } from '@quorate/core/cluster/preview-change';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import type { QuorumReport } from '@quorate/core/cluster/reports';
import {
  findPromotionBlocker,
  findStandbyBlocker,
  planStandbys,
  previewDemotion,
  type StandbyStep,
  withStandby,
} from '@quorate/core/cluster/standby';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { PeerIdentity } from '@quorate/pki/types';
import type { ServiceContext } from '../../../platform/context';
import type { WithClusterStores } from '../stores';

export type StandbysContext = Pick<
  ServiceContext,
  'clock' | 'config' | 'etcd' | 'events' | 'logger' | 'observer' | 'signal'
> &
  WithClusterStores & {
    /** Opens a new connection to the local etcd. */
    readonly connectEtcd: () => Duplex;
  };

type Actor = { readonly name: string };
type StandbysDeps = {
  readonly remove: (
    input: { readonly id: string; readonly force: boolean },
    actor: Actor,
    signal: AbortSignal,
  ) => Promise<{ readonly after: QuorumReport }>;
  readonly onChange: () => void;
};
type NewEvent = Parameters<RecordEvent>[0];

const FAILOVER_POLICY_ACTOR: Actor = { name: 'the standby failover policy' };
const PROMOTE_TIMEOUT_MS = 3_000;

/** Updates the duties record and stores the events in the same transaction. `decide` returns null for no change. */
const updateDuties = (
  { events, stores }: StandbysContext,
  decide: (duties: Duties) => { duties: Duties; newEvents: readonly NewEvent[] } | null,
  signal: AbortSignal,
) =>
  stores.duties.change(async (before) => {
    const next = decide(before);
    return (
      next && {
        duties: next.duties,
        extraOps: await Promise.all(next.newEvents.map((event) => events.toPut(event, signal))),
      }
    );
  }, signal);

const findStandby = ({ standbys = [] }: Duties, name: string) => standbys.find((standby) => standby.name === name);
const promotionEvent = (name: string, actor: Actor): NewEvent => ({
  type: 'member.promoted',
  subject: name,
  detail: `Promoted from standby to voter by ${actor.name}`,
});

/** Records the learner of a join as a standby. The function is idempotent. */
export const registerStandby = async (
  context: StandbysContext,
  { name, memberId }: { name: string; memberId: string },
  signal: AbortSignal,
): Promise<void> => {
  const newEvents = [
    { type: 'member.standby-ready', subject: name, detail: `Member ${memberId} is now a standby` },
  ] as const;
  await updateDuties(
    context,
    (duties) =>
      findStandby(duties, name)?.memberId === memberId
        ? null
        : { duties: withStandby(duties, name, { memberId, demotedAtMs: null }), newEvents },
    signal,
  );
};

/** Creates the operations that promote, demote and fail over standbys. */
export const createStandbys = (context: StandbysContext, { remove, onChange }: StandbysDeps) => {
  const { clock, config, etcd, observer } = context;
  const members = () => observer.feed.get().members;
  const sinceMs = clock.now();

  const promoteInEtcd = async ({ id, name }: Member, signal: AbortSignal): Promise<void> => {
    if (!(await etcd.memberPromote(BigInt(`0x${id}`), { signal, timeoutMs: PROMOTE_TIMEOUT_MS })))
      throw notReady(name, 'etcd reports that the learner is not in sync with the leader yet');
  };
  const removeStandbyEntry = (name: string, newEvents: readonly NewEvent[], signal: AbortSignal) =>
    updateDuties(
      context,
      (duties) => (findStandby(duties, name) ? { duties: withStandby(duties, name, null), newEvents } : null),
      signal,
    );
  /**
   * Demotes a voter by removing it, so that it rejoins as a standby. The demotion is recorded first, because the rejoin
   * would otherwise wait for a user's approval. `successor` is the standby that replaces the voter.
   */
  const demoteVoter = async (
    { id, name }: Member,
    { by: actor, successor }: { by: Actor; successor?: Member },
    signal: AbortSignal,
  ) => {
    const newEvents: NewEvent[] = [
      {
        type: 'member.changed',
        subject: name,
        detail: `Demoted from voter to standby by ${actor.name}${successor ? `, to be replaced by ${successor.name}` : ''}`,
      },
    ];
    const { publicKeySha256 } =
      (await context.stores.replicas.list({ signal })).find(({ memberId }) => memberId === id) ?? {};
    const withDemotion = (duties: Duties) =>
      withStandby(duties, name, { memberId: null, demotedAtMs: Math.round(clock.now()), publicKeySha256 });
    await updateDuties(
      context,
      (duties) =>
        successor
          ? {
              duties: withStandby(withDemotion(duties), successor.name, null),
              newEvents: [promotionEvent(successor.name, actor), ...newEvents],
            }
          : { duties: withDemotion(duties), newEvents },
      signal,
    );
    return remove({ id, force: true }, actor, signal);
  };
  const applyStep = async (step: StandbyStep, signal: AbortSignal): Promise<unknown> => {
    if (step.kind === 'forget')
      return removeStandbyEntry(
        step.name,
        step.wasStandby ? [promotionEvent(step.name, FAILOVER_POLICY_ACTOR)] : [],
        signal,
      );
    if (step.kind === 'remove') return remove({ id: step.lostVoter.id, force: true }, FAILOVER_POLICY_ACTOR, signal);
    if (step.kind === 'replace')
      return demoteVoter(step.lostVoter, { by: FAILOVER_POLICY_ACTOR, successor: step.standby }, signal);
    context.logger.warn(
      { standby: step.standby.name, voter: step.lostVoter.name },
      'promoting a standby to replace an unreachable voter',
    );
    return promoteInEtcd(step.standby, signal);
  };

  return {
    /** Promotes a standby to a voter. Throws `MEMBER_NOT_READY` if the standby cannot be promoted yet. */
    promote: async (member: Member, actor: Actor, signal: AbortSignal): Promise<PromoteMemberOutput> => {
      const blocker = findPromotionBlocker(member, config.membership.promote_max_lag);
      if (blocker !== null) throw notReady(member.name, blocker);
      const preview = previewPromotion(members().map(toQuorumMember), member.id);
      await promoteInEtcd(member, signal);
      await removeStandbyEntry(member.name, [promotionEvent(member.name, actor)], signal);
      onChange();
      return { promotedId: member.id, name: member.name, wasVoter: false, ...preview };
    },
    /**
     * Demotes a voter to a standby, and resolves when its member is removed.
     *
     * @throws AppError `MEMBER_NOT_FOUND`, `CONFLICT`, `MEMBER_REMOVE_REFUSED` or `MEMBER_REMOVE_UNSAFE`.
     */
    demote: async (input: DemoteMemberInput, actor: Actor, signal: AbortSignal): Promise<DemoteMemberOutput> => {
      const { member, before } = requireDemotable(context, { id: input.id, force: input.force });
      return { name: member.name, before, after: (await demoteVoter(member, { by: actor }, signal)).after };
    },
    /** Applies the standby failover policy until no step remains. Does nothing unless this replica is the leader. */
    reconcile: async (signal: AbortSignal): Promise<void> => {
      while (
        (observer.duties().standbys ?? []).length > 0 &&
        members().some(({ isSelf, isLeader }) => isSelf && isLeader)
      ) {
        const etcdMembers = await etcd.memberList({ signal });
        const { standbys = [] } = (await context.stores.duties.readLocal(signal)).duties;
        const currentMembers = members().flatMap((member) =>
          etcdMembers.flatMap(({ id, isLearner }) =>
            id.toString(16) === member.id ? [isLearner ? member : { ...member, role: 'voter' as const }] : [],
          ),
        );
        const step = planStandbys({
          members: currentMembers,
          standbys,
          nowMs: clock.now(),
          sinceMs,
          maxLagEntries: config.membership.promote_max_lag,
        });
        if (step === null) return;
        await applyStep(step, signal);
        onChange();
      }
    },
    /**
     * Opens a connection to the local etcd for a standby. The connection closes when the standby's member is removed.
     * Throws `FORBIDDEN` if the peer is not a standby.
     */
    openStandbyTunnel: (peer: PeerIdentity, signal: AbortSignal): Promise<Duplex> => openTunnel(context, peer, signal),
  };
};

const requireDemotable = ({ config, observer }: StandbysContext, { id, force }: DemoteMemberInput) => {
  const { members } = observer.feed.get();
  const member = members.find((candidate) => candidate.id === id);
  if (member === undefined)
    throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  if (member.role !== 'voter')
    throw new AppError('CONFLICT', {
      message: `${member.name || id} is a ${member.role}, and only voters can be demoted`,
    });
  const blocker =
    findStandbyBlocker(members) ??
    (config.membership.rejoin === 'never'
      ? 'Demotion requires the replica to rejoin, but membership.rejoin is set to "never".'
      : null);
  if (blocker !== null)
    throw new AppError('CONFLICT', { message: `${member.name} cannot become a standby. ${blocker}` });
  const { before, verdict, reasons } = previewDemotion(members, member);
  if (verdict === 'refused' || (verdict === 'unsafe' && !force))
    throw new AppError(verdict === 'refused' ? 'MEMBER_REMOVE_REFUSED' : 'MEMBER_REMOVE_UNSAFE', {
      message: `cannot demote ${member.name}: ${reasons.join(' ')}`,
      data: { id },
    });
  return { member, before };
};

const openTunnel = async (
  { connectEtcd, etcd, observer, signal: shutdownSignal }: StandbysContext,
  peer: PeerIdentity,
  signal: AbortSignal,
): Promise<Duplex> => {
  const standby = (await etcd.memberList({ linearizable: false, signal })).find(
    ({ name, isStandby }) => isStandby && name === peer.memberName,
  );
  if (standby === undefined)
    throw new AppError('FORBIDDEN', { message: `${peer.memberName} is not a standby of this cluster` });
  const connection = connectEtcd();
  const closed = new AbortController();
  connection.once('close', () => closed.abort());
  void (async () => {
    for await (const { members } of observer.feed.watch(AbortSignal.any([shutdownSignal, closed.signal])))
      if (!members.some(({ id }) => id === standby.id.toString(16))) break;
    connection.destroy();
  })();
  return connection;
};

const notReady = (name: string, reason: string): AppError =>
  new AppError('MEMBER_NOT_READY', { message: `${name} cannot be promoted to voter yet: ${reason}`, data: { reason } });
