/** Describes what a restore does to VMs and nodes, and keeps removed nodes from returning. The functions are pure. */
import { compareFields } from '@quorate/core/browse/compare-fields';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { lazy } from '@quorate/kit/lazy';
import { publicKeySha256 } from '@quorate/pki/chain';
import { nodeSerial } from '@quorate/pki/names';
import { z } from 'zod';
import { keysForKind, keysForResource } from '../../../platform/store/keys';
import { getAction, type RecordChange } from './change-list';
import { type DataSets, isUnchanged, pairRecords, parseRecord, type RecordVersions } from './data-sets';
import { isUnseen, type MergeInput, type MergeResult, type RecordWrite } from './keep-revocations';
import {
  BalancerSchema,
  type Difference,
  describeFields,
  describeUnreadable,
  GroupSchema,
  toChange,
} from './resource-changes';

const VmSchema = z.object({
  metadata: z.object({ labels: z.record(z.string(), z.string()).default({}) }).prefault({}),
  node: z.string(),
  spec: z.looseObject({
    id: z.string(),
    name: z.string(),
    project: z.string(),
    nics: z.array(
      z.looseObject({
        mac: z.string(),
        forwards: z.array(z.looseObject({ hostPort: z.number() })).default([]),
        securityGroups: z.boolean().optional(),
        antiSpoofing: z.boolean().optional(),
        allowedAddresses: z.array(z.string()).optional(),
      }),
    ),
  }),
});
type Vm = z.output<typeof VmSchema> & { readonly key: string };
const NodeSchema = z.looseObject({ publicKeyPem: z.string().nullable() });

/** Returns what decides how the traffic of a VM is filtered. */
const getFilterInputs = ({ metadata, spec }: z.output<typeof VmSchema>) => ({
  id: spec.id,
  labels: metadata.labels,
  project: spec.project,
  nics: spec.nics,
  isolated: spec['isolated'] === true,
});

/** Returns true if the two versions of a VM's record may be filtered differently. */
export const hasOtherFilterInputs = ({ current, target }: RecordVersions): boolean => {
  const before = parseRecord(VmSchema, current);
  const after = parseRecord(VmSchema, target);
  return before === null || after === null || compareFields(getFilterInputs(before), getFilterInputs(after)).length > 0;
};

/** Returns one change for each VM that differs. VMs are matched by ID, because a name can pass to another VM. */
export const describeVms = (data: DataSets): RecordChange[] => {
  const byId = new Map<string, { current?: Vm; target?: Vm }>();
  const unreadable: RecordChange[] = [];
  for (const versions of pairRecords(data, 'compute/vms')) {
    if (isUnchanged(versions)) continue;
    const { key, id: name } = versions;
    for (const side of ['current', 'target'] as const) {
      const vm = parseRecord(VmSchema, versions[side]);
      if (vm !== null) byId.set(vm.spec.id, { ...byId.get(vm.spec.id), [side]: { ...vm, key } });
      else if (versions[side] !== undefined && unreadable.at(-1)?.key !== key)
        unreadable.push(toChange({ key, kind: 'vm', name, action: 'changed' }, [describeUnreadable(true)]));
    }
  }
  const listSelectors = createSelectorIndex(data);
  const described = [...byId.values()].flatMap(({ current, target }) => {
    const vm = current ?? target;
    if (vm === undefined) return [];
    const differences =
      current && target
        ? compareVms({ current, target }, listSelectors)
        : [...(current ? describeAdoption(current, data) : describeDeletedVm(vm)), ...describeRules(listSelectors(vm))];
    const action = target === undefined ? 'adopted' : getAction(current !== undefined, true);
    return differences.length === 0
      ? []
      : toChange({ key: vm.key, kind: 'vm', name: vm.spec.name, action }, differences);
  });
  return [...unreadable, ...described];
};

