/**
 * Going on alone when the quorum is lost for good, asked of a replica that still runs. Owns: who may begin, and when; the order of what happens until this
 * replica restarts into it. Never: touches data by itself (`recover-member.ts` does, the same for a command), or begins while a majority may be there.
 *
 *   asked → others stand aside → etcd stops → new data are made and proven, the API still answers → restart → data change places → serves
 */
import type { RecoveryPlanOutput, RecoveryReport, RecoveryStatus } from '@quorate/core/api/recovery';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { compareLogs } from '@quorate/core/recovery/survivor-report';
import type { PeerRecovery, RecoveryOrder } from '@quorate/core/recovery/wire';
import type { Clock } from '@quorate/kit/clock';
import type { AskedJournal, Asker } from './asked';
import { prepareAsked } from './carry-out';
import {
  type Gathered,
  listMembers,
  type Other,
  planFrom,
  refuseBlocked,
  refuseUnconfirmed,
  whoStandsAside,
} from './gather';
import type { LostClock } from './lost-clock';
import type { RecoverDeps } from './recover-member';
import { createStandAside, type StandAside, type StandAsideDeps } from './stand-aside';
import { describeRecovery, undoRefusalOf } from './tell-status';

export type RecoveryRoomDeps = Omit<StandAsideDeps, 'refusal'> & {
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
  readonly selfName: string;
  readonly generation: number;
  readonly dataDir: string;
  readonly peerUrl: string;
  /** Of the data as they are now; the token of the new cluster is made from it. */
  readonly clusterToken: string;
  readonly journal: AskedJournal;
  readonly lost: LostClock;
  /** For so long this replica must have seen no quorum. */
  readonly neededMs: number;
  /** What else is under way here that forbids it; null: nothing. */
  readonly obstacle: () => string | null;
  readonly voters: () => number;
  readonly gather: (signal: AbortSignal) => Promise<Gathered>;
  readonly order: (url: string, order: RecoveryOrder, signal: AbortSignal) => Promise<PeerRecovery>;
  /** Throws ETCD_NOT_FOUND when etcd or etcdutl is missing. */
  readonly hands: () => Promise<RecoverDeps>;
};

type ApplyInput = { readonly confirm: string; readonly acceptLoss: boolean };

export type RecoveryRoom = StandAside & {
  readonly report: (signal: AbortSignal) => Promise<RecoveryReport>;
  readonly plan: (signal: AbortSignal) => Promise<RecoveryPlanOutput>;
  readonly apply: (input: ApplyInput, by: Asker, signal: AbortSignal) => Promise<RecoveryStatus>;
  readonly undo: (input: { readonly confirm: string }, by: Asker) => Promise<RecoveryStatus>;
  readonly status: () => Promise<RecoveryStatus>;
  /** This run ends because the data change places: nobody is there to hand leadership to. */
  readonly isSwitching: () => boolean;
};

export const createRecoveryRoom = (deps: RecoveryRoomDeps): RecoveryRoom => {
  let isAsking = false;
  const isOpen = (): boolean => isAsking || deps.journal.current()?.outcome === 'open';
  const aside = createStandAside({
    ...deps,
    refusal: () => (isOpen() ? 'the replica is running its own recovery' : lossRefusal(deps)),
  });
  const refusal = (): string | null => {
    const standsFor = aside.standsFor();
    if (isOpen()) return 'a recovery is already in progress on this replica';
    return standsFor === null
      ? lossRefusal(deps)
      : `this replica has stopped its etcd so that ${standsFor} can recover the cluster`;
  };
  const status = () => statusOf(deps, refusal());
  return {
    ...aside,
    report: async (signal) => listMembers(await deps.gather(signal)),
    plan: async (signal) => planFrom(await deps.gather(signal)),
    apply: async (input, by, signal) => {
      const why = refusal();
      if (why !== null) throw refused(why);
      isAsking = true;
      try {
        await apply(deps, { ...input, by }, signal);
      } finally {
        isAsking = false;
      }
      return status();
    },
    undo: async ({ confirm }, by) => {
      await undo(deps, { confirm, by });
      return status();
    },
    status,
    isSwitching: isOpen,
  };
};

const refused = (message: string, hint?: string): AppError =>
  new AppError('RECOVERY_REFUSED', { message, ...(hint === undefined ? {} : { hint }) });

/** Why this replica cannot say that the quorum is lost for good. */
const lossRefusal = ({ obstacle, lost, neededMs }: RecoveryRoomDeps): string | null => {
  const why = obstacle();
  if (why !== null) return why;
  const forMs = lost.forMs();
  if (forMs === null) return 'the cluster has quorum, so no recovery is needed';
  if (forMs >= neededMs) return null;
  return `quorum was lost only ${Math.floor(forMs / 1_000)} s ago and may return automatically; recovery is allowed after ${Math.ceil(neededMs / 1_000)} s`;
};

