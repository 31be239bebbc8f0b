/**
 * Coordinates a rolling upgrade: plans, starts, pauses and resumes it, and advances it from replica to replica. See
 * DESIGN.md.
 *
 * The coordinator only updates the upgrade record. `planUpgrade` in core decides the next step, and each replica
 * restarts itself when the record selects it (`local-upgrade.ts`).
 */
import type { StartUpgradeInput, UpgradeOptions, UpgradePlan, UpgradeStatus } from '@quorate/core/api/upgrade';
import {
  describeRound,
  getUpgradeAttemptId,
  hasCompletedRound,
  isUpgrading,
  planUpgrade,
  type Upgrade,
  type UpgradeStep,
  type UpgradeView,
} from '@quorate/core/cluster/upgrade';
import { AppError } from '@quorate/core/errors/app-error';
import { assertNever } from '@quorate/core/errors/assert-never';
import type { RecordEvent } from '@quorate/core/events/event';
import type { Logger } from '@quorate/kit/logger';
import { buildUpgradePlan, checkSupportedVersions, type PlanDeps } from './plan-upgrade';
import type { UpgradeStore } from './store';

/**
 * The progress of the pre-upgrade backup. `name` is set once the backup has been created, and `reason` explains a
 * failure.
 */
export type SnapshotProgress = {
  readonly state: 'in-progress' | 'verified' | 'failed';
  readonly name: string | null;
  readonly reason: string;
};

export type UpgradeDeps = PlanDeps & {
  readonly store: UpgradeStore;
  /** Enqueues the pre-upgrade backup, once per attempt, and resolves to the job's ID. */
  readonly takeSnapshot: (attempt: string, signal: AbortSignal) => Promise<string>;
  readonly getSnapshotProgress: (jobId: string, signal: AbortSignal) => Promise<SnapshotProgress>;
  /** Enables etcd's downgrade to an older minor version, such as "3.5". The call is idempotent. */
  readonly enableEtcdDowngrade: (to: string, signal: AbortSignal) => Promise<void>;
  /** Removes the uploaded package after all replicas have been upgraded to it. */
  readonly removeUploadedPackage: (version: string, signal: AbortSignal) => Promise<void>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly recordEvent: RecordEvent;
};

export type UpgradeCoordinator = ReturnType<typeof createUpgradeCoordinator>;

