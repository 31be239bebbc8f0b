/**
 * Standbys: keeping a learner, taking a vote and giving one, by a person's wish or by policy, and passing on what a standby has to ask of the leader's etcd.
 * What is decided stands in core (`cluster/standby.ts`); who stands by, in the record of duties.
 */
import type { Duplex } from 'node:stream';
import type { PromoteMemberOutput, QuorumReport } from '@quorate/core/api/cluster';
import type { Demoted, DemoteMemberInput } from '@quorate/core/api/duties';
import type { Duties } from '@quorate/core/cluster/duties';
import type { Member } from '@quorate/core/cluster/member';
import { previewPromotion } from '@quorate/core/cluster/preview-change';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import {
  planStandbys,
  previewDemotion,
  type StandbyStep,
  whyNoStandby,
  whyNoVote,
  withStandby,
} from '@quorate/core/cluster/standby';
import { AppError } from '@quorate/core/errors/app-error';
import type { RecordEvent } from '@quorate/core/events/event';
import type { PeerIdentity } from '@quorate/pki/api';
import type { Here } from '../../../platform/context';
import type { WithClusterStores } from '../stores';

export type StandbysHere = Pick<Here, 'clock' | 'config' | 'etcd' | 'events' | 'logger' | 'observer' | 'signal'> &
  WithClusterStores & {
    /** A new connection to the etcd of this replica. */
    readonly connectEtcd: () => Duplex;
  };

type By = { readonly name: string };
type Given = {
  readonly remove: (
    input: { readonly id: string; readonly force: boolean },
    by: By,
    signal: AbortSignal,
  ) => Promise<{ readonly after: QuorumReport }>;
  readonly onChange: () => void;
};
type Told = Parameters<RecordEvent>[0];

const POLICY: By = { name: 'the standby failover policy' };
const PROMOTE_MS = 3_000;

/** Changes the duties, with an event in the same transaction; null from `decide`: nothing is to change. */
const note = (
  { events, stores }: StandbysHere,
  decide: (duties: Duties) => { duties: Duties; told: readonly Told[] } | null,
  signal: AbortSignal,
) =>
  stores.duties.change(async (before) => {
    const next = decide(before);
    return (
      next && { duties: next.duties, besides: await Promise.all(next.told.map((one) => events.toPut(one, signal))) }
    );
  }, signal);

const has = ({ standbys = [] }: Duties, name: string) => standbys.find((one) => one.name === name);
const promoted = (name: string, by: By): Told => ({
  type: 'member.promoted',
  subject: name,
  detail: `Promoted from standby to voter by ${by.name}`,
});

/** The learner of a join is kept from now on. */
export const keepStandby = async (
  here: StandbysHere,
  { name, memberId }: { name: string; memberId: string },
  signal: AbortSignal,
): Promise<void> => {
  const told = [
    { type: 'member.standby-ready', subject: name, detail: `Member ${memberId} is now a standby` },
  ] as const;
  await note(
    here,
    (duties) =>
      has(duties, name)?.memberId === memberId
        ? null
        : { duties: withStandby(duties, name, { memberId, demotedAtMs: null }), told },
    signal,
  );
};

