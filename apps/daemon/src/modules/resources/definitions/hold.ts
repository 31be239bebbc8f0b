/**
 * Reads the hold: the records from before a restore that stay in force until an administrator accepts the restore. A
 * user's change releases one record. See "Filters after a restore" in ../../networks/DESIGN.md.
 */
import { canonicalJson } from '@quorate/core/audit/canonical-json';
import { AppError } from '@quorate/core/errors/app-error';
import type { LoadBalancerSpec } from '@quorate/core/networks/load-balancer';
import { getDefaultNetwork } from '@quorate/core/networks/network';
import { isDenyingAll, type NetworkRules, NO_RULES } from '@quorate/core/networks/network-rules';
import type { GroupDefinition } from '@quorate/core/networks/security-groups';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { parseFullName } from '@quorate/core/resources/names';
import type { Op } from '@quorate/etcd/api';
import { memoizeByObject } from '@quorate/kit/memoize';
import {
  type Resource,
  type ResourceDefinition,
  type ResourceRecord,
  type Resources,
  toResource,
} from '../../../platform/resources/resource-store';
import { keys, keysForResource } from '../../../platform/store/keys';
import { createCodec, tryDecode } from '../../../platform/store/records';
import { keyToPath } from '../../../platform/store/walk-records';
import { FILTER_KINDS, getHeldFiltersCache, type HeldFilters } from '../../cluster-backups/review/held-filters';
import { type LoadBalancerRecord, loadBalancerResource } from './load-balancer';
import { DENY_ALL, isDefaultNetwork, networkResource } from './network';
import { createProjectsStore, projectResource } from './project';
import {
  type ListOpenings,
  listBalancerOpenings,
  listGroupOpenings,
  listKeptOpenings,
  listNetworkOpenings,
  listVmOpenings,
  type VmFilterInputs,
} from './restored-access';
import { securityGroupResource, UNREADABLE_GROUP_SPEC } from './security-group';
import { createVmsStore, type VmRecord, type VmResource, vmResource } from './vm';

/** The versions in force, by full name. Null means that the resource did not exist before the restore. */
type Held<Value> = ReadonlyMap<string, Value | null>;
export type Hold = Omit<HeldFilters, 'records'> & {
  readonly groups: Held<GroupDefinition>;
  readonly rules: Held<NetworkRules>;
  readonly balancers: Held<Resource<LoadBalancerRecord>>;
  readonly vms: Held<VmResource>;
  readonly vmsById: ReadonlyMap<string, VmResource>;
  /** The IDs that the projects had before the restore, where the restored data differs. */
  readonly projectIds: Held<string>;
};
type Definition<R extends ResourceRecord> = Pick<
  ResourceDefinition<R, unknown, never>,
  'kind' | 'schema' | 'getIdentity' | 'getSpec'
>;

const MAX_NAMED_OPENINGS = 20;
const MARKER = Buffer.from('{"v":1}');

/** `convert` receives null for an unreadable record, which must stay as restrictive as it was before the restore. */
const decodeKind = <R extends ResourceRecord, Value>(
  { records }: HeldFilters,
  definition: Definition<R>,
  convert: (resource: Resource<R> | null, name: string) => Value | null,
): Held<Value> => {
  const { prefix } = keysForResource(definition.kind.plural);
  const codec = createCodec(definition.schema);
  const held = new Map<string, Value | null>();
  for (const [key, kv] of records) {
    if (!key.startsWith(prefix)) continue;
    const name = key.slice(prefix.length);
    const record = kv && tryDecode(codec, kv);
    held.set(name, kv && convert(record && toResource(definition, record, kv), name));
  }
  return held;
};

