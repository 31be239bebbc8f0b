/** Describes how a restore changes rules, projects, policies and the other resources that are not VMs or nodes. */

import { compareFields } from '@quorate/core/browse/compare-fields';
import type { StoredKind } from '@quorate/core/browse/kinds';
import type { ChangeKind } from '@quorate/core/cluster-backups/restore/review';
import { type LoadBalancerSpec, LoadBalancerSpecSchema } from '@quorate/core/networks/load-balancer';
import { NetworkRulesSchema, NO_RULES } from '@quorate/core/networks/network-rules';
import {
  DIRECTIONS,
  formatSecurityRule,
  type SecurityGroupSpec,
  SecurityGroupSpecSchema,
} from '@quorate/core/networks/security-rules';
import {
  ALLOW_ALL,
  type ProjectSpec,
  ProjectSpecSchema,
  UNRESTRICTED_PROJECT_SPEC,
} from '@quorate/core/projects/project';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { cidrContains } from '@quorate/core/text/ip-ranges';
import { z } from 'zod';
import { getAction, type RecordChange } from './change-list';
import { DeviceSchema } from './credential-rules';
import { type DataSets, isUnchanged, pairRecords, parseRecord } from './data-sets';

/** One difference of a record. */
export type Difference = { readonly text: string; readonly opensAccess?: boolean; readonly changesFilters?: boolean };
type ResourceRule<S extends z.ZodType> = {
  readonly storedKind: StoredKind;
  readonly kind: ChangeKind;
  readonly schema: S;
  /** True if nodes filter by this kind, so that an unreadable record may change their filters. */
  readonly isFilter?: boolean;
  /** A record is null if it does not exist. */
  readonly compare: (current: z.output<S> | null, target: z.output<S> | null, name: string) => Difference[];
};

export const GroupSchema = z.object({ project: z.string(), spec: z.object(SecurityGroupSpecSchema.shape) });
export const BalancerSchema = z.object({ project: z.string(), spec: z.object(LoadBalancerSpecSchema.shape) });
const NetworkSchema = z.looseObject({ rules: NetworkRulesSchema.default(NO_RULES) });
const ProjectSchema = z.object({ spec: z.object(ProjectSpecSchema.shape) });
const ServersSchema = z.object({
  ceph: z.object({ monitors: z.array(z.string()) }).nullish(),
  s3: z.object({ endpoint: z.string().nullish(), bucket: z.string().nullish() }).nullish(),
});
const SpecSchema = z.object({ spec: z.unknown() });
/** The fields that say nothing about the effect of a record. */
const BOOKKEEPING = /^(metadata|id|createdAt\w*|createdBy|updatedAt\w*|updatedBy)\b/;

/** Returns one change for each resource whose settings differ. */
export const describeResources = (data: DataSets): RecordChange[] => [
  ...describeKind(data, {
    storedKind: 'compute/security-groups',
    kind: 'security-group',
    schema: GroupSchema,
    isFilter: true,
    compare: (current, target) => compareGroups(current?.spec ?? null, target?.spec ?? null),
  }),
  ...describeKind(data, {
    storedKind: 'compute/networks',
    kind: 'network',
    schema: NetworkSchema,
    isFilter: true,
    compare: compareNetworks,
  }),
  ...describeKind(data, {
    storedKind: 'compute/load-balancers',
    kind: 'load-balancer',
    schema: BalancerSchema,
    isFilter: true,
    compare: (current, target) => compareBalancers(current?.spec ?? null, target?.spec ?? null),
  }),
  ...describeKind(data, {
    storedKind: 'compute/projects',
    kind: 'project',
    schema: ProjectSchema,
    compare: (current, target, name) => {
      const builtIn = name === DEFAULT_PROJECT ? UNRESTRICTED_PROJECT_SPEC : null;
      return compareProjects(current?.spec ?? builtIn, target?.spec ?? builtIn);
    },
  }),
  ...describeKind(data, {
    storedKind: 'compute/vm-backup-policies',
    kind: 'vm-backup-policy',
    schema: SpecSchema,
    compare: (current, target) =>
      current && target
        ? describeFields(current.spec, target.spec)
        : [{ text: JSON.stringify((current ?? target)?.spec) }],
  }),
  // `deviceRule` describes the grants, and the mappings of a device that is granted to a project now.
  ...describeKind(data, {
    storedKind: 'compute/devices',
    kind: 'device',
    schema: DeviceSchema,
    compare: (current, target) =>
      describeFields({ mappings: current?.spec.mappings }, { mappings: target?.spec.mappings }),
  }).filter(({ key }) => !parseRecord(DeviceSchema, data.current.get(key))?.spec.projects.length),
  // These kinds have secrets or URLs with passwords, so only the names of their fields are shown.
  ...describeFieldNames(data, 'compute/pools', 'pool'),
  ...describeFieldNames(data, 'compute/images', 'image'),
  ...describeFieldNames(data, 'backups/policy', 'backup-policy'),
  ...describeFieldNames(data, 'alerts/channels', 'alert-channel'),
  ...describeFieldNames(data, 'acme/settings', 'acme-settings'),
  ...describeFieldNames(data, 'acme/uploaded', 'uploaded-certificate'),
];

