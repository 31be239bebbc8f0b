/** Automatic balancing: the loop that plans migrations, and the conditions under which no VM moves. See DESIGN.md. */

import { isDeepStrictEqual } from 'node:util';
import type { BalancingMode, PlanRebalanceOutput } from '@quorate/core/api/placement';
import { isTaskOpen } from '@quorate/core/api/tasks';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { getTaskSubject } from '@quorate/core/tasks/task-jobs';
import { MINUTE_MS } from '@quorate/core/units';
import { runLoop } from '@quorate/kit/loop';
import type { ServiceContext } from '../../../platform/context';
import { actAs } from '../../../platform/operations/definition';
import type { OperationRecord } from '../../../platform/operations/store';
import { createHaSuspensionStore, getSuspensionId } from '../../resources/definitions/ha-suspension';
import type { PublishProblems } from '../../resources/definitions/problems';
import { planRebalanceWithMethods } from '../migration/rebalance';
import type { VmsDeps } from '../state/deps';
import { getVmState } from '../state/queries';
import { BALANCE_KIND, BalanceSchema, defineBalance } from './operation';
import { createRounds, type Migration, type RoundDeps } from './rounds';

type BalancingDeps = VmsDeps &
  Pick<ServiceContext, 'observer' | 'operations'> & { readonly publishProblems: PublishProblems };

const MIN_UPTIME_MS = 5 * MINUTE_MS;
/** How long a VM stays on its host after any migration. */
const COOLDOWN_MS = 30 * MINUTE_MS;
/** How long nothing moves after a failed or canceled migration, and how long its VM stays. */
const AFTER_FAILURE_MS = { cluster: 60 * MINUTE_MS, vm: 24 * 60 * MINUTE_MS };
/** How long a relief is remembered. This covers a monthly job. */
const RELIEF_MS = 35 * 24 * 60 * MINUTE_MS;
const MAX_RELIEFS = 200;
const MAX_PLANNED_MIGRATIONS = 5;

/** Registers the operation and starts the loop, which runs until the replica stops. */
export const startBalancing = (deps: BalancingDeps) => {
  const { config, logger, observer, operations, signal, store } = deps;
  const findCurrentObstacle = async (callSignal: AbortSignal) =>
    findObstacle(deps, await operations.listRecords(callSignal), callSignal);
  const balances = operations.register(defineBalance(deps, findCurrentObstacle));

  /** In the mode `suggest`, every replica plans, because each one evaluates the health checks on its own. */
  const getMode = (): BalancingMode => {
    const { incidents, members } = observer.feed.get();
    const isLeader = members.some((member) => member.isSelf && member.isLeader);
    const hasHaVms = store.cache.all().some(({ value }) => value.spec.ha && value.desired === 'running');
    const mode = config.vms.balancing;
    return incidents.length === 0 && hasHaVms && (isLeader || mode === 'suggest') ? mode : 'off';
  };
  const start = async ({ name, from, to, reason, isRelief }: Migration, runSignal: AbortSignal): Promise<void> => {
    const prepare = async () => {
      // The start compares one key with all other starts, so two leaders cannot both pass this check.
      const records = await operations.listRecords(runSignal);
      if (records.some(isTaskOpen))
        throw new AppError('OPERATION_IN_PROGRESS', { message: 'another operation has started' });
      const notes = [`Migration from ${from} to balance the hosts, because ${reason}.`];
      const added = isRelief ? [{ name, from, to, atMs: Math.round(deps.clock.now()) }] : [];
      const reliefs = [...listReliefs(deps, records), ...added].slice(-MAX_RELIEFS);
      return { title: `automatic migration to ${to}`, data: { name, to, jobId: null, reliefs }, notes };
    };
    const request = { mutation: actAs('quorate', runSignal), subject: { type: 'vm', name } } as const;
    await balances.start(request, prepare).catch((error: unknown) => {
      if (!isAppError(error, 'OPERATION_IN_PROGRESS')) throw error;
    });
  };
  let suggested: readonly object[] = [];
  const suggest = (migrations: readonly Migration[]): void => {
    const facts = migrations.map(({ name, from, to }) => ({ vm: name, from, to }));
    if (!isDeepStrictEqual(facts, suggested)) deps.publishProblems({ VM_BALANCE_SUGGESTED: facts });
    suggested = facts;
  };
  const run = createRounds({ getMode, plan: (runSignal) => plan(deps, runSignal), start, suggest });
  runLoop({ name: 'vm-balancing', everyMs: MINUTE_MS, logger, signal, run });

  return {
    /** Throws the errors of etcd. */
    getStatus: async (callSignal: AbortSignal): Promise<PlanRebalanceOutput['balancing']> => {
      const mode = config.vms.balancing;
      return { mode, obstacle: mode === 'off' ? null : await findCurrentObstacle(callSignal) };
    },
  };
};
export type Balancing = ReturnType<typeof startBalancing>;

