/**
 * Runs all health checks against one replica's view of the cluster. The conditions are pure functions in the
 * `*-checks.ts` files, one file per topic, except for a few that only map a list of the view to checks. The messages
 * are in `message-catalog.ts`.
 */
import { isUp } from '../cluster/member';
import { evaluateBackups, evaluateRestore, evaluateSuspension } from './backup-checks';
import { evaluateCaRotation } from './ca-checks';
import { evaluateClocks, evaluateSingleReplicaClock } from './clock-checks';
import { evaluateCompute } from './compute-checks';
import type { HealthCheck, Severity } from './health-check';
import type { HealthView } from './health-view';
import { evaluateLocalReplica } from './local-replica-checks';
import { buildHealthCheck } from './message-catalog';
import { evaluateMembers, evaluateQuorum, evaluateSlowness } from './quorum-checks';
import { evaluateDisks, evaluateStorage } from './storage-checks';
import { evaluateUpgrade } from './version-checks';

/** A join that was rolled back is reported for one hour. */
export const ROLLED_BACK_JOIN_REPORT_MS = 3_600_000;

/** Returns the failing health checks, most severe first. The list is empty for a healthy cluster. */
export const evaluateHealthChecks = (view: HealthView): HealthCheck[] =>
  applyMaintenanceMode(view, [
    ...evaluateQuorum(view),
    ...evaluateMembers(view),
    ...evaluateSlowness(view),
    ...view.rejoins.map(({ name, reason, requestedAtMs }) =>
      buildHealthCheck('REJOIN_WAITING', { name, reason, agoMs: Math.max(0, view.nowMs - requestedAtMs) }),
    ),
    ...view.boundWork.flatMap((work) =>
      work.kind === undefined && view.members.some(({ name }) => name === work.replica)
        ? []
        : [buildHealthCheck('JOBS_WITHOUT_WORKER', work)],
    ),
    ...(['JOBS_FAILING', 'JOBS_QUARANTINED', 'JOBS_STALLED'] as const).flatMap((code) => {
      const facts = view.failedJobs?.[code] ?? [];
      return facts.length === 0 ? [] : [buildHealthCheck(code, facts)];
    }),
    ...(view.jobBacklog ? [buildHealthCheck('JOB_BACKLOG_HIGH', view.jobBacklog)] : []),
    ...(view.keyShare ? [buildHealthCheck('IDEMPOTENCY_BUDGET_HIGH', view.keyShare)] : []),
    ...view.failingChannels.map((failing) => buildHealthCheck('ALERTS_FAILING', failing)),
    ...evaluateUpgrade(view),
    ...evaluateClocks(view),
    ...evaluateSingleReplicaClock(view),
    ...evaluateStorage(view),
    ...evaluateDisks(view),
    ...view.corrupt.map(({ name, revision, hash, majorityHash, majority }) =>
      buildHealthCheck('MEMBER_CORRUPT', { name, revision, hash, majorityHash, majority }),
    ),
    ...view.corruptSnapshots.map((snapshot) => buildHealthCheck('BACKUP_CORRUPT', snapshot)),
    ...view.competingReplicas.map(({ name, generation }) =>
      buildHealthCheck('GENERATIONS_DIVERGED', {
        generation: view.generation,
        other: name,
        otherGeneration: generation,
      }),
    ),
    ...evaluateRestore(view),
    ...evaluateSuspension(view),
    ...evaluateBackups(view),
    ...evaluateCaRotation(view),
    ...evaluateLocalReplica(view),
    ...evaluateCompute(view),
    ...view.undoneJoins.flatMap(({ name, reason, atMs }) => {
      const agoMs = Math.max(0, view.nowMs - atMs);
      return agoMs <= ROLLED_BACK_JOIN_REPORT_MS ? [buildHealthCheck('JOIN_ROLLED_BACK', { name, reason, agoMs })] : [];
    }),
  ]).sort((a, b) => RANK[a.severity] - RANK[b.severity]);

/**
 * Adjusts the checks for replicas in maintenance mode. Warnings about those replicas are suppressed, but critical
 * checks are kept. TOLERANCE_ZERO is only informational if all voters that are down are in maintenance mode.
 */
const applyMaintenanceMode = ({ members }: HealthView, checks: HealthCheck[]): HealthCheck[] => {
  const inMaintenance = members.flatMap(({ name, phase, maintenance }) =>
    maintenance === null ? [] : [{ ...maintenance, name, isUp: isUp({ phase }) }],
  );
  const down = members.filter(({ role, phase }) => role === 'voter' && !isUp({ phase }));
  const isPlanned = down.length > 0 && down.every(({ maintenance }) => maintenance !== null);
  return [
    ...checks
      .filter(({ severity, subject }) => severity !== 'warning' || !inMaintenance.some(({ name }) => name === subject))
      .map((check) => (check.code === 'TOLERANCE_ZERO' && isPlanned ? { ...check, severity: 'info' as const } : check)),
    ...inMaintenance.map((member) => buildHealthCheck('MEMBER_IN_MAINTENANCE', member)),
  ];
};

const RANK = { critical: 0, warning: 1, info: 2 } as const satisfies Record<Severity, number>;
