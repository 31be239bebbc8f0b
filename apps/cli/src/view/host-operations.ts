/** Formats the plan of a maintenance, a reboot or an update of hosts. */

import { describePlannedHost } from '@quorate/core/api/host-operation-plan';
import type { HostOperationPlan, PlannedHost } from '@quorate/core/api/host-operations';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatMigrationPlan } from './placement';
import type { DisplayOptions } from './table';

const toLines = (lines: readonly string[]): string => lines.map((line) => `${sanitizeLine(line)}\n`).join('');

const formatPlannedHost = (host: PlannedHost, { kind }: HostOperationPlan, display: DisplayOptions): string => {
  const { name, skipReason, blockers, vms } = host;
  if (skipReason !== null) return toLines([`${name} is skipped: ${skipReason}`]);
  const lines = [
    `${name}: ${blockers.length === 0 ? 'the safety check passed' : 'blocked'}`,
    ...describePlannedHost(host, kind).map((line) => `  ${line}`),
  ];
  return toLines(lines) + (vms.length === 0 ? '' : formatMigrationPlan(vms, display).replaceAll(/^(?=.)/gm, '  '));
};

export const formatHostPlan = (plan: HostOperationPlan, display: DisplayOptions): string =>
  toLines(plan.version ? [`The target is Quorate ${plan.version}. The replicas restart one at a time.`, ''] : []) +
  plan.hosts.map((host) => formatPlannedHost(host, plan, display).concat('\n')).join('');