export const createUpgradeCoordinator = (deps: UpgradeDeps) => ({
  plan: (options: UpgradeOptions, signal: AbortSignal): Promise<UpgradePlan> => buildUpgradePlan(deps, options, signal),

  status: async (signal: AbortSignal): Promise<UpgradeStatus | null> => {
    const found = await deps.store.get({ signal });
    return found === null ? null : describeUpgrade({ ...(await deps.view()), upgrade: found.value });
  },

  /**
   * Starts an upgrade.
   * @throws AppError `CONFLICT`, `CONFIRMATION_REQUIRED` or `UPGRADE_UNSUPPORTED`, without changing anything.
   */
  start: async (
    input: StartUpgradeInput & { readonly by: string; readonly id: string },
    signal: AbortSignal,
  ): Promise<Upgrade> => {
    const before = await deps.store.get({ signal });
    if (before?.value.id === input.id) return before.value;
    if (before !== null && isUpgrading(before.value) && before.value.held === null)
      throw new AppError('CONFLICT', {
        message: 'an upgrade is already in progress',
        hint: 'Run "quorate upgrade status" to see its progress.',
      });
    const plan = await buildUpgradePlan(deps, input, signal);
    const unsupported = checkSupportedVersions(plan);
    if (unsupported !== null) throw unsupported;
    requireStartable(plan, input);
    const nowMs = deps.clock.now();
    const upgrade: Upgrade = {
      v: 1,
      id: input.id,
      rounds: plan.rounds,
      round: 0,
      roundAtMs: nowMs,
      etcdFiles: input.etcd,
      restartingId: null,
      snapshot: input.snapshot ? { jobId: null, name: null, isVerified: false } : null,
      held: null,
      attempt: 1,
      startedAtMs: nowMs,
      startedBy: input.by,
      endedAtMs: null,
    };
    if (!(await deps.store.begin(upgrade, before, { signal })))
      throw new AppError('CONFLICT', {
        message: 'cannot start the upgrade, because a replica started joining or another upgrade was started',
      });
    deps.recordEvent({
      type: 'upgrade.started',
      subject: upgrade.id,
      detail: `Upgrade to ${upgrade.rounds.map(describeRound).join(', ')} started by ${input.by}`,
    });
    return upgrade;
  },

  /**
   * Pauses the upgrade. A replica that is already restarting finishes, but no other restarts until `resume`.
   * @throws AppError `NOT_FOUND` if no upgrade is in progress.
   */
  pause: (actorName: string, signal: AbortSignal): Promise<Upgrade> =>
    updateUpgrade(deps, signal, (upgrade) =>
      upgrade.held === null
        ? { ...upgrade, held: { by: actorName, reason: `paused by ${actorName}`, atMs: deps.clock.now() } }
        : upgrade,
    ),

  /**
   * Resumes a paused or stopped upgrade as a new attempt, which retries the failed step.
   * @throws AppError `NOT_FOUND` if no upgrade is in progress.
   */
  resume: (signal: AbortSignal): Promise<Upgrade> =>
    updateUpgrade(deps, signal, (upgrade) =>
      upgrade.held === null ? upgrade : { ...upgrade, held: null, restartingId: null, attempt: upgrade.attempt + 1 },
    ),

  /** Advances the upgrade by at most one step. The leader calls this periodically. */
  lead: async (signal: AbortSignal): Promise<void> => {
    const found = await deps.store.get({ signal });
    if (found === null || !isUpgrading(found.value)) return;
    const step = planUpgrade({ ...(await deps.view()), upgrade: found.value });
    const next = await applyStep(deps, { upgrade: found.value, step }, signal);
    if (next === found.value || !(await deps.store.change(next, found, { signal }))) return;
    reportProgress(deps, next);
  },
});

const requireStartable = (
  { confirm, rounds, missing, gates }: UpgradePlan,
  input: Pick<StartUpgradeInput, 'confirm'>,
): void => {
  const failedGate = gates.find(({ outcome }) => outcome === 'failed');
  if (failedGate !== undefined)
    throw new AppError('CONFLICT', {
      message: `cannot start the upgrade: ${failedGate.detail}`,
      hint: 'Run "quorate upgrade plan" to see all preflight checks.',
    });
  if (rounds.length === 0 || confirm === null)
    throw new AppError('CONFLICT', {
      message:
        missing[0] ?? 'there is nothing to upgrade: every replica already runs the version installed on its host',
    });
  if (input.confirm !== confirm)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `the confirmation ${JSON.stringify(input.confirm)} does not match the upgrade target ${confirm}`,
      hint: `Review the plan, then send "confirm": ${JSON.stringify(confirm)}.`,
    });
};

const updateUpgrade = async (
  deps: UpgradeDeps,
  signal: AbortSignal,
  edit: (upgrade: Upgrade) => Upgrade,
): Promise<Upgrade> => {
  for (;;) {
    const found = await deps.store.get({ signal });
    if (found === null || !isUpgrading(found.value))
      throw new AppError('NOT_FOUND', { message: 'no upgrade is in progress' });
    const next = edit(found.value);
    if (next === found.value || (await deps.store.change(next, found, { signal }))) return next;
  }
};

/** Performs a step and returns the updated record, or the same object if nothing changes. */
const applyStep = async (
  deps: UpgradeDeps,
  { upgrade, step }: { readonly upgrade: Upgrade; readonly step: UpgradeStep },
  signal: AbortSignal,
): Promise<Upgrade> => {
  const atMs = deps.clock.now();
  switch (step.kind) {
    case 'done':
    case 'wait':
      return upgrade;
    case 'hold':
      return { ...upgrade, restartingId: null, held: { by: null, reason: step.reason, atMs } };
    case 'downgrade':
      await deps.enableEtcdDowngrade(step.to, signal);
      return upgrade;
    case 'restart':
      return { ...upgrade, restartingId: step.to };
    case 'next-round': {
      const done = upgrade.rounds[upgrade.round];
      if (done?.program === 'quorate') await deps.removeUploadedPackage(done.version, signal);
      const round = upgrade.round + 1;
      return {
        ...upgrade,
        round,
        roundAtMs: atMs,
        restartingId: null,
        endedAtMs: round >= upgrade.rounds.length ? atMs : null,
      };
    }
    case 'snapshot':
      return advanceSnapshot(deps, upgrade, signal);
    default:
      return assertNever(step);
  }
};

