/** Formats the output of `vm show --placement`, `host maintenance --vms-only`, `cluster rebalance` and `cluster simulate`. */

import {
  describeBalancing,
  type ExplainVmOutput,
  type NodeVerdict,
  type PlanRebalanceOutput,
} from '@quorate/core/api/placement';
import type { NodeFailure, VmFailureOutcome } from '@quorate/core/placement/placement-reports';
import { formatBytes } from '@quorate/core/text/format';
import type { PlannedMigration } from '@quorate/core/vms/downtime';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { type DisplayOptions, formatTable } from './table';

/** Formats each node with its verdict, and its reasons on the lines below. */
export const formatExplanation = ({ name, node, nodes }: ExplainVmOutput): string => {
  const describeRank = ({ verdict, rank }: NodeVerdict): string => {
    if (rank !== null) return `, rank ${rank}`;
    return verdict === 'chosen' ? ', but the VM could not start there now' : '';
  };
  const lines = nodes.flatMap((entry) => [
    `${entry.node}: ${entry.verdict}${describeRank(entry)}`,
    ...entry.reasons.map((reason) => `  ${sanitizeLine(reason)}`),
  ]);
  return `VM ${name} is on host ${node}.\n\n${lines.join('\n')}\n`;
};

/** Formats the target and the method of each VM. The reasons follow the table, which would truncate them. */
export const formatMigrationPlan = (vms: readonly PlannedMigration[], display: DisplayOptions): string => {
  const table = formatTable<PlannedMigration>(
    [
      { title: 'VM', cell: ({ name }) => name },
      { title: 'METHOD', cell: ({ method }) => method },
      { title: 'TO', cell: ({ to }) => to ?? '-' },
    ],
    vms,
    display,
  );
  const reasons = formatReasons(vms);
  return reasons === '' ? table : `${table}\n${reasons}`;
};

const formatReasons = (vms: readonly Pick<PlannedMigration, 'name' | 'method' | 'reason'>[]): string =>
  vms.map(({ name, method, reason }) => (reason ? `${name} (${method}): ${sanitizeLine(reason)}\n` : '')).join('');

/** Formats the migrations of a plan, their effect on the nodes, and the rule violations that remain. */
export const formatRebalancePlan = (plan: PlanRebalanceOutput, display: DisplayOptions): string => {
  const migrations = formatTable<PlanRebalanceOutput['migrations'][number]>(
    [
      { title: 'VM', cell: ({ name }) => name },
      { title: 'FROM', cell: ({ from }) => from },
      { title: 'TO', cell: ({ to }) => to },
      { title: 'METHOD', cell: ({ method }) => method },
      { title: 'MEMORY', cell: ({ memoryBytes }) => formatBytes(memoryBytes), align: 'right' },
    ],
    plan.migrations,
    display,
  );
  const nodes = formatTable<PlanRebalanceOutput['nodes'][number]>(
    [
      { title: 'HOST', cell: ({ node }) => node },
      { title: 'MEMORY BEFORE', cell: ({ beforePercent }) => `${beforePercent}%`, align: 'right' },
      { title: 'MEMORY AFTER', cell: ({ afterPercent }) => `${afterPercent}%`, align: 'right' },
    ],
    plan.nodes,
    display,
  );
  const causes = plan.migrations.map(({ name, reason }) => `${name}: ${sanitizeLine(reason)}\n`).join('');
  const sections =
    causes === '' ? ['No migration would improve the placement at the current load.\n'] : [migrations, causes, nodes];
  const reasons = formatReasons(plan.migrations.map((migration) => ({ ...migration, reason: migration.methodReason })));
  if (reasons !== '') sections.push(reasons);
  if (plan.skipped.length > 0)
    sections.push(
      `The plan leaves out these VMs. To accept downtime, use --allow-downtime.\n${formatReasons(plan.skipped)}`,
    );
  const violations = plan.unresolved.map(
    ({ name, reason }) => `VM ${name} violates a rule: ${sanitizeLine(reason)}.\n`,
  );
  if (violations.length > 0) sections.push(violations.join(''));
  if (plan.isTruncated) sections.push('The plan has reached its limit. Run the command again afterward to continue.\n');
  return [...sections, `${sanitizeLine(describeBalancing(plan.balancing))}\n`].join('\n');
};

/** Formats the effect of a simulated failure on the VMs. Returns an empty string if no node and no VM is affected. */
export const formatNodeFailure = ({ nodes, vms }: NodeFailure): string => {
  if (nodes.length === 0 && vms.length === 0) return '';
  const describe = ({ restartsOn, problem }: VmFailureOutcome): string =>
    restartsOn === null ? `stays stopped (${problem ?? 'high availability is disabled'})` : `restarts on ${restartsOn}`;
  const haVms = vms.filter(({ ha }) => ha);
  const restarted = haVms.filter(({ restartsOn }) => restartsOn !== null);
  const lines = [
    `Hosts down: ${nodes.map(({ name }) => name).join(', ') || 'none'}`,
    `VMs that would stop: ${vms.length}`,
    `HA VMs that would restart on the remaining hosts: ${restarted.length} of ${haVms.length}`,
    ...vms.map((vm) => sanitizeLine(`- ${vm.name} on ${vm.node} ${describe(vm)}`)),
  ];
  return `${lines.join('\n')}\n`;
};
