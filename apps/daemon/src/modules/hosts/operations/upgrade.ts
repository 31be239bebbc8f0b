/**
 * The first and the last step of an upgrade: the cluster backup, and the restart of the replicas. See "Upgrades of
 * Quorate" in ../DESIGN.md.
 */
import { isUp, type Member } from '@quorate/core/cluster/member';
import { isAppError, toAppError } from '@quorate/core/errors/app-error';
import type { HealthCheckCode } from '@quorate/core/health/catalog';
import type { Operation } from '../../../platform/operations/definition';
import type { HostOperationData } from '../../nodes/host-service/operation';
import type { OperationsDeps } from './deps';
import type { Step } from './step';
import {
  decideRestart,
  planHostUpgrade,
  type UpgradeCandidate,
  type UpgradeReplica,
  type UpgradeView,
} from './upgrade-plan';

const BLOCKING_CHECKS: readonly HealthCheckCode[] = ['ALARM_NOSPACE', 'MEMBER_CORRUPT'];

/** Requests a new report from every replica, because the cached cluster status can miss a restart. */
const observeReplicas = async ({ observer, upgrades }: OperationsDeps, signal: AbortSignal): Promise<UpgradeView> => {
  const { members, joins, healthChecks } = observer.feed.get();
  const observe = async (member: Member): Promise<UpgradeReplica | string> => {
    const name = member.name || member.id;
    if (member.role === 'learner') return `${name} is joining.`;
    if (!isUp(member)) return `${name} is ${member.phase}.`;
    try {
      return { ...member, programs: await upgrades.fetchPrograms(member, signal) };
    } catch (error) {
      signal.throwIfAborted();
      if (isAppError(error, 'DAEMON_UNREACHABLE')) return `${name} is unreachable.`;
      const { code, message, hint } = toAppError(error);
      return `${name} is not ready: ${message}.${code === 'ETCD_CHANGE_REFUSED' ? ` ${hint}` : ''}`;
    }
  };
  const results = await Promise.all(members.map(observe));
  const blockers = new Set([
    ...(members.length === 0 ? ['The member list is not available yet.'] : []),
    ...results.filter((result) => typeof result === 'string'),
    ...joins.map(({ name }) => `${name} is joining.`),
    ...healthChecks.flatMap(({ code, title }) => (BLOCKING_CHECKS.includes(code) ? title : [])),
  ]);
  return { replicas: results.filter((result) => typeof result !== 'string'), blockers: [...blockers] };
};

export const planUpgrade = async (deps: OperationsDeps, hosts: readonly UpgradeCandidate[], signal: AbortSignal) => {
  const { replicas, blockers } = await observeReplicas(deps, signal);
  const problem = await deps.snapshots.snapshotProblem(signal);
  const backupBlockers = problem === null ? [] : [`No cluster backup can be created: ${problem}.`];
  return planHostUpgrade(hosts, { replicas, blockers: [...blockers, ...backupBlockers] });
};

/** Creates and verifies a cluster backup before apt runs, because a replica that reboots starts the installed release. */
export const backUp: Step = async ({ snapshots }, { record, visit, signal }) => {
  if (visit.backupJobId === undefined) {
    const backupJobId = await snapshots.takeSnapshot(`${record.id}-${record.attempt}`, signal);
    return { kind: 'wait', detail: '', changes: { backupJobId } };
  }
  const { state, name, reason } = await snapshots.getSnapshotProgress(visit.backupJobId, signal);
  if (state === 'failed')
    return { kind: 'fail', message: `the backup failed: ${reason}`, changes: { backupJobId: undefined } };
  if (state === 'in-progress') return { kind: 'wait', detail: name === null ? '' : `verifying backup ${name}` };
  return { kind: 'continue', step: 'install-quorate', notes: [`The cluster backup ${name} was created first.`] };
};

/** Selects one replica after another in the record. Each selection restarts the step's timeout. */
export const restartReplicas: Step = async (deps, { record: { version = '' }, visit, signal }) => {
  const decision = decideRestart(await observeReplicas(deps, signal), { version, selected: visit.restarting });
  if (decision.kind === 'done') return { kind: 'finish', state: 'done' };
  if (decision.kind === 'wait') return decision;
  const { name } = decision.replica;
  const detail = `${name} is restarting.`;
  return { kind: 'wait', detail, changes: { restarting: name }, hasProgressed: name !== visit.restarting };
};

/** Restarts this replica if the record selects it. The checks are repeated, because the selection can be old. */
export const restartIfSelected = async (
  deps: OperationsDeps,
  { data: { version = '', visit }, isCanceled }: Pick<Operation<HostOperationData>, 'data' | 'isCanceled'>,
  signal: AbortSignal,
): Promise<void> => {
  const selected = visit.restarting;
  if (isCanceled || selected !== deps.self().name) return;
  const decision = decideRestart(await observeReplicas(deps, signal), { version, selected });
  if (decision.kind === 'restart' && decision.replica.name === selected)
    deps.upgrades.restart(decision.replica.programs);
};
