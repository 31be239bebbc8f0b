/**
 * Decides whether a member can be stopped without losing quorum. The decision uses a fresh response from every voter,
 * because the cached cluster status can be a second old.
 */

import * as z from 'zod';
import { type Member, MemberIdSchema } from '../cluster/member';
import { type LinkPair, reportPartitionedQuorum } from '../cluster/partitions';
import { toQuorumMember } from '../cluster/quorum';
import { QuorumReportSchema } from '../cluster/reports';
import { pluralize } from '../text/format';
import type { HealthCheckCode } from './catalog';
import type { HealthCheck } from './health-check';

export const SafetySchema = z.object({
  isSafe: z.boolean(),
  /** The member whose shutdown was evaluated. Null if the check was about the leader and there is no leader. */
  member: z.object({ id: MemberIdSchema, name: z.string() }).nullable(),
  /** The reasons why the shutdown is unsafe, one sentence each. Empty if it is safe. */
  reasons: z.array(z.string()),
  before: QuorumReportSchema,
  after: QuorumReportSchema,
});
export type Safety = z.infer<typeof SafetySchema>;

/** A VM that runs on a host, or may be running there. `isStale` means that the host's node is not responding. */
const HostedVmSchema = z.object({ name: z.string(), ha: z.boolean(), isStale: z.boolean() });
export type HostedVm = z.infer<typeof HostedVmSchema>;
/** `vms` lists the VMs that a reboot would stop. It is empty for a restart of only the daemon. */
export const RebootSafetySchema = SafetySchema.extend({ vms: z.array(HostedVmSchema) });
export type RebootSafety = z.infer<typeof RebootSafetySchema>;

const MAX_NAMED_VMS = 10;

/** The response of `GET /v1/replica/fitness`: a replica's current readiness and latency. */
export const FitnessSchema = z.object({
  memberId: z.string(),
  /** False while the replica starts, and as soon as it was asked to stop or restart. */
  isServing: z.boolean(),
  /** The Raft applied index, as a decimal string. */
  raftAppliedIndex: z.string().regex(/^\d{1,20}$/),
  fsyncMs: z.number().nonnegative(),
  responseMs: z.number().nonnegative(),
});
export type Fitness = z.infer<typeof FitnessSchema>;

export type SafetyView = {
  readonly members: readonly Member[];
  readonly cut?: readonly LinkPair[];
  readonly conditions: readonly HealthCheck[];
  /** The cluster's commit index at the time of the request, or null if the cluster could not confirm it. */
  readonly committedIndex: bigint | null;
  /** The responses by member ID. A member that did not respond has no entry. */
  readonly fitness: ReadonlyMap<string, Fitness>;
};

/** The health checks that indicate an operation that restarts replicas automatically. */
const RESTARTING_OPERATIONS: readonly HealthCheckCode[] = ['UPGRADE_RUNNING', 'CA_ROTATION_RUNNING', 'RESTORE_RUNNING'];

/** Returns the health checks for running operations that restart replicas automatically. */
export const findRestartingOperations = (conditions: readonly HealthCheck[]): readonly HealthCheck[] =>
  conditions.filter(({ code }) => RESTARTING_OPERATIONS.includes(code));

/**
 * Checks whether `target` can be stopped. That is safe if a majority of voters remains that is serving and has every
 * acknowledged write, and no operation is restarting replicas.
 *
 * @param target - The member to stop. Null if the caller asked about the leader and there is none.
 */
export const evaluateShutdownSafety = (view: SafetyView, target: Member | null): Safety => {
  const problems = new Map(view.members.map((member) => [member.id, findProblem(view, member)]));
  const quorumWhere = (isUp: (id: string) => boolean) => {
    const members = view.members.map((member) => ({ ...toQuorumMember(member), up: isUp(member.id) }));
    return reportPartitionedQuorum({ members, down: [], cut: view.cut ?? [] });
  };
  const before = quorumWhere((id) => (id === target?.id ? view.fitness.has(id) : problems.get(id) === null));
  const after = quorumWhere((id) => id !== target?.id && problems.get(id) === null);
  const listReasons = (): string[] => {
    if (target !== null && target.role !== 'voter') return [];
    if (target === null || view.committedIndex === null)
      return [
        'The cluster state cannot be confirmed, because there is no leader or this host cannot reach the leader.',
      ];
    const operations = findRestartingOperations(view.conditions).map(({ title }) => title);
    if (after.hasQuorum) return operations;
    const unavailable = view.members.flatMap(({ id, name, role }) =>
      role === 'voter' && id !== target.id && problems.get(id) ? [`${name} ${problems.get(id)}.`] : [],
    );
    return [
      `Without ${target.name}, ${after.reachable} of ${after.voters} voters would be available, but quorum requires ${after.needed}.`,
      ...unavailable,
      ...(view.cut?.length ? ['A link between two hosts is faulty.'] : []),
      ...operations,
    ];
  };
  const unsafeReasons = listReasons();
  return {
    isSafe: unsafeReasons.length === 0,
    member: target && { id: target.id, name: target.name },
    reasons: unsafeReasons,
    before,
    after,
  };
};

/** Counts and names VMs, such as "2 VMs (db, web)". */
export const formatHostedVms = (vms: readonly HostedVm[]): string => {
  const names = vms.slice(0, MAX_NAMED_VMS).map(({ name }) => name);
  return `${pluralize(vms.length, 'VM')} (${names.join(', ')}${vms.length > names.length ? ', …' : ''})`;
};

/** Says what a reboot does to the VMs of a host, and what to do first. Returns no sentence for a host without VMs. */
export const describeHostedVms = (host: string, vms: readonly HostedVm[]): string[] => {
  if (vms.length === 0) return [];
  const haNote = vms.some(({ ha }) => ha) ? ' An HA VM also crashes, and then boots on another host.' : '';
  return [`A reboot of ${host} would stop ${formatHostedVms(vms)}.${haNote} Put the host into maintenance first.`];
};

/**
 * Extends the check of a member to its host, whose reboot is safe only if no VM runs there.
 *
 * @param vms - Null if the VMs could not be read.
 */
export const withHostedVms = (safety: Safety, vms: readonly HostedVm[] | null): RebootSafety => {
  const host = safety.member?.name ?? '';
  const problems = vms === null ? [`It cannot be confirmed that ${host} runs no VMs.`] : describeHostedVms(host, vms);
  const reasons = [...safety.reasons, ...problems];
  return { ...safety, isSafe: reasons.length === 0, reasons, vms: [...(vms ?? [])] };
};

/** Returns the reason why a member cannot be counted toward the quorum, or null if it can. */
const findProblem = ({ fitness, committedIndex }: SafetyView, { id }: Member): string | null => {
  const report = fitness.get(id);
  if (report === undefined) return 'is unreachable';
  if (!report.isServing) return 'is starting or stopping';
  const behind = (committedIndex ?? 0n) - BigInt(report.raftAppliedIndex);
  return behind > 0n ? `is ${pluralize(behind, 'log entry', 'log entries')} behind the leader` : null;
};