const toHold = memoizeByObject((filters: HeldFilters): Hold => {
  const vms = decodeKind(filters, vmResource, (vm) => vm);
  return {
    ...filters,
    groups: decodeKind(filters, securityGroupResource, (group, name) => ({
      name,
      project: group?.value.project ?? parseFullName(name).project,
      spec: group?.value.spec ?? UNREADABLE_GROUP_SPEC,
    })),
    rules: decodeKind(filters, networkResource, (network) => (network ? (network.value.rules ?? NO_RULES) : DENY_ALL)),
    balancers: decodeKind(filters, loadBalancerResource, (balancer) => balancer),
    projectIds: decodeKind(filters, projectResource, (project) => project?.metadata.id ?? null),
    vms,
    vmsById: new Map([...vms.values()].filter((vm) => vm !== null).map((vm) => [vm.value.spec.id, vm])),
  };
});

/** Returns the cached store of the hold, which is null unless a restore awaits acceptance. `read` is linearizable. */
export const createHoldStore = (resources: Resources) => {
  const cache = getHeldFiltersCache(resources);
  const get = (): Hold | null => {
    const filters = cache.get();
    return filters && toHold(filters);
  };
  return { get, subscribe: cache.subscribe, read: (signal: AbortSignal) => cache.read(signal).then(get) };
};

/** Returns true if a resource was created after the restore. */
export const isNewerThanHold = (hold: Hold, { createdAt }: { readonly createdAt: string | null }): boolean =>
  createdAt !== null && createdAt >= hold.createdAt;

/** Returns true if the project with this name and ID did not exist before the restore, and so owns no held record. */
export const isOtherProject = ({ projectIds }: Hold, name: string, id: string | undefined): boolean =>
  name !== DEFAULT_PROJECT && id !== undefined && projectIds.has(name) && projectIds.get(name) !== id;

/** Lists the released groups, networks and load balancers of a project, including the deleted ones. */
export const listReleased = ({ released }: Hold, project: string): string[] =>
  [...released].filter((subject) => {
    const [kind, name = ''] = subject.split('/');
    return kind !== 'vm' && parseFullName(name).project === project;
  });

const deleteHeld = ({ id }: Hold, plural: string, name: string): Op => ({
  kind: 'delete',
  key: `${keys.reviewFilters(id)}${keyToPath(keysForResource(plural).getKey(name))}`,
});

/** A marker voids a held record that the review stores later, and lets nodes apply the change if it opens nothing. */
const writeMarker = ({ id }: Hold, subject: string, kind: 'put' | 'delete'): Op[] => {
  const key = `${keys.reviewReleased(id)}${subject}`;
  return [kind === 'put' ? { kind, key, value: MARKER } : { kind, key }];
};

type Change<R extends ResourceRecord> = {
  readonly definition: Definition<R>;
  readonly name: string;
  /** Null if the record does not exist or is unreadable. */
  readonly before: R | null;
  readonly after: R | null;
};

/** The specs of a resource before and after a write. They have the type of the resource's kind, or are null. */
type SpecChange = { readonly name: string; readonly before: unknown; readonly after: unknown };

const getRules = (spec: unknown): NetworkRules => (spec as { rules?: NetworkRules } | null)?.rules ?? NO_RULES;

/**
 * Returns true if a write would replace restrictions that only the nodes know: the deny rules of a network, or the
 * selector and the restricted directions of a group. The hold must be incomplete, and the resource not released.
 * Nodes also keep their version against every other write, because the cluster cannot know the names that it has lost.
 */
const replacesUnknownFilters = async (
  { resources, hold, signal }: { readonly resources: Resources; readonly hold: Hold; readonly signal: AbortSignal },
  plural: string,
  { name, before, after }: SpecChange,
): Promise<boolean> => {
  if (plural === 'security-groups') return before !== null && after !== null;
  if (plural !== 'networks' || isDenyingAll(getRules(after))) return false;
  // Nodes keep nothing for a project that was created after the restore.
  if (isDefaultNetwork(name)) return !hold.released.has(`project/${name}`);
  if (after === null) return false;
  if (before !== null) return true;
  // A network that has VMs before its creation is not new. The restore has lost its record.
  const nics = (await createVmsStore(resources).read(signal)).all().flatMap(({ value }) => value.spec.nics);
  return nics.some(({ network }) => network.name === name && network.type === 'overlay');
};

