/**
 * Leads every replica to other programs while the cluster serves. See DESIGN.md beside this file.
 *
 * Owns: the plan, beginning, holding, going on from replica to replica, telling. What a replica does when it has the turn is `own-upgrade.ts`; what comes next
 * is decided in core (`cluster/upgrade.ts`). Never: restarts anybody else.
 */
import type { StartUpgradeInput, UpgradePlan, UpgradeStatus, UpgradeWish } from '@quorate/core/api/upgrade';
import {
  attemptOf,
  isThere,
  isUpgrading,
  planUpgrade,
  type Upgrade,
  type UpgradeStep,
  type UpgradeView,
  wordsOf,
} from '@quorate/core/cluster/upgrade';
import { AppError } from '@quorate/core/errors/app-error';
import { assertNever } from '@quorate/core/errors/assert-never';
import type { RecordEvent } from '@quorate/core/events/event';
import type { Logger } from '@quorate/kit/logger';
import { type PlanDeps, planForUpgrade, unsupportedVersionIn } from './plan-upgrade';
import type { UpgradeStore } from './store';

/** A snapshot on its way: `name` as soon as it is taken. */
export type SnapshotNow = {
  readonly state: 'under-way' | 'verified' | 'failed';
  readonly name: string | null;
  readonly why: string;
};

export type UpgradeDeps = PlanDeps & {
  readonly store: UpgradeStore;
  /** Has a snapshot taken, once for each id; resolves to the id of the job. */
  readonly takeSnapshot: (attempt: string, signal: AbortSignal) => Promise<string>;
  readonly lookAtSnapshot: (jobId: string, signal: AbortSignal) => Promise<SnapshotNow>;
  /** Lets the cluster speak an older minor version of etcd, "3.5". May be repeated. */
  readonly leadBack: (to: string, signal: AbortSignal) => Promise<void>;
  /** Every replica runs the program that the cluster was given. */
  readonly dropGiven: (version: string, signal: AbortSignal) => Promise<void>;
  readonly logger: Pick<Logger, 'info' | 'warn'>;
  readonly recordEvent: RecordEvent;
};

export type UpgradeRoom = ReturnType<typeof createUpgradeRoom>;

export const createUpgradeRoom = (deps: UpgradeDeps) => ({
  plan: (wish: UpgradeWish, signal: AbortSignal): Promise<UpgradePlan> => planForUpgrade(deps, wish, signal),

  status: async (signal: AbortSignal): Promise<UpgradeStatus | null> => {
    const found = await deps.store.get({ signal });
    return found === null ? null : describeUpgrade({ ...(await deps.view()), upgrade: found.value });
  },

  /** Throws CONFLICT, CONFIRMATION_REQUIRED, UPGRADE_UNSUPPORTED; nothing has changed then. */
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
    const plan = await planForUpgrade(deps, input, signal);
    const unsupported = unsupportedVersionIn(plan);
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
      turn: null,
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
      detail: `Upgrade to ${upgrade.rounds.map(wordsOf).join(', ')} started by ${input.by}`,
    });
    return upgrade;
  },

  /** Whoever restarts comes up; nobody else does until `resume`. Throws NOT_FOUND. */
  pause: (by: string, signal: AbortSignal): Promise<Upgrade> =>
    change(deps, signal, (upgrade) =>
      upgrade.held === null ? { ...upgrade, held: { by, why: `paused by ${by}`, atMs: deps.clock.now() } } : upgrade,
    ),

  /** Also after it stopped by itself: what did not come up is tried again. Throws NOT_FOUND. */
  resume: (signal: AbortSignal): Promise<Upgrade> =>
    change(deps, signal, (upgrade) =>
      upgrade.held === null ? upgrade : { ...upgrade, held: null, turn: null, attempt: upgrade.attempt + 1 },
    ),

  /** One turn of whoever leads: at most one change. */
  lead: async (signal: AbortSignal): Promise<void> => {
    const found = await deps.store.get({ signal });
    if (found === null || !isUpgrading(found.value)) return;
    const step = planUpgrade({ ...(await deps.view()), upgrade: found.value });
    const next = await apply(deps, { upgrade: found.value, step }, signal);
    if (next === found.value || !(await deps.store.change(next, found, { signal }))) return;
    tell(deps, next);
  },
});

