/**
 * Finds the consequences of a whole manifest. It compares the current state with the final one, so a VM that moves from
 * one backup policy or security group to another loses nothing.
 */
import type { Consequence } from '@quorate/core/api/consequences';
import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import { findProtectionLosses } from '@quorate/core/consequences/protection-losses';
import {
  type ProtectedVm,
  type ProtectionChange,
  type ProtectionState,
  withChange,
} from '@quorate/core/consequences/protection-state';
import { getPoolCapabilities } from '@quorate/core/storage/pool-types';
import { getHandler } from './handlers';
import type { Described, PlanContext } from './kind-handler';
import { findNetwork } from './kinds/vm-nics';
import { listChanged, type PlanItem } from './plan-resource';

/** The kinds whose resources decide whether a VM is backed up and filtered. */
const PROTECTION_KINDS: readonly ManifestKind[] = [
  'VM',
  'BackupPolicy',
  'Schedule',
  'SecurityGroup',
  'Project',
  'StoragePool',
];

/**
 * Call this only for a valid plan whose steps the caller may run, because the result can name any VM.
 *
 * @returns `gaps` has a sentence for each VM that lacks a protection now which it has once the manifest is applied.
 */
export const findConsequences = async (
  items: readonly PlanItem[],
  context: PlanContext,
): Promise<{ consequences: Consequence[]; gaps: string[] }> => {
  const changed = items.filter(({ action }) => action !== 'none');
  const consequences: Consequence[] = [];
  for (const { kind, action, current, desired } of changed) {
    await context.parsing.pause();
    if (current === undefined && desired !== undefined)
      consequences.push(...((await getHandler(kind).listCreationConsequences?.(desired, context)) ?? []));
    if (current === undefined) continue;
    const change = { current, desired, isReplacement: action === 'replace' };
    consequences.push(...((await getHandler(kind).listConsequences?.(change, context)) ?? []));
  }
  if (!changed.some(({ kind }) => PROTECTION_KINDS.includes(kind))) return { consequences, gaps: [] };
  const { state } = await context.services.protection.read({}, context.signal);
  const final = withChange(state, toChange(items, state, context));
  const losses = findProtectionLosses(state, final).consequences;
  await context.parsing.pause();
  const gaps = findProtectionLosses(final, state).consequences.map(
    ({ type, subject }) =>
      `VM ${subject} ${type === 'backups-end' ? 'is not backed up' : 'lacks its security groups'} until the manifest is applied.`,
  );
  return { consequences: [...losses, ...consequences], gaps };
};

const toChange = (items: readonly PlanItem[], state: ProtectionState, context: PlanContext): ProtectionChange => {
  const listEntries = <Kind extends ManifestKind, Entry>(
    kind: Kind,
    toEntry: (desired: Described<Kind>, item: PlanItem<Kind>) => Entry | null,
  ) => listChanged(items, kind).map((item) => [item.name, item.desired ? toEntry(item.desired, item) : null] as const);
  const vms = listEntries('VM', (desired, { action, name }) => {
    // A new VM has no ID yet, and no stored schedule can name it.
    const id = (action === 'update' && state.vms.get(name)?.id) || `new/${name}`;
    return toProtectedVm(desired, id, context);
  });
  const finalVms = withChange(state, { vms }).vms;
  return {
    vms,
    policies: listEntries('BackupPolicy', (policy) => policy),
    groups: listEntries('SecurityGroup', (group) => group),
    projects: listEntries('Project', ({ spec }) => spec),
    pools: listEntries('StoragePool', ({ spec }) =>
      getPoolCapabilities(spec).storesFiles
        ? { nodes: spec.nodes ?? [...state.nodes.keys()], isShared: spec.shared === true }
        : null,
    ),
    schedules: [
      ...listEntries('Schedule', () => null),
      // An unchanged document counts too, because a later round binds its schedule to a VM that was replaced.
      ...[...context.desired('Schedule').values()].map(({ name, spec: { job, isPaused } }) => {
        const vm = finalVms.get(String(job.payload['vm']));
        const payload = { vmId: vm?.id, project: vm?.project, ...job.payload };
        return [name, { isPaused, job: { kind: job.kind, payload } }] as const;
      }),
    ],
  };
};

const toProtectedVm = ({ project, labels, spec }: Described<'VM'>, id: string, context: PlanContext): ProtectedVm => ({
  id,
  project,
  labels,
  nics: (spec.nics ?? []).map(({ network, securityGroups }) => ({
    network,
    usesGroups: securityGroups === true || findNetwork(network, context)?.type !== 'bridge',
  })),
});