const stillListingError = ({ id }: Hold): AppError =>
  new AppError('STARTING', { message: `the changes of restore ${id} are still being listed` });

const unknownFiltersError = (hold: Hold, plural: string, subject: string): AppError => {
  if (hold.isProvisional) return stillListingError(hold);
  const alternative =
    plural === 'networks'
      ? 'first replace all rules with "deny 0.0.0.0/0", and then set the rules that you need'
      : 'create a group with another name, and then delete this group';
  return new AppError('IN_USE', {
    message: `cannot change ${subject}, because nodes may enforce restrictions that the restore has lost, and the change would replace them`,
    hint: `Ask an administrator to review "quorate restore changes" and run "quorate restore accept ${hold.id}". To correct the resource before the acceptance, ${alternative}.`,
  });
};

/** Lists the restored settings that can open access and that a write would put into force. */
const listActivatedOpenings = (
  hold: Hold,
  plural: string,
  change: SpecChange & { readonly projectId: string | undefined },
): string[] => {
  const { name, before, after, projectId } = change;
  const isOther = isOtherProject(hold, parseFullName(name).project, projectId);
  /** `held` is undefined if the hold has no other version. If only the nodes know it, every restored rule is suspect. */
  const compare = <Spec>(list: ListOpenings<Spec>, held: Spec | null | undefined, read: (spec: unknown) => Spec) => {
    const specs = { before: before === null ? null : read(before), after: after === null ? null : read(after) };
    const versions: (Spec | null)[] = [
      ...(held === undefined ? [] : [isOther ? null : held]),
      ...(hold.isComplete ? [] : [null]),
    ];
    return [...new Set(versions.flatMap((inForce) => listKeptOpenings<Spec>(list, { ...specs, inForce })))];
  };
  if (plural === 'networks') {
    const held = hold.rules.get(name);
    // A default network also exists without a record. Any other network that only the backup has is already in force.
    if (!isDefaultNetwork(name) && (after === null || (held === null && !isOther))) return [];
    return compare(listNetworkOpenings, held, getRules);
  }
  if (after === null) return [];
  if (plural === 'security-groups') {
    const group = hold.groups.get(name);
    const held = group === null ? null : group?.spec;
    return compare(listGroupOpenings, held, (spec) => spec as GroupDefinition['spec']);
  }
  const balancer = hold.balancers.get(name);
  const held = balancer === null ? null : balancer?.value.spec;
  return compare(listBalancerOpenings, held, (spec) => spec as LoadBalancerSpec);
};

const requireNoOpenings = ({ id }: Hold, subject: string, openings: readonly string[]): void => {
  if (openings.length === 0) return;
  const omitted = openings.length - MAX_NAMED_OPENINGS;
  const named = [...openings.slice(0, MAX_NAMED_OPENINGS), ...(omitted > 0 ? [`and ${omitted} more`] : [])];
  throw new AppError('IN_USE', {
    message: `cannot change ${subject}, because the change would also apply restored settings that can open access and are not accepted yet: ${named.join(', ')}`,
    hint: `Revert all of these settings in the same change, or ask an administrator to review "quorate restore changes" and run "quorate restore accept ${id}".`,
  });
};

/**
 * Returns the operations that put a user's write of a security group, a network or a load balancer into force. They
 * belong in the transaction of that write. There are none for other kinds, or if the spec stays the same.
 *
 * @throws AppError `IN_USE` if the write keeps a restored setting that can open access, or replaces restrictions that
 *   only the nodes know. The latter is `STARTING` while the review is provisional.
 */
