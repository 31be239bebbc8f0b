/**
 * Builds the plan of a rolling upgrade: its rounds, and the preflight checks ("gates") that could block it. Planning
 * changes nothing.
 */
import type { UpgradeOptions, UpgradePlan } from '@quorate/core/api/upgrade';
import type { Programs } from '@quorate/core/cluster/programs';
import { findStandbyVersionBlocker } from '@quorate/core/cluster/standby';
import {
  describeUpgradeTarget,
  evaluateGates,
  findGateFailure,
  type Gate,
  sortByRestartOrder,
  type UpgradeRound,
  type UpgradeView,
} from '@quorate/core/cluster/upgrade';
import type { AppError } from '@quorate/core/errors/app-error';
import { checkVersion } from '@quorate/core/versions/oldest-supported';
import { planRounds } from '@quorate/core/versions/upgrade-rounds';
import type { Clock } from '@quorate/kit/clock';

const STABLE_TIMEOUT_MS = 5_000;
/** This wait and the 10-second request for the versions must fit in a client's 30-second timeout for a query. */
const SLOW_TIMEOUT_MS = 15_000;
const POLL_INTERVAL_MS = 250;

export type PlanDeps = {
  /** Returns the current state of the cluster. */
  readonly view: () => Promise<Omit<UpgradeView, 'upgrade'>>;
  /**
   * Returns the versions that a member runs and has installed, or null if it does not respond or cannot report them.
   */
  readonly fetchPrograms: (
    memberId: string,
    etcdFiles: readonly string[],
    signal: AbortSignal,
  ) => Promise<Programs | null>;
  /** Returns why no cluster backup can be created, or null if one can. */
  readonly snapshotProblem: (signal: AbortSignal) => Promise<string | null>;
  readonly clock: Pick<Clock, 'now' | 'sleep'>;
};

/**
 * Queries every replica for its versions, and returns the upgrade plan. `confirm` is null if there is nothing to do or
 * a check failed.
 */
export const buildUpgradePlan = async (
  deps: PlanDeps,
  options: UpgradeOptions,
  signal: AbortSignal,
): Promise<UpgradePlan> => {
  const view = await waitForStableView(deps, signal);
  const reports = await Promise.all(
    sortByRestartOrder(view.members).map(async (member) => ({
      member,
      programs: await deps.fetchPrograms(member.id, options.etcd, signal),
    })),
  );
  const reportedPrograms = reports.flatMap(({ programs }) => programs ?? []);
  const offers = reportedPrograms.map(({ name, quorate, etcd }) => ({
    name,
    quorate,
    etcd: { running: etcd.running, found: etcd.found.flatMap(({ version }) => version ?? []) },
  }));
  const { rounds, missing } = planRounds(offers, { isDowngrade: options.downgrade });
  const replicas = reports.map(({ member: { id, name, isLeader }, programs }) => ({
    memberId: id,
    name,
    isLeader,
    programs: programs && withoutName(programs),
  }));
  const unsupported = checkSupportedVersions({ replicas, rounds: [...rounds] });
  const gates: Gate[] = [
    ...evaluateGates(view).map((gate) => (gate.gate === 'members' && checkStandbys(view, rounds)) || gate),
    unsupported === null
      ? checkVersionsReported(reports)
      : { gate: 'programs', outcome: 'failed', detail: unsupported.message },
    ...(options.snapshot ? [await checkSnapshot(deps, signal)] : []),
  ];
  return {
    replicas,
    rounds: [...rounds],
    missing: [...missing],
    gates,
    notes: collectNotes(reportedPrograms, rounds),
    confirm: rounds.length === 0 || findGateFailure(gates) !== null ? null : describeUpgradeTarget(rounds),
  };
};

/**
 * Returns the cluster state, and retries for a few seconds while a check fails. A busy host occasionally misses a
 * response, which should not block an upgrade. The wait is longer while a replica is slow.
 */
const waitForStableView = async ({ view, clock }: PlanDeps, signal: AbortSignal): ReturnType<PlanDeps['view']> => {
  for (const startedAtMs = clock.now(); ; ) {
    const current = await view();
    const timeoutMs = current.members.some(({ isSlow }) => isSlow) ? SLOW_TIMEOUT_MS : STABLE_TIMEOUT_MS;
    if (findGateFailure(evaluateGates(current)) === null || clock.now() - startedAtMs >= timeoutMs) return current;
    await clock.sleep(POLL_INTERVAL_MS, signal);
  }
};

const withoutName = ({ quorate, etcd }: Programs) => ({ quorate, etcd });

const checkVersionsReported = (
  reports: readonly { readonly member: { readonly name: string }; readonly programs: Programs | null }[],
): Gate => {
  const unreported = reports.filter(({ programs }) => programs === null).map(({ member }) => member.name);
  if (unreported.length === 0)
    return { gate: 'programs', outcome: 'ok', detail: 'all replicas reported their installed versions' };
  return {
    gate: 'programs',
    outcome: 'failed',
    detail: `${unreported.join(', ')} did not report the installed versions; every replica must be online`,
  };
};

const checkSnapshot = async ({ snapshotProblem }: PlanDeps, signal: AbortSignal): Promise<Gate> => {
  const problem = await snapshotProblem(signal);
  return {
    gate: 'snapshot',
    outcome: problem === null ? 'ok' : 'failed',
    detail: problem ?? 'a cluster backup will be created and verified first',
  };
};

const collectNotes = (programs: readonly Programs[], rounds: readonly UpgradeRound[]): string[] => {
  const manuallyStarted = rounds.some(({ program }) => program === 'quorate')
    ? programs.filter(({ quorate }) => quorate.restarts === 'manual')
    : [];
  const ignoredBinaries = programs.flatMap(({ name, etcd }) =>
    etcd.found.flatMap(({ from, file, problem }) =>
      from === 'requested' && problem !== null ? [`${name}: ignoring ${file}: ${problem}.`] : [],
    ),
  );
  return [
    ...manuallyStarted.map(
      ({ name }) =>
        `${name}: quorated is not run by a service manager. Restart quorated manually when the upgrade reaches this replica.`,
    ),
    ...ignoredBinaries,
  ];
};

/** Returns a failed check if a standby prevents these rounds, and null otherwise. */
const checkStandbys = ({ members }: Pick<UpgradeView, 'members'>, rounds: readonly UpgradeRound[]): Gate | null => {
  const name = 'the upgraded cluster';
  const goals = rounds.map(({ program, version }) => ({ name, etcdVersion: program === 'etcd' ? version : null }));
  const blocker = members.some(({ isStandby }) => isStandby) ? findStandbyVersionBlocker(goals) : null;
  return blocker === null
    ? null
    : { gate: 'members', outcome: 'failed', detail: `${blocker} Promote or remove the standby replicas first` };
};

/**
 * Checks that a plan neither starts from nor leads to a Quorate version that is too old.
 *
 * @returns An `UPGRADE_UNSUPPORTED` error, or null if all versions are supported.
 */
export const checkSupportedVersions = (plan: Pick<UpgradePlan, 'replicas' | 'rounds'>): AppError | null => {
  const targets = plan.rounds
    .filter(({ program }) => program === 'quorate')
    .map(({ version }) => checkVersion(version, { subject: 'the hosts have installed' }));
  const running = plan.replicas.map(
    ({ name, programs }) => programs && checkVersion(programs.quorate.running, { subject: `replica ${name} runs` }),
  );
  return [...targets, ...running].find((error) => error !== null) ?? null;
};