type Wish = ApplyInput & { readonly by: Asker };

const apply = async (deps: RecoveryRoomDeps, wish: Wish, signal: AbortSignal): Promise<void> => {
  const gathered = await deps.gather(signal);
  const plan = planFrom(gathered);
  refuseBlocked(plan, wish);
  if (await deps.confirmsReads(signal))
    throw refused('a majority of voters just confirmed a read, so the cluster has quorum and no recovery is needed');
  const hands = await deps.hands();
  const others = whoStandsAside(gathered);
  await askAside(deps, { others, gathered, acceptLoss: wish.acceptLoss }, signal);
  const { memberName, fromGeneration, toGeneration, losses } = plan;
  const clusterToken = `${deps.clusterToken.slice(0, 200)}-recovered-${deps.clock.now().toString(36)}`;
  const asked = { memberName, peerUrl: deps.peerUrl, clusterToken, fromGeneration, toGeneration, losses };
  await deps.journal.begin({ kind: 'recover', by: wish.by, wish: asked });
  for (const { name, id } of others) await deps.journal.note(`${name || id} has stopped its etcd for the recovery`);
  void carryOn(deps, { others, hands }).catch((thrown: unknown) => {
    // The next start goes on with it.
    if (!deps.signal.aborted)
      deps.logger.warn({ err: thrown }, 'the recovery did not complete; it will resume the next time quorated starts');
  });
};

/** All or none. What they hold now, with their etcd stopped, decides once more. */
const askAside = async (
  deps: RecoveryRoomDeps,
  {
    others,
    gathered,
    acceptLoss,
  }: { readonly others: readonly Other[]; readonly gathered: Gathered; readonly acceptLoss: boolean },
  signal: AbortSignal,
): Promise<void> => {
  const { own } = gathered;
  const answers = await Promise.allSettled(
    others.map(async ({ name, replicaUrl }) => {
      const { report } = await deps.order(replicaUrl ?? '', { order: 'stand-aside', report: own, acceptLoss }, signal);
      if (!acceptLoss && compareLogs(report, own) > 0)
        throw refused(
          `its Raft log is newer (index ${report.lastIndex}) than the log on the recovering replica (index ${own.lastIndex})`,
        );
      return name;
    }),
  );
  const failed = answers.findIndex(({ status }) => status === 'rejected');
  const why = answers[failed];
  if (why?.status !== 'rejected') return;
  await release(deps, others);
  throw refused(
    `${others[failed]?.name ?? 'another replica'} did not stop its etcd for the recovery: ${toAppError(why.reason).message}`,
    'Stop quorated on that replica, then retry.',
  );
};

/** Never throws: whoever does not hear of it starts again by itself. */
const release = async (deps: RecoveryRoomDeps, others: readonly Other[]): Promise<void> => {
  await Promise.all(
    others.map(({ replicaUrl }) =>
      deps.order(replicaUrl ?? '', { order: 'release' }, deps.signal).catch(() => undefined),
    ),
  );
};

/** Up to the restart; the rest is done before the next start looks at the data. */
const carryOn = async (
  deps: RecoveryRoomDeps,
  { others, hands }: { readonly others: readonly Other[]; readonly hands: RecoverDeps },
): Promise<void> => {
  await deps.stopEtcd();
  await deps.journal.note('stopped etcd on this replica');
  if (await prepareAsked({ journal: deps.journal, hands }))
    await deps.journal.note('restarting this replica to switch to the recovered data');
  else await release(deps, others);
  deps.restartSoon();
};

const undo = async (
  deps: RecoveryRoomDeps,
  { confirm, by }: { readonly confirm: string; readonly by: Asker },
): Promise<void> => {
  const why = await undoRefusalOf(deps);
  const asked = deps.journal.current();
  if (why !== null || asked === null)
    throw refused(
      why ?? 'no recovery has been performed on this host',
      'Check "quorate recover status". You can also run "quorated recover undo" as root on the host.',
    );
  const { memberName, toGeneration } = asked.wish;
  refuseUnconfirmed(confirm, `${memberName}-g${toGeneration}`);
  await deps.journal.begin({ kind: 'undo', by, wish: asked.wish });
  deps.restartSoon();
};

const statusOf = async (deps: RecoveryRoomDeps, refusal: string | null): Promise<RecoveryStatus> => {
  const undoRefusal = await undoRefusalOf(deps);
  const asked = deps.journal.current();
  const canConfirm = asked?.kind === 'recover' && asked.outcome === 'done';
  return {
    name: deps.selfName,
    generation: deps.generation,
    lostForMs: deps.lost.forMs(),
    neededMs: deps.neededMs,
    refusal,
    recovery: asked === null ? null : await describeRecovery(deps.dataDir, asked),
    undoRefusal,
    undoConfirmation: canConfirm ? `${asked.wish.memberName}-g${asked.wish.toGeneration}` : null,
  };
};