/** Returns a function that names the security groups and load balancers, of either data set, that select a VM. */
const createSelectorIndex = (data: DataSets): ((vm: Vm) => string[]) => {
  const byProject = new Map<string, Map<string, ReturnType<typeof compileSelector>>>();
  const add = (project: string, user: string, selector: string): void => {
    const selectors = byProject.get(project) ?? new Map();
    byProject.set(project, selectors.set(`${user} (selector "${selector}")`, compileSelector(selector)));
  };
  for (const { id, current, target } of pairRecords(data, 'compute/security-groups'))
    for (const { project, spec } of [current, target].flatMap((kv) => parseRecord(GroupSchema, kv) ?? [])) {
      add(project, `security group ${id}`, spec.selector);
      for (const { peer } of [...(spec.inbound ?? []), ...(spec.outbound ?? [])])
        if (peer.type === 'selector') add(project, `a rule of security group ${id}`, peer.selector);
    }
  for (const { id, current, target } of pairRecords(data, 'compute/load-balancers'))
    for (const { project, spec } of [current, target].flatMap((kv) => parseRecord(BalancerSchema, kv) ?? []))
      add(project, `load balancer ${id}`, spec.selector);
  return ({ spec, metadata }) =>
    [...(byProject.get(spec.project) ?? [])].flatMap(([user, matches]) => (matches(metadata.labels) ? [user] : []));
};

const describeRules = (selectors: readonly string[]): Difference[] =>
  selectors.length === 0 ? [] : [{ text: `Selected by ${selectors.join(', ')}.`, changesFilters: true }];

const describeAdoption = ({ node, spec, metadata, key }: Vm, { current, target }: DataSets): Difference[] => {
  const labels = Object.entries(metadata.labels).map(([name, value]) => `${name}=${value}`);
  const projectKey = keysForResource('projects').getKey(spec.project);
  return [
    {
      text: `The restored data has no record of this VM. The VM is not stopped, and is adopted again from the signed copy on node ${node}, in project ${spec.project} and with ${labels.length === 0 ? 'no labels' : `the labels ${labels.join(', ')}`}.`,
    },
    ...(target.has(key) ? [{ text: 'In the restored data, its name belongs to another VM.' }] : []),
    ...(current.has(projectKey) && !target.has(projectKey) && spec.project !== DEFAULT_PROJECT
      ? [{ text: `Project ${spec.project} is not in the restored data, and is created again.` }]
      : []),
  ];
};

const describeDeletedVm = ({ node }: Vm): Difference[] => [
  {
    text: `The record of this VM returns, but a restore does not return disks. Unless a node still has the VM, it is reported as missing from node ${node}.`,
  },
];

/** The fields of the spec whose values are shown. The others can be large, or can contain user data. */
const pickShownFields = ({ metadata, node, spec }: Vm) => ({
  name: spec.name,
  project: spec.project,
  labels: metadata.labels,
  node,
  cpus: spec['cpus'],
  memoryBytes: spec['memoryBytes'],
  ha: spec['ha'],
});

const compareVms = (
  { current, target }: { readonly current: Vm; readonly target: Vm },
  listSelectors: (vm: Vm) => string[],
): Difference[] => {
  const shown = pickShownFields(current);
  const others = new Set(
    compareFields(current.spec, target.spec)
      .map(({ field }) => field.split('.')[0] ?? '')
      .filter((field) => !(field in shown)),
  );
  const fields = describeFields(shown, pickShownFields(target));
  if (fields.length === 0 && others.size === 0) return [];
  const before = listSelectors(current);
  const after = listSelectors(target);
  const toSelection = (text: string): Difference => ({ text, opensAccess: true, changesFilters: true });
  return [
    {
      text: `The VM is not stopped. The differences below last until node ${current.node} reports its signed copy of the VM. If that copy is newer, it replaces the restored record.`,
    },
    ...fields.map(({ field, text }) => ({ text, opensAccess: field === 'project' })),
    ...(others.size === 0 ? [] : [{ text: `These fields also change: ${[...others].join(', ')}.` }]),
    ...before.filter((user) => !after.includes(user)).map((user) => toSelection(`No longer selected by ${user}.`)),
    ...after.filter((user) => !before.includes(user)).map((user) => toSelection(`Selected by ${user}.`)),
    ...(others.has('nics') ? [...compareNics(current, target), ...describeRules(after)] : []),
    ...(getFilterInputs(current).isolated && !getFilterInputs(target).isolated
      ? [toSelection('The VM is not isolated in the restored record.')]
      : []),
  ];
};