export const planRelease = async <R extends ResourceRecord>(
  resources: Resources,
  { definition, name, before, after }: Change<R>,
  signal: AbortSignal,
): Promise<Op[]> => {
  const { kind, getIdentity, getSpec } = definition;
  if (FILTER_KINDS[kind.plural] === undefined) return [];
  if (before !== null && after !== null && canonicalJson(getSpec(before)) === canonicalJson(getSpec(after))) return [];
  const hold = await createHoldStore(resources).read(signal);
  if (hold === null) return [];
  const specs = { name, before: before && getSpec(before), after: after && getSpec(after) };
  const markerName = `${FILTER_KINDS[kind.plural]}/${name}`;
  if (!hold.released.has(markerName)) {
    const subject = `${kind.noun} ${name}`;
    if (!hold.isComplete && (await replacesUnknownFilters({ resources, hold, signal }, kind.plural, specs)))
      throw unknownFiltersError(hold, kind.plural, subject);
    const projectId = (await createProjectsStore(resources).read(signal)).get(parseFullName(name).project)?.metadata.id;
    requireNoOpenings(hold, subject, listActivatedOpenings(hold, kind.plural, { ...specs, projectId }));
  }
  // Otherwise, creating and deleting resources would fill etcd with markers.
  const isGone = after === null && before !== null && isNewerThanHold(hold, getIdentity(before));
  const action = isGone && !hold.isProvisional ? 'delete' : 'put';
  const marker = writeMarker(hold, markerName, action);
  return [deleteHeld(hold, kind.plural, name), ...marker];
};

/**
 * Returns the operations that keep a new project from inheriting the filters of a project that the restore has removed.
 *
 * @throws AppError `IN_USE` if the hold has resources of a project with this name.
 */
export const planProjectRelease = async (resources: Resources, project: string, signal: AbortSignal): Promise<Op[]> => {
  const hold = await createHoldStore(resources).read(signal);
  if (hold === null) return [];
  if (hold.isProvisional) throw stillListingError(hold);
  const held: readonly Held<unknown>[] = [hold.groups, hold.rules, hold.balancers];
  if (held.some((kind) => [...kind].some(([name, value]) => value !== null && parseFullName(name).project === project)))
    throw new AppError('IN_USE', {
      message: `nodes still enforce the filters of an earlier project ${project}, from before the restore`,
      hint: `Choose another name, or run "quorate restore accept ${hold.id}" first.`,
    });
  if (hold.isComplete) return [];
  // The marker has the name of the default network, because `listReleased` finds the project in a full name.
  return writeMarker(hold, `project/${getDefaultNetwork(project).name}`, 'put');
};

/** Like `planRelease`, for a write that changes the labels or the isolation of a VM. */
export const planVmRelease = async (
  resources: Resources,
  { before, after }: { readonly before: VmRecord | undefined; readonly after: VmRecord },
  signal: AbortSignal,
): Promise<Op[]> => {
  const toInputs = ({ metadata, spec }: VmRecord): VmFilterInputs => ({
    labels: metadata?.labels ?? {},
    isolated: spec.isolated ?? false,
  });
  const format = (vm: VmRecord) => canonicalJson(toInputs(vm));
  if (before === undefined || format(before) === format(after)) return [];
  const hold = await createHoldStore(resources).read(signal);
  if (hold === null) return [];
  const { id } = before.spec;
  const held = hold.vmsById.get(id);
  const versions = { inForce: held ? toInputs(held.value) : null, before: toInputs(before), after: toInputs(after) };
  requireNoOpenings(hold, `VM ${before.spec.name}`, listKeptOpenings(listVmOpenings, versions));
  return [
    ...[...hold.vms].flatMap(([name, vm]) => (vm?.value.spec.id === id ? deleteHeld(hold, 'vms', name) : [])),
    ...(isNewerThanHold(hold, before.spec) ? [] : writeMarker(hold, `vm/${id}`, 'put')),
  ];
};

/** Replaces the held records of the selected projects, including the entries for records that did not exist. */
export const replaceInProjects = <Value>(
  held: Held<Value>,
  isSelected: (project: string) => boolean,
  replace: (name: string) => Value | null,
): Held<Value> =>
  new Map([...held].map(([name, value]) => [name, isSelected(parseFullName(name).project) ? replace(name) : value]));
