/** What an upgrade would do, and what stands against it: everything that can be known before anything changes. */
import type { UpgradePlan, UpgradeWish } from '@quorate/core/api/upgrade';
import type { Programs } from '@quorate/core/cluster/programs';
import { whyNoStandbyWith } from '@quorate/core/cluster/standby';
import {
  type Gate,
  goalOf,
  inOrder,
  judgeGates,
  redOf,
  type UpgradeRound,
  type UpgradeView,
} from '@quorate/core/cluster/upgrade';
import { planRounds } from '@quorate/core/cluster/upgrade-rounds';
import { AppError } from '@quorate/core/errors/app-error';
import {
  isUnsupportedVersion,
  OLDEST_SUPPORTED_VERSION,
  unsupportedUpgradeError,
} from '@quorate/core/versions/oldest-supported';
import type { Clock } from '@quorate/kit/clock';

const PATIENCE_MS = 5_000;
const LOOK_AGAIN_MS = 250;

export type PlanDeps = {
  /** The cluster as it is seen now. */
  readonly view: () => Promise<Omit<UpgradeView, 'upgrade'>>;
  /** What a member runs, and what is on its host; null: it does not answer, or cannot tell. */
  readonly programsOf: (
    memberId: string,
    etcdFiles: readonly string[],
    signal: AbortSignal,
  ) => Promise<Programs | null>;
  /** Why no snapshot can be taken; null: one can. */
  readonly snapshotProblem: (signal: AbortSignal) => Promise<string | null>;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
};

export const planForUpgrade = async (deps: PlanDeps, wish: UpgradeWish, signal: AbortSignal): Promise<UpgradePlan> => {
  const view = await viewInPeace(deps, signal);
  const told = await Promise.all(
    inOrder(view.members).map(async (member) => ({
      member,
      programs: await deps.programsOf(member.id, wish.etcd, signal),
    })),
  );
  const known = told.flatMap(({ programs }) => programs ?? []);
  const offers = known.map(({ name, quorate, etcd }) => ({
    name,
    quorate,
    etcd: { running: etcd.running, found: etcd.found.flatMap(({ version }) => version ?? []) },
  }));
  const { rounds, missing } = planRounds(offers, { isDowngrade: wish.downgrade });
  const replicas = told.map(({ member: { id, name, isLeader }, programs }) => ({
    memberId: id,
    name,
    isLeader,
    programs: programs && withoutName(programs),
  }));
  const unsupported = unsupportedVersionIn({ replicas, rounds: [...rounds] });
  const gates: Gate[] = [
    ...judgeGates(view).map((gate) => (gate.gate === 'members' && standbyGate(view, rounds)) || gate),
    unsupported === null ? tellGate(told) : { gate: 'programs', outcome: 'red', detail: unsupported.message },
    ...(wish.snapshot ? [await snapshotGate(deps, signal)] : []),
  ];
  return {
    replicas,
    rounds: [...rounds],
    missing: [...missing],
    gates,
    notes: notesOn(known, rounds),
    confirm: rounds.length === 0 || redOf(gates) !== null ? null : goalOf(rounds),
  };
};

/** A busy host misses an answer now and then: what passes within seconds is no reason to refuse. */
const viewInPeace = async ({ view, clock }: PlanDeps, signal: AbortSignal): ReturnType<PlanDeps['view']> => {
  for (const untilMs = clock.now() + PATIENCE_MS; ; ) {
    const seen = await view();
    if (redOf(judgeGates(seen)) === null || clock.now() >= untilMs) return seen;
    await clock.sleep(LOOK_AGAIN_MS, signal);
  }
};

const withoutName = ({ quorate, etcd }: Programs) => ({ quorate, etcd });

const tellGate = (
  told: readonly { readonly member: { readonly name: string }; readonly programs: Programs | null }[],
): Gate => {
  const mute = told.filter(({ programs }) => programs === null).map(({ member }) => member.name);
  if (mute.length === 0)
    return { gate: 'programs', outcome: 'ok', detail: 'all replicas reported their installed versions' };
  return {
    gate: 'programs',
    outcome: 'red',
    detail: `${mute.join(', ')} did not report the installed versions; a replica must be online and run a Quorate version that supports rolling upgrades`,
  };
};

const snapshotGate = async ({ snapshotProblem }: PlanDeps, signal: AbortSignal): Promise<Gate> => {
  const problem = await snapshotProblem(signal);
  return {
    gate: 'snapshot',
    outcome: problem === null ? 'ok' : 'red',
    detail: problem ?? 'a cluster backup will be created and verified first',
  };
};

const notesOn = (programs: readonly Programs[], rounds: readonly UpgradeRound[]): string[] => {
  const byHand = rounds.some(({ program }) => program === 'quorate')
    ? programs.filter(({ quorate }) => quorate.restarts === 'person')
    : [];
  const refused = programs.flatMap(({ name, etcd }) =>
    etcd.found.flatMap(({ from, file, problem }) =>
      from === 'named' && problem !== null ? [`${name}: ignoring ${file}: ${problem}.`] : [],
    ),
  );
  return [
    ...byHand.map(
      ({ name }) =>
        `${name}: quorated is not run by a service manager. Restart quorated manually when the upgrade reaches this replica.`,
    ),
    ...refused,
  ];
};

/** Null: no standby is in the way of these rounds. */
const standbyGate = ({ members }: Pick<UpgradeView, 'members'>, rounds: readonly UpgradeRound[]): Gate | null => {
  const name = 'the upgraded cluster';
  const goals = rounds.map(({ program, version }) => ({ name, etcdVersion: program === 'etcd' ? version : null }));
  const why = members.some(({ isStandby }) => isStandby) ? whyNoStandbyWith(goals) : null;
  return why === null
    ? null
    : { gate: 'members', outcome: 'red', detail: `${why} Promote or remove the standby replicas first` };
};

/**
 * Checks that a plan neither starts from nor leads to a Quorate version that is too old.
 *
 * @returns An `UPGRADE_UNSUPPORTED` error, or null if all versions are supported.
 */
export const unsupportedVersionIn = (plan: Pick<UpgradePlan, 'replicas' | 'rounds'>): AppError | null => {
  const downgrade = plan.rounds.find(({ program, version }) => program === 'quorate' && isUnsupportedVersion(version));
  if (downgrade !== undefined)
    return new AppError('UPGRADE_UNSUPPORTED', {
      message: `a downgrade to Quorate ${downgrade.version} is not supported`,
      hint: `Install Quorate ${OLDEST_SUPPORTED_VERSION} or newer on each host.`,
    });
  return unsupportedUpgradeError(
    plan.replicas.flatMap(({ name, programs }) => (programs ? [{ name, version: programs.quorate.running }] : [])),
  );
};