const advanceSnapshot = async (deps: UpgradeDeps, upgrade: Upgrade, signal: AbortSignal): Promise<Upgrade> => {
  const { snapshot } = upgrade;
  if (snapshot === null) return upgrade;
  if (snapshot.jobId === null)
    return {
      ...upgrade,
      snapshot: { ...snapshot, jobId: await deps.takeSnapshot(getUpgradeAttemptId(upgrade), signal) },
    };
  const progress = await deps.getSnapshotProgress(snapshot.jobId, signal);
  if (progress.state === 'failed')
    return {
      ...upgrade,
      snapshot: { jobId: null, name: null, isVerified: false },
      held: { by: null, reason: `the pre-upgrade backup failed: ${progress.reason}`, atMs: deps.clock.now() },
    };
  if (progress.state === 'verified')
    return { ...upgrade, snapshot: { ...snapshot, name: progress.name, isVerified: true } };
  return progress.name === snapshot.name ? upgrade : { ...upgrade, snapshot: { ...snapshot, name: progress.name } };
};

const reportProgress = ({ logger, recordEvent }: UpgradeDeps, upgrade: Upgrade): void => {
  logger.info(
    { id: upgrade.id, round: upgrade.round, upgrading: upgrade.restartingId, pauseReason: upgrade.held?.reason },
    'the upgrade advanced to the next step',
  );
  if (upgrade.held !== null)
    recordEvent({
      type: 'upgrade.stopped',
      subject: upgrade.id,
      detail: `The upgrade is paused: ${upgrade.held.reason}`,
    });
  if (upgrade.endedAtMs !== null)
    recordEvent({
      type: 'upgrade.completed',
      subject: upgrade.id,
      detail: `Upgraded to ${upgrade.rounds.map(describeRound).join(', ')}`,
    });
};

/** Converts the upgrade to its API representation. */
const describeUpgrade = (view: UpgradeView): UpgradeStatus => {
  const { upgrade, members } = view;
  const { id, rounds, round, snapshot, startedAtMs, startedBy, endedAtMs } = upgrade;
  const last = rounds[Math.min(round, rounds.length - 1)];
  return {
    id,
    state: getUpgradeState(upgrade),
    rounds: rounds.map((entry, index) => ({
      ...entry,
      state: index < round ? 'done' : index === round ? 'now' : 'next',
    })),
    now: describeStep(planUpgrade(view), snapshot?.name ?? null),
    startedAt: new Date(startedAtMs).toISOString(),
    startedBy,
    endedAt: endedAtMs === null ? null : new Date(endedAtMs).toISOString(),
    snapshot: snapshot?.isVerified ? snapshot.name : null,
    replicas: members.map((member) => ({
      memberId: member.id,
      name: member.name,
      isReachable: member.isReady || member.isSlow === true,
      isLeader: member.isLeader,
      quorate: member.programs?.quorate ?? null,
      etcd: member.programs?.etcd ?? null,
      isStepComplete: last !== undefined && hasCompletedRound(member, last),
    })),
  };
};

const getUpgradeState = ({ held, endedAtMs }: Upgrade): UpgradeStatus['state'] => {
  if (endedAtMs !== null) return 'done';
  if (held === null) return 'running';
  return held.by === null ? 'stopped' : 'paused';
};

const describeStep = (step: UpgradeStep, snapshot: string | null): string | null => {
  if (step.kind === 'done') return null;
  if (step.kind === 'snapshot')
    return snapshot === null ? 'creating the pre-upgrade backup' : `verifying backup ${snapshot}`;
  if (step.kind === 'downgrade') return `downgrading the cluster to etcd ${step.to}`;
  return step.kind === 'next-round' ? 'all replicas have completed this upgrade round' : step.reason;
};