/** Combines the differences of one record. */
export const toChange = (
  record: Pick<RecordChange, 'key' | 'kind' | 'name' | 'action'>,
  differences: readonly Difference[],
): RecordChange => ({
  ...record,
  details: differences.map(({ text }) => text),
  opensAccess: differences.some(({ opensAccess }) => opensAccess),
  changesFilters: differences.some(({ changesFilters }) => changesFilters),
});

/** Describes each field that differs with both of its values. The values must not contain secrets. */
export const describeFields = (current: unknown, target: unknown): (Difference & { readonly field: string })[] => {
  const format = (value: unknown): string => JSON.stringify(value) ?? 'not set';
  return compareFields(current, target).map(({ field, before, after }) => ({
    field,
    text: `The field ${field} changes from ${format(before)} to ${format(after)}.`,
  }));
};

/** Returns the difference for a record that cannot be compared. */
export const describeUnreadable = (isFilter: boolean): Difference => ({
  text: 'One version of the record is unreadable, so its differences are unknown.',
  opensAccess: isFilter,
  changesFilters: isFilter,
});

const describeKind = <S extends z.ZodType>(data: DataSets, rule: ResourceRule<S>): RecordChange[] =>
  pairRecords(data, rule.storedKind).flatMap((versions) => {
    if (isUnchanged(versions)) return [];
    const current = parseRecord(rule.schema, versions.current);
    const target = parseRecord(rule.schema, versions.target);
    const existed = versions.current !== undefined;
    const exists = versions.target !== undefined;
    const isUnreadable = (existed && current === null) || (exists && target === null);
    const name = versions.id || 'cluster';
    const differences = isUnreadable
      ? [describeUnreadable(rule.isFilter === true)]
      : rule.compare(current, target, name);
    if (differences.length === 0 && existed === exists) return [];
    return toChange({ key: versions.key, kind: rule.kind, name, action: getAction(existed, exists) }, differences);
  });

const listChangedFields = (current: unknown, target: unknown): Difference[] => {
  if (current === null || target === null) return [];
  const fields = compareFields(current, target)
    .map(({ field }) => field)
    .filter((field) => !BOOKKEEPING.test(field));
  return fields.length === 0 ? [] : [{ text: `These fields change: ${fields.join(', ')}.` }];
};

const describeFieldNames = (data: DataSets, storedKind: StoredKind, kind: ChangeKind): RecordChange[] =>
  describeKind(data, {
    storedKind,
    kind,
    schema: z.looseObject({}),
    compare: (current, target) => [...listChangedFields(current, target), ...describeLostServers(current, target)],
  });

/** Nodes keep guests away from the servers of Ceph pools and from the object store of the backup policy. */
const describeLostServers = (current: unknown, target: unknown): Difference[] =>
  subtract(listServers(current), listServers(target)).length === 0
    ? []
    : [filterChange('Guests can connect to the storage servers that the restored data does not name.', true)];

const listServers = (value: unknown): string[] => {
  if (typeof value !== 'object' || value === null) return [];
  const { ceph, s3 } = ServersSchema.safeParse(value).data ?? {};
  const own = [...(ceph?.monitors ?? []), ...(s3 ? [JSON.stringify(s3)] : [])];
  return [...own, ...Object.values(value).flatMap(listServers)];
};

const subtract = (items: readonly string[], others: readonly string[]): string[] =>
  items.filter((item) => !others.includes(item));

const filterChange = (text: string, opensAccess: boolean): Difference => ({ text, opensAccess, changesFilters: true });

