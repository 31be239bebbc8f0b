/**
 * Finds the restored settings that can open access and that a user's edit would put into force before the restore is
 * accepted. The functions are pure. See "Filters after a restore" in ../../networks/DESIGN.md.
 */
import type { LoadBalancerSpec } from '@quorate/core/networks/load-balancer';
import type { NetworkRules } from '@quorate/core/networks/network-rules';
import type { GroupDefinition } from '@quorate/core/networks/security-groups';
import { DIRECTIONS, formatSecurityRule } from '@quorate/core/networks/security-rules';
import { listNewSources } from '../../cluster-backups/review/resource-changes';

/**
 * Names each setting of `spec` that can allow more than the version in force. Null means that the resource does not
 * exist. A name must not depend on the other settings, because the names before and after an edit are compared.
 */
export type ListOpenings<Spec> = (inForce: Spec | null, spec: Spec | null) => string[];

type Versions<Spec> = Readonly<Record<'inForce' | 'before' | 'after', Spec | null>>;

/** Returns the openings that the restored record has and that the edit keeps. Those that the edit adds are intended. */
export const listKeptOpenings = <Spec>(list: ListOpenings<Spec>, { inForce, before, after }: Versions<Spec>) => {
  const restored = new Set(list(inForce, before));
  return list(inForce, after).filter((opening) => restored.has(opening));
};

const subtract = (items: readonly string[] = [], others: readonly string[] = []): string[] =>
  items.filter((item) => !others.includes(item));

export const listGroupOpenings: ListOpenings<GroupDefinition['spec']> = (inForce, spec) => [
  ...(inForce !== null && inForce.selector !== spec?.selector ? [`a selector other than "${inForce.selector}"`] : []),
  ...DIRECTIONS.flatMap((direction) => {
    const held = inForce?.[direction]?.map((rule) => formatSecurityRule(rule, direction));
    const rules = spec?.[direction]?.map((rule) => formatSecurityRule(rule, direction));
    if (held !== undefined && rules === undefined) return [`unrestricted ${direction} traffic`];
    return subtract(rules, held).map((rule) => `the rule "${rule}"`);
  }),
];

export const listNetworkOpenings: ListOpenings<NetworkRules> = (inForce, rules) => [
  ...subtract(rules?.allow, inForce?.allow).map((rule) => `the rule "allow ${rule}"`),
  ...subtract(inForce?.deny, rules?.deny).map((rule) => `the removal of the rule "deny ${rule}"`),
];

export const listBalancerOpenings: ListOpenings<LoadBalancerSpec> = (inForce, spec) => {
  if (spec === null) return [];
  if (inForce === null) return ['the whole load balancer'];
  const { published } = spec;
  const fields = (['network', 'port', 'selector', 'targetPort'] as const)
    .filter((field) => spec[field] !== inForce[field])
    .map((field) => `the ${field} ${JSON.stringify(spec[field] ?? spec.port)}`);
  if (published === null) return fields;
  const sources = inForce.published ? listNewSources(inForce.published.allowedSources, published.allowedSources) : [];
  return [
    ...fields,
    ...(published.port === inForce.published?.port ? [] : [`the published port ${published.port}`]),
    ...sources.map((source) => `the allowed source ${source}`),
  ];
};

export type VmFilterInputs = { readonly labels: Readonly<Record<string, string>>; readonly isolated: boolean };

/** Both a label and its absence can make a selector match. */
export const listVmOpenings: ListOpenings<VmFilterInputs> = (inForce, vm) => {
  if (inForce === null || vm === null) return [];
  const changed = Object.entries(vm.labels).filter(([key, value]) => inForce.labels[key] !== value);
  return [
    ...changed.map(([key, value]) => `the label ${key}=${value}`),
    ...subtract(Object.keys(inForce.labels), Object.keys(vm.labels)).map((key) => `the removal of the label ${key}`),
    ...(inForce.isolated && !vm.isolated ? ['the end of the isolation'] : []),
  ];
};
