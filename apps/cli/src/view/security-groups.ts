// Formats security groups and the explanation of a connection.

import type { AnyResource } from '@quorate/core/api/resources';
import type { SecurityGroup } from '@quorate/core/api/security-groups';
import type { ConnectionExplanation, ExplainStep } from '@quorate/core/networks/connection-explanation';
import { ENFORCED, getEnforcementWarning } from '@quorate/core/networks/enforcement';
import { type Direction, formatSecurityRule, type SecurityRule } from '@quorate/core/networks/security-rules';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { formatLabels, getLabelLines, NAME_COLUMN } from './labels';
import { type DisplayOptions, formatKeyValues, formatTable } from './table';

const MAX_LISTED_VMS = 20;

const formatSelector = ({ spec }: SecurityGroup): string => spec.selector || '(all VMs)';
const formatWarnings = (warnings: readonly string[]): string =>
  warnings.map((warning) => `Warning: ${sanitizeLine(warning)}\n`).join('');

/** Returns a line that names the nodes that do not enforce a resource's rules, or an empty string. */
export const formatEnforcement = ({ status }: Pick<AnyResource, 'status'>): string =>
  formatWarnings([getEnforcementWarning(status) ?? []].flat());

/** The column of a list that shows why a resource's rules are not enforced on every node. */
export const ENFORCED_COLUMN = {
  title: 'ENFORCED',
  cell: ({ status }: Pick<AnyResource, 'status'>): string => {
    const condition = status.conditions.find(({ type }) => type === ENFORCED);
    if (condition === undefined) return '-';
    return condition.status === 'true' ? 'yes' : `no (${condition.reason})`;
  },
};

const summarizeRules = (rules: readonly SecurityRule[] | null): string => {
  if (rules === null) return 'unrestricted';
  return rules.length === 0 ? 'nothing allowed' : `${rules.length} ${rules.length === 1 ? 'rule' : 'rules'}`;
};

/** Formats one group with its rules, followed by warnings about the VMs that it does not protect. */
export const formatGroup = (group: SecurityGroup): string => {
  const { spec } = group;
  const { vms } = group.status;
  const listRules = (title: string, direction: Direction): [string, string][] => {
    const rules = spec[direction];
    if (!rules?.length) return [[title, summarizeRules(rules)]];
    return rules.map((rule, index) => [
      index === 0 ? title : '',
      `${formatSecurityRule(rule, direction)}${rule.description ? ` (${rule.description})` : ''}`,
    ]);
  };
  const names = vms.slice(0, MAX_LISTED_VMS).map(({ name }) => name);
  const fields = formatKeyValues([
    ['Name', group.metadata.fullName],
    ...getLabelLines(group),
    ['Selector', formatSelector(group)],
    [
      'VMs',
      `${names.join(', ') || 'none'}${vms.length > names.length ? ` and ${vms.length - names.length} more` : ''}`,
    ],
    ...listRules('Inbound', 'inbound'),
    ...listRules('Outbound', 'outbound'),
  ]);
  const admitsProxy = spec.inbound?.some(({ peer }) => peer.type === 'proxy' || peer.type === 'any') ?? true;
  const note = 'Note: "quorate ssh", port forwards and load balancers require a rule such as "tcp:22 from proxy".\n';
  const warnings = vms.flatMap(({ name, warning }) => (warning === null ? [] : `VM ${name}: ${warning}`));
  return fields + (admitsProxy ? '' : note) + formatEnforcement(group) + formatWarnings(warnings);
};

export const formatGroups = (groups: readonly SecurityGroup[], display: DisplayOptions): string => {
  if (groups.length === 0)
    return 'No security groups found. To create one, run "quorate network security-group create".\n';
  return formatTable<SecurityGroup>(
    [
      NAME_COLUMN,
      { title: 'SELECTOR', cell: formatSelector },
      { title: 'VMS', cell: ({ status }) => String(status.vms.length), align: 'right' },
      { title: 'INBOUND', cell: ({ spec }) => summarizeRules(spec.inbound) },
      { title: 'OUTBOUND', cell: ({ spec }) => summarizeRules(spec.outbound) },
      ENFORCED_COLUMN,
      {
        title: 'UNPROTECTED VMS',
        cell: ({ status }) => String(status.vms.filter(({ warning }) => warning).length || ''),
      },
      { title: 'LABELS', cell: ({ metadata }) => formatLabels(metadata.labels), isWideOnly: true },
    ],
    groups,
    display,
  );
};

/** Formats the verdict, followed by one line for each check. */
export const formatExplanation = ({ isAllowed, steps, warnings }: ConnectionExplanation): string => {
  const table = formatTable<ExplainStep>(
    [
      { title: 'CHECK', cell: ({ stage }) => stage },
      { title: 'RESULT', cell: (step) => (step.isAllowed ? 'allowed' : 'denied') },
      { title: 'REASON', cell: ({ message }) => message },
    ],
    steps,
  );
  return `The connection is ${isAllowed ? 'allowed' : 'denied'}.\n\n${table}${formatWarnings(warnings)}`;
};