const compareNics = (current: Vm, target: Vm): Difference[] => {
  const listForwards = ({ spec }: Vm) => spec.nics.flatMap(({ forwards }) => forwards.map(({ hostPort }) => hostPort));
  const unfiltered = target.spec.nics.filter((nic) => {
    const before = current.spec.nics.find(({ mac }) => mac === nic.mac);
    return (before?.securityGroups && !nic.securityGroups) || (before?.antiSpoofing && !nic.antiSpoofing);
  });
  return [
    ...listForwards(target)
      .filter((port) => !listForwards(current).includes(port))
      .map((port) => `Node port ${port} is forwarded to the VM in the restored record.`),
    ...target.spec.nics.flatMap(({ mac, allowedAddresses = [] }) =>
      allowedAddresses
        .filter((entry) => !current.spec.nics.find((nic) => nic.mac === mac)?.allowedAddresses?.includes(entry))
        .map((entry) => `The NIC ${mac} may use ${entry} in the restored record.`),
    ),
    ...unfiltered.map(({ mac }) => `The NIC ${mac} loses a filter in the restored record.`),
  ].map((text) => ({ text, opensAccess: true, changesFilters: true }));
};

/**
 * Describes the nodes that differ, and plans the writes for those that were removed. The record of a removed node stays
 * only if restored VMs refer to it, and then without the WireGuard key that the other nodes would trust.
 */
export const keepNodesRemoved = (input: MergeInput): MergeResult => {
  const writes: RecordWrite[] = [];
  const changes: RecordChange[] = [];
  const listUsedNodes = lazy(
    () => new Set(pairRecords(input, 'compute/vms').map(({ target }) => parseRecord(VmSchema, target)?.node)),
  );
  for (const versions of pairRecords(input, 'compute/nodes')) {
    const { key, id: name } = versions;
    const current = parseRecord(NodeSchema, versions.current);
    const target = parseRecord(NodeSchema, versions.target);
    if (!input.isSelected(key) || (current !== null && current.publicKeyPem === target?.publicKeyPem)) continue;
    const report = (action: RecordChange['action'], text: string) =>
      changes.push(toChange({ key, kind: 'node', name, action }, [{ text }]));
    if (target === null) report('removed', 'The node registers again when it connects. Its VMs keep running.');
    else if (!isRemoved(input, versions, target.publicKeyPem)) report('added', 'The record of the node returns.');
    else {
      const remaining = current ?? (listUsedNodes().has(name) ? target : null);
      writes.push({ key, value: remaining && Buffer.from(JSON.stringify({ ...remaining, overlay: undefined })) });
      report('revoked', describeRemovedNode({ isReplaced: current !== null, isListed: remaining !== null }));
    }
  }
  return { writes, changes };
};

/** The node of a replica has no key of its own. If the replica is still a member, its node registers again. */
const isRemoved = (input: MergeInput, versions: RecordVersions, publicKeyPem: string | null): boolean =>
  publicKeyPem === null
    ? !isUnseen(input.gaps, versions)
    : input.current.has(keysForKind('revoked-certificates').getKey(nodeSerial(publicKeySha256(publicKeyPem))));

const describeRemovedNode = ({ isReplaced, isListed }: Record<'isReplaced' | 'isListed', boolean>): string => {
  if (isReplaced) return 'The host that had this name was removed. The name stays with the host that joined later.';
  return isListed
    ? 'The node was removed, and cannot connect. It is listed until you delete it, because restored VM records refer to it.'
    : 'The node was removed, and cannot connect.';
};
