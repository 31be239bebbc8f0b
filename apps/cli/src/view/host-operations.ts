/** Formats the plan of a maintenance, a reboot or an update of hosts. */
import type { HostOperationPlan, PlannedHost } from '@quorate/core/api/host-operations';
import { describeUpdates } from '@quorate/core/hosts/updates';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatMigrationPlan } from './placement';
import type { DisplayOptions } from './table';

const toLines = (lines: readonly string[]): string => lines.map((line) => `${sanitizeLine(line)}\n`).join('');

const formatPlannedHost = (host: PlannedHost, { kind }: HostOperationPlan, display: DisplayOptions): string => {
  const { name, skipReason, blockers, warnings, losesQuorum, vms, updates } = host;
  if (skipReason !== null) return toLines([`${name} is skipped: ${skipReason}`]);
  const lines = [
    `${name}: ${blockers.length === 0 ? 'the safety check passed' : 'blocked'}`,
    ...blockers.map((blocker) => `  ${blocker}`),
    ...warnings.map((warning) => `  Warning: ${warning}`),
    ...(kind === 'update' && updates ? [`  Updates at the last check: ${describeUpdates(updates, null)}`] : []),
    ...(losesQuorum
      ? ['  The cluster has no quorum while this host is down. The API is unavailable until it is back.']
      : []),
    ...(kind !== 'upgrade' && vms.length === 0 && blockers.length === 0 ? ['  No VMs run on this host.'] : []),
  ];
  return toLines(lines) + (vms.length === 0 ? '' : formatMigrationPlan(vms, display).replaceAll(/^(?=.)/gm, '  '));
};

export const formatHostPlan = (plan: HostOperationPlan, display: DisplayOptions): string =>
  toLines(plan.version ? [`The target is Quorate ${plan.version}. The replicas restart one at a time.`, ''] : []) +
  plan.hosts.map((host) => formatPlannedHost(host, plan, display).concat('\n')).join('');