const requireStartable = (
  { confirm, rounds, missing, gates }: UpgradePlan,
  input: Pick<StartUpgradeInput, 'confirm'>,
): void => {
  const red = gates.find(({ outcome }) => outcome === 'red');
  if (red !== undefined)
    throw new AppError('CONFLICT', {
      message: `cannot start the upgrade: ${red.detail}`,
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

const change = async (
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

/** The record after this step; the same one when nothing changes. */
const apply = async (
  deps: UpgradeDeps,
  { upgrade, step }: { readonly upgrade: Upgrade; readonly step: UpgradeStep },
  signal: AbortSignal,
): Promise<Upgrade> => {
  const atMs = deps.clock.now();
  switch (step.kind) {
    case 'over':
    case 'wait':
      return upgrade;
    case 'hold':
      return { ...upgrade, turn: null, held: { by: null, why: step.why, atMs } };
    case 'lead-back':
      await deps.leadBack(step.to, signal);
      return upgrade;
    case 'turn':
      return { ...upgrade, turn: step.to };
    case 'next-round': {
      const done = upgrade.rounds[upgrade.round];
      if (done?.program === 'quorate') await deps.dropGiven(done.version, signal);
      const round = upgrade.round + 1;
      return {
        ...upgrade,
        round,
        roundAtMs: atMs,
        turn: null,
        endedAtMs: round >= upgrade.rounds.length ? atMs : null,
      };
    }
    case 'snapshot':
      return lookAtSnapshot(deps, upgrade, signal);
    default:
      return assertNever(step);
  }
};

const lookAtSnapshot = async (deps: UpgradeDeps, upgrade: Upgrade, signal: AbortSignal): Promise<Upgrade> => {
  const { snapshot } = upgrade;
  if (snapshot === null) return upgrade;
  if (snapshot.jobId === null)
    return { ...upgrade, snapshot: { ...snapshot, jobId: await deps.takeSnapshot(attemptOf(upgrade), signal) } };
  const now = await deps.lookAtSnapshot(snapshot.jobId, signal);
  if (now.state === 'failed')
    return {
      ...upgrade,
      snapshot: { jobId: null, name: null, isVerified: false },
      held: { by: null, why: `the pre-upgrade backup failed: ${now.why}`, atMs: deps.clock.now() },
    };
  if (now.state === 'verified') return { ...upgrade, snapshot: { ...snapshot, name: now.name, isVerified: true } };
  return now.name === snapshot.name ? upgrade : { ...upgrade, snapshot: { ...snapshot, name: now.name } };
};

const tell = ({ logger, recordEvent }: UpgradeDeps, upgrade: Upgrade): void => {
  logger.info(
    { id: upgrade.id, round: upgrade.round, upgrading: upgrade.turn, pauseReason: upgrade.held?.why },
    'the upgrade advanced to the next step',
  );
  if (upgrade.held !== null)
    recordEvent({ type: 'upgrade.stopped', subject: upgrade.id, detail: `The upgrade is paused: ${upgrade.held.why}` });
  if (upgrade.endedAtMs !== null)
    recordEvent({
      type: 'upgrade.completed',
      subject: upgrade.id,
      detail: `Upgraded to ${upgrade.rounds.map(wordsOf).join(', ')}`,
    });
};

/** The upgrade in the words of the API. */
const describeUpgrade = (view: UpgradeView): UpgradeStatus => {
  const { upgrade, members } = view;
  const { id, rounds, round, snapshot, startedAtMs, startedBy, endedAtMs } = upgrade;
  const last = rounds[Math.min(round, rounds.length - 1)];
  return {
    id,
    state: stateOf(upgrade),
    rounds: rounds.map((one, at) => ({ ...one, state: at < round ? 'done' : at === round ? 'now' : 'next' })),
    now: nowOf(planUpgrade(view), snapshot?.name ?? null),
    startedAt: new Date(startedAtMs).toISOString(),
    startedBy,
    endedAt: endedAtMs === null ? null : new Date(endedAtMs).toISOString(),
    snapshot: snapshot?.isVerified ? snapshot.name : null,
    replicas: members.map((member) => ({
      memberId: member.id,
      name: member.name,
      isReachable: member.isReady,
      isLeader: member.isLeader,
      quorate: member.programs?.quorate ?? null,
      etcd: member.programs?.etcd ?? null,
      isThere: last !== undefined && isThere(member, last),
    })),
  };
};

const stateOf = ({ held, endedAtMs }: Upgrade): UpgradeStatus['state'] => {
  if (endedAtMs !== null) return 'done';
  if (held === null) return 'running';
  return held.by === null ? 'stopped' : 'paused';
};

const nowOf = (step: UpgradeStep, snapshot: string | null): string | null => {
  if (step.kind === 'over') return null;
  if (step.kind === 'snapshot')
    return snapshot === null ? 'creating the pre-upgrade backup' : `verifying backup ${snapshot}`;
  if (step.kind === 'lead-back') return `downgrading the cluster to etcd ${step.to}`;
  return step.kind === 'next-round' ? 'all replicas have completed this upgrade round' : step.why;
};