/** Lists the recent reliefs, which each automatic migration copies from the last one that succeeded. */
const listReliefs = ({ clock }: VmsDeps, records: readonly OperationRecord[]) => {
  const latest = records.find(({ kind, state }) => kind === BALANCE_KIND && state === 'succeeded');
  const reliefs = BalanceSchema.safeParse(latest?.data).data?.reliefs ?? [];
  return reliefs.filter(({ atMs }) => clock.now() - atMs < RELIEF_MS);
};

/** Lists the automatic migrations that have failed, or that a user has canceled, within the given time. */
const listFailures = ({ clock }: VmsDeps, records: readonly OperationRecord[], withinMs: number) =>
  records.filter(
    ({ kind, state, isCanceled, endedAtMs }) =>
      kind === BALANCE_KIND && (state === 'failed' || isCanceled) && clock.now() - (endedAtMs ?? 0) < withinMs,
  );

/** Returns why no VM may move now, as a sentence without a period, or null. */
const findObstacle = async (deps: BalancingDeps, records: readonly OperationRecord[], signal: AbortSignal) => {
  if (deps.config.vms.balancing === 'off') return 'balancing is off';
  if ((await deps.restoreHold.read(signal)) !== null) return 'the cluster is on hold after a restore';
  if (deps.observer.feed.get().incidents.length > 0) return 'an incident is open';
  const other = records.find((record) => isTaskOpen(record) && record.kind !== BALANCE_KIND);
  if (other !== undefined) return `the ${other.title} has not ended`;
  const { state } = await createHaSuspensionStore(deps.etcd).readCluster(signal);
  if (getSuspensionId(state) !== null) return 'HA is suspended';
  if (listFailures(deps, records, AFTER_FAILURE_MS.cluster).length > 0)
    return 'an automatic migration has failed or was canceled in the last hour';
  const [latest] = (await deps.nodes(signal)).toSorted((a, b) => Date.parse(b.since) - Date.parse(a.since));
  const isRecent = latest !== undefined && deps.clock.now() - Date.parse(latest.since) < MIN_UPTIME_MS;
  return isRecent ? `host ${latest.name} has started or stopped in the last five minutes` : null;
};

const plan = async (deps: BalancingDeps, signal: AbortSignal): ReturnType<RoundDeps['plan']> => {
  const { clock, store } = deps;
  const records = await deps.operations.listRecords(signal);
  if ((await findObstacle(deps, records, signal)) !== null) return 'blocked';
  // The hosts need a minute to measure the effect of the previous migration.
  const latest = records.find(({ kind }) => kind === BALANCE_KIND);
  if (latest !== undefined && (isTaskOpen(latest) || clock.now() - (latest.endedAtMs ?? 0) < MINUTE_MS)) return 'busy';
  const { active } = await deps.queue.jobs.tasks({ includesProject: () => true, isVisible: () => true }, signal);
  if (active.some(({ kind }) => kind === 'vm.migrate')) return 'blocked';
  const subjects = [
    ...active.map(getTaskSubject),
    ...listFailures(deps, records, AFTER_FAILURE_MS.vm).map(({ subject }) => subject),
  ];
  const excluded = new Set(subjects.flatMap((subject) => (subject?.type === 'vm' ? [subject.name] : [])));
  const isEligible = (name: string): boolean => {
    const vm = store.cache.get(name);
    if (!vm?.value.spec.ha || excluded.has(name) || getVmState(deps, vm) !== 'running') return false;
    const migratedAt = vm.value.lastMigration?.report.finishedAt;
    return migratedAt === undefined || clock.now() - Date.parse(migratedAt) >= COOLDOWN_MS;
  };
  const reliefs = listReliefs(deps, records);
  const input = { maxMigrations: MAX_PLANNED_MIGRATIONS, includeLocalDisks: false, isEligible, reliefs };
  const { migrations } = await planRebalanceWithMethods(deps, { ...input, keepsConnections: true }, signal);
  // A reason means that a host has not responded, or that the guest's storage has paused it.
  return migrations.filter(({ method, methodReason }) => method === 'live' && methodReason === null);
};