/** The rules of all groups of a VM are combined, so every rule that is added can open access. */
const compareGroups = (current: SecurityGroupSpec | null, target: SecurityGroupSpec | null): Difference[] => [
  ...(current && target && current.selector !== target.selector
    ? [filterChange(`The selector changes from "${current.selector}" to "${target.selector}".`, true)]
    : []),
  ...DIRECTIONS.flatMap((direction) => {
    const format = (spec: SecurityGroupSpec | null) =>
      spec?.[direction]?.map((rule) => formatSecurityRule(rule, direction)) ?? null;
    const before = format(current);
    const after = format(target);
    const traffic = `${direction} traffic of the VMs that match "${(target ?? current)?.selector}"`;
    return [
      ...(before !== null && after === null ? [filterChange(`No longer restricts the ${traffic}.`, true)] : []),
      ...(before === null && after !== null ? [filterChange(`Restricts the ${traffic}.`, false)] : []),
      ...subtract(after ?? [], before ?? []).map((rule) => filterChange(`Adds the rule "${rule}".`, true)),
      ...subtract(before ?? [], after ?? []).map((rule) => filterChange(`Removes the rule "${rule}".`, false)),
    ];
  }),
];

type Network = z.output<typeof NetworkSchema>;

const compareNetworks = (current: Network | null, target: Network | null): Difference[] => [
  ...(['deny', 'allow'] as const).flatMap((list) => {
    const before = current?.rules[list] ?? [];
    const after = target?.rules[list] ?? [];
    return [
      ...subtract(before, after).map((rule) => filterChange(`Removes the rule "${list} ${rule}".`, list === 'deny')),
      ...subtract(after, before).map((rule) => filterChange(`Adds the rule "${list} ${rule}".`, list === 'allow')),
    ];
  }),
  ...listChangedFields(current && { ...current, rules: null }, target && { ...target, rules: null }),
];

const describeBalancer = ({ port, selector, published }: LoadBalancerSpec): string => {
  const sources = published?.allowedSources.join(', ') || 'all clients';
  return `port ${port} for the VMs that match "${selector}", ${published === null ? 'not published' : `published on port ${published.port} for ${sources}`}`;
};

/** Returns true if a client can connect to `target` that could not connect to `current`. */
const isPublishedWider = ({ published: current }: LoadBalancerSpec, { published: target }: LoadBalancerSpec) => {
  if (target === null) return false;
  if (current === null || current.port !== target.port) return true;
  return listNewSources(current.allowedSources, target.allowedSources).length > 0;
};

/** Returns the ranges of `target` that no range of `current` contains. An empty list stands for all clients. */
export const listNewSources = (current: readonly string[], target: readonly string[]): string[] => {
  const toRanges = (sources: readonly string[]) => (sources.length === 0 ? ['0.0.0.0/0'] : sources);
  const contains = (outer: string, inner: string): boolean => {
    const [address = '', length] = inner.split('/');
    return cidrContains(outer, address) && Number(outer.split('/')[1]) <= Number(length);
  };
  return toRanges(target).filter((source) => !toRanges(current).some((allowed) => contains(allowed, source)));
};

const compareBalancers = (current: LoadBalancerSpec | null, target: LoadBalancerSpec | null): Difference[] => {
  if (current === null) return target === null ? [] : [filterChange(`Serves ${describeBalancer(target)}.`, true)];
  if (target === null) return [filterChange(`No longer serves ${describeBalancer(current)}.`, false)];
  return describeFields(current, target).map(({ field, text }) => {
    if (field.startsWith('healthCheck')) return { text };
    return filterChange(text, !field.startsWith('published') || isPublishedWider(current, target));
  });
};

const coversRanges = (outer: string, inner: string): boolean => {
  const parse = (list: string) => list.split(',').flatMap((range) => (range ? [range.split('-').map(Number)] : []));
  return parse(inner).every(([first = 0, last = first]) =>
    parse(outer).some(([from = 0, to = from]) => from <= first && last <= to),
  );
};

const compareProjects = (current: ProjectSpec | null, target: ProjectSpec | null): Difference[] => {
  if (target === null)
    return [
      {
        text: 'The project loses its limits and members. If it has VMs or VM backups, it is created again with the default limits.',
      },
    ];
  if (current === null) return [{ text: 'The project returns with its limits. The roles in it stay revoked.' }];
  const isWider = (field: string): boolean => {
    if (field === 'vlans' || field === 'publishedPorts') return !coversRanges(current[field], target[field]);
    if (field !== 'pools' && field !== 'bridges') return false;
    return !current[field].includes(ALLOW_ALL) && subtract(target[field], current[field]).length > 0;
  };
  return describeFields(current, target).map(({ field, text }) => ({ text, opensAccess: isWider(field) }));
};