export const createStandbys = (here: StandbysHere, { remove, onChange }: Given) => {
  const { clock, config, etcd, observer } = here;
  const members = () => observer.feed.get().members;
  const sinceMs = clock.now();

  const giveVote = async ({ id, name }: Member, signal: AbortSignal): Promise<void> => {
    if (!(await etcd.memberPromote(BigInt(`0x${id}`), { signal, timeoutMs: PROMOTE_MS })))
      throw notReady(name, 'etcd reports that the learner is not in sync with the leader yet');
  };
  const forget = (name: string, told: readonly Told[], signal: AbortSignal) =>
    note(here, (duties) => (has(duties, name) ? { duties: withStandby(duties, name, null), told } : null), signal);
  /** The note first: who is removed without it would wait for somebody to let it in. */
  const takeVote = async ({ id, name }: Member, { by, heir }: { by: By; heir?: Member }, signal: AbortSignal) => {
    const told: Told[] = [
      {
        type: 'member.changed',
        subject: name,
        detail: `Demoted from voter to standby by ${by.name}${heir ? `, to be replaced by ${heir.name}` : ''}`,
      },
    ];
    const { publicKeySha256 } =
      (await here.stores.replicas.list({ signal })).find(({ memberId }) => memberId === id) ?? {};
    const demoted = (duties: Duties) =>
      withStandby(duties, name, { memberId: null, demotedAtMs: Math.round(clock.now()), publicKeySha256 });
    await note(
      here,
      (duties) =>
        heir
          ? { duties: withStandby(demoted(duties), heir.name, null), told: [promoted(heir.name, by), ...told] }
          : { duties: demoted(duties), told },
      signal,
    );
    return remove({ id, force: true }, by, signal);
  };
  const apply = async (step: StandbyStep, signal: AbortSignal): Promise<unknown> => {
    if (step.kind === 'forget') return forget(step.name, step.hasStoodBy ? [promoted(step.name, POLICY)] : [], signal);
    if (step.kind === 'remove') return remove({ id: step.away.id, force: true }, POLICY, signal);
    if (step.kind === 'replace') return takeVote(step.away, { by: POLICY, heir: step.standby }, signal);
    here.logger.warn(
      { standby: step.standby.name, voter: step.away.name },
      'promoting a standby to replace an unreachable voter',
    );
    return giveVote(step.standby, signal);
  };

  return {
    /** Throws MEMBER_NOT_READY. */
    promote: async (member: Member, by: By, signal: AbortSignal): Promise<PromoteMemberOutput> => {
      const why = whyNoVote(member, config.membership.promote_max_lag);
      if (why !== null) throw notReady(member.name, why);
      const preview = previewPromotion(members().map(toQuorumMember), member.id);
      await giveVote(member, signal);
      await forget(member.name, [promoted(member.name, by)], signal);
      onChange();
      return { promotedId: member.id, name: member.name, wasVoter: false, ...preview };
    },
    /** Resolves when its member is gone. Throws MEMBER_NOT_FOUND, CONFLICT, MEMBER_REMOVE_REFUSED, MEMBER_REMOVE_UNSAFE. */
    demote: async ({ id, force }: DemoteMemberInput, by: By, signal: AbortSignal): Promise<Demoted> => {
      const { member, before } = requireDemotable(here, { id, force });
      return { name: member.name, before, after: (await takeVote(member, { by }, signal)).after };
    },
    /** What the leader does by itself. */
    turn: async (signal: AbortSignal): Promise<void> => {
      while (
        (observer.duties().standbys ?? []).length > 0 &&
        members().some(({ isSelf, isLeader }) => isSelf && isLeader)
      ) {
        const listed = await etcd.memberList({ signal });
        const { standbys = [] } = (await here.stores.duties.known(signal)).duties;
        const now = members().flatMap((member) =>
          listed.flatMap(({ id, isLearner }) =>
            id.toString(16) === member.id ? [isLearner ? member : { ...member, role: 'voter' as const }] : [],
          ),
        );
        const step = planStandbys({
          members: now,
          standbys,
          nowMs: clock.now(),
          sinceMs,
          maxLagEntries: config.membership.promote_max_lag,
        });
        if (step === null) return;
        await apply(step, signal);
        onChange();
      }
    },
    /** A connection to the etcd of this replica, which ends when the peer stands by no more. Throws FORBIDDEN unless it does. */
    tunnelFor: (peer: PeerIdentity, signal: AbortSignal): Promise<Duplex> => openTunnel(here, peer, signal),
  };
};

const requireDemotable = ({ config, observer }: StandbysHere, { id, force }: DemoteMemberInput) => {
  const { members } = observer.feed.get();
  const member = members.find((one) => one.id === id);
  if (member === undefined)
    throw new AppError('MEMBER_NOT_FOUND', { message: `no member has the ID ${id}`, data: { id } });
  if (member.role !== 'voter')
    throw new AppError('CONFLICT', {
      message: `${member.name || id} is a ${member.role}, and only voters can be demoted`,
    });
  const why =
    whyNoStandby(members) ??
    (config.membership.rejoin === 'never'
      ? 'Demotion requires the replica to rejoin, but membership.rejoin is set to "never".'
      : null);
  if (why !== null) throw new AppError('CONFLICT', { message: `${member.name} cannot become a standby. ${why}` });
  const { before, verdict, reasons } = previewDemotion(members, member);
  if (verdict === 'refused' || (verdict === 'unsafe' && !force))
    throw new AppError(verdict === 'refused' ? 'MEMBER_REMOVE_REFUSED' : 'MEMBER_REMOVE_UNSAFE', {
      message: `cannot demote ${member.name}: ${reasons.join(' ')}`,
      data: { id },
    });
  return { member, before };
};

const openTunnel = async (
  { connectEtcd, etcd, observer, signal: life }: StandbysHere,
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
    for await (const { members } of observer.feed.watch(AbortSignal.any([life, closed.signal])))
      if (!members.some(({ id }) => id === standby.id.toString(16))) break;
    connection.destroy();
  })();
  return connection;
};

const notReady = (name: string, reason: string): AppError =>
  new AppError('MEMBER_NOT_READY', { message: `${name} cannot be promoted to voter yet: ${reason}`, data: { reason } });
