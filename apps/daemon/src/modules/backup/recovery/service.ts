/** Opens the room of recoveries that are asked of a running replica; and what a start does about one before anything looks at its data, and once it serves. */
import { setMaxListeners } from 'node:events';
import type { KnownMember } from '@quorate/core/join/known-member';
import type { OtherMember } from '@quorate/core/recovery/recovery-plan';
import type { SurvivorReport } from '@quorate/core/recovery/survivor-report';
import { PeerRecoverySchema } from '@quorate/core/recovery/wire';
import type { ReplicaClient } from '@quorate/host/replica-client';
import { systemClock } from '@quorate/kit/clock';
import type { Here } from '../../../platform/context';
import type { WithClusterStores } from '../../cluster/stores';
import type { AskedJournal } from './asked';
import type { Gathered, Other } from './gather';
import { createLostClock, type LostClock } from './lost-clock';
import { latestOutlived } from './quorum-life';
import type { RecoverDeps } from './recover-member';
import { createRecoveryRoom, type RecoveryRoom } from './recovery-room';
import { readRecoveryState } from './recovery-state';
import { type TellDeps, tellRecovery } from './tell';

/** Several elections, and the restart of a host that is quick: what is back sooner needs no recovery. */
const LOST_MS = 20_000;
/** It reads its log from the disk, which may be slow just now. */
const PEER_MS = 5_000;
/** A read that a majority confirms takes milliseconds. */
const READ_MS = 2_000;
/** Stopping etcd lies within it. */
const ORDER_MS = 20_000;
/** Until the answer, and its entry in the audit log, are on their way. */
const RESTART_AFTER_MS = 500;

type RecoveryHere = Pick<
  Here,
  'ca' | 'client' | 'config' | 'events' | 'generation' | 'logger' | 'observer' | 'paths' | 'restart' | 'self' | 'signal'
> &
  WithClusterStores & { readonly asked: AskedJournal };

type Given = {
  readonly peerUrl: string;
  /** For so long there must have been no quorum; default 20 s. */
  readonly neededMs: number | undefined;
  readonly stopEtcd: () => Promise<void>;
  /** What else is under way here that forbids it; null: nothing. */
  readonly obstacle: () => string | null;
  readonly reportOwn: () => Promise<SurvivorReport>;
  /** What another member shows of itself: its ports, and its generation. */
  readonly lookAt: (
    member: KnownMember,
    looking: { readonly client: Pick<ReplicaClient, 'call'>; readonly clusterId: string; readonly signal: AbortSignal },
  ) => Promise<OtherMember>;
  /** What rebuilds the member of this host; `report` hears each step. Throws ETCD_NOT_FOUND when etcd or etcdutl is missing. */
  readonly hands: (report: (line: string) => void) => Promise<RecoverDeps>;
};

/** Follows from its start for how long there has been no quorum. */
export const openRecoveryRoom = (here: RecoveryHere, given: Given): RecoveryRoom => {
  const { asked, client, observer, signal: life } = here;
  const lost = createLostClock(systemClock);
  void followQuorum(here, lost);
  return createRecoveryRoom({
    clock: systemClock,
    logger: here.logger.child({ component: 'recovery' }),
    signal: life,
    selfName: here.self().name,
    generation: here.generation,
    dataDir: here.paths.dataDir,
    peerUrl: given.peerUrl,
    clusterToken: here.config.etcd.cluster_token,
    journal: asked,
    lost,
    neededMs: given.neededMs ?? LOST_MS,
    obstacle: () => given.obstacle() ?? onlyVoter(here),
    voters: () => observer.feed.get().quorum.voters,
    reportOwn: given.reportOwn,
    gather: (signal) => gather(here, given, signal),
    confirmsReads: (signal) =>
      here.stores.ca.get({ signal: AbortSignal.any([signal, AbortSignal.timeout(READ_MS)]) }).then(
        () => true,
        () => false,
      ),
    order: (url, order, signal) =>
      client().call({
        url,
        method: 'POST',
        path: '/v1/replica/recovery',
        body: order,
        schema: PeerRecoverySchema,
        signal,
        timeoutMs: ORDER_MS,
      }),
    hands: () => given.hands((line) => void asked.note(line).catch(() => undefined)),
    stopEtcd: given.stopEtcd,
    restartSoon: () => here.restart('recovered', RESTART_AFTER_MS),
  });
};

const followQuorum = async ({ observer, asked, logger, signal }: RecoveryHere, lost: LostClock): Promise<void> => {
  for await (const { quorum, leaderId } of observer.feed.watch(signal)) {
    const isLost = !quorum.hasQuorum || leaderId === null;
    lost.note(isLost);
    // What cannot be written now is written with the next picture.
    if (!isLost && quorum.voters > 1)
      await asked
        .outlived()
        .catch((error: unknown) => logger.warn({ err: error }, 'failed to mark the last recovery as complete'));
  }
};

const onlyVoter = ({ observer }: RecoveryHere): string | null =>
  observer.feed.get().quorum.voters === 1
    ? 'recovery does not apply, because this replica is the only voter; check why its etcd is not running'
    : null;

const gather = async (here: RecoveryHere, { reportOwn, lookAt }: Given, wanted: AbortSignal): Promise<Gathered> => {
  const { memberId } = here.self();
  const { dataDir } = here.paths;
  // Every address of every member is tried at once, and each try listens on it.
  const signal = AbortSignal.any([wanted]);
  setMaxListeners(0, signal);
  const ask = async (member: KnownMember): Promise<Other> => {
    const { id, name, role, replicaUrl: url } = member;
    const client = here.client();
    const asked = {
      method: 'GET',
      path: '/v1/replica/recovery',
      schema: PeerRecoverySchema,
      signal,
      timeoutMs: PEER_MS,
    } as const;
    const [seen, told] = await Promise.all([
      lookAt(member, { client, clusterId: here.ca().clusterId, signal }),
      url === null ? null : client.call({ url, ...asked }).catch(() => null),
    ]);
    const { answersAt, generation } = seen;
    return {
      id,
      name,
      role,
      replicaUrl: url,
      report: told?.report ?? null,
      refusal: told?.refusal ?? null,
      answersAt: [...answersAt],
      generation,
    };
  };
  const others = here.observer.members().filter(({ id }) => id !== memberId);
  const [own, state, told] = await Promise.all([reportOwn(), readRecoveryState(dataDir), Promise.all(others.map(ask))]);
  return { own, others: told, usedGeneration: Math.max(state?.toGeneration ?? 0, await latestOutlived(dataDir)) };
};

/** Once this replica serves what came of it. What cannot be told now is told by the next start. */
export const tellOfRecovery = async (here: RecoveryHere, appendAudit: TellDeps['appendAudit']): Promise<void> => {
  await tellRecovery({
    journal: here.asked,
    selfName: here.self().name,
    appendAudit,
    recordEvent: here.events.record,
  }).catch((error: unknown) =>
    here.logger.warn({ err: error }, 'failed to record the recovery in the event and audit logs'),
  );
};

/** For the findings: this cluster has gone on since then with one survivor; null: it has not. */
export const recoveredSince = (
  asked: AskedJournal,
  generation: number,
): { readonly atMs: number; readonly fromGeneration: number } | null => {
  const found = asked.current();
  if (found === null || found.kind !== 'recover' || found.outcome !== 'done' || found.wish.toGeneration !== generation)
    return null;
  return { atMs: found.askedAtMs, fromGeneration: found.wish.fromGeneration };
};
