/** Checks a plan against the budget `networkEntries` of each project, in the order in which it is applied. */

import type { ManifestProblem } from '@quorate/core/api/manifests';
import { getBudget } from '@quorate/core/projects/budgets';
import {
  applyChanges,
  findExceededBudget,
  type ProjectState,
  readNetworkStates,
} from '../resources/admission/network-budgets';
import { toProblem } from './documents';
import type { PlanContext } from './kind-handler';
import { findSpec } from './kinds/references';
import { listChanged, type PlanItem } from './plan-resource';

type Stage = { readonly items: readonly PlanItem[]; readonly changes: ProjectState };

const KINDS: readonly string[] = ['SecurityGroup', 'VM'];

/** Security groups are saved before VMs. They are deleted last, too late to free a budget. */
const listStages = (saved: readonly PlanItem[], context: PlanContext): Stage[] => {
  const groups = listChanged(saved, 'SecurityGroup').flatMap(({ desired }) => desired ?? []);
  const vms = listChanged(saved, 'VM')
    .flatMap(({ desired }) => desired ?? [])
    .map(({ name, spec: { nics = [] } }) => ({
      name,
      nics: nics.map(({ network, forwards = [], allowedAddresses }) => ({
        network: { name: network, cidr: findSpec(context, 'Network', network)?.cidr },
        forwards,
        allowedAddresses,
      })),
    }));
  return [
    { items: saved.filter(({ kind }) => kind === 'SecurityGroup'), changes: { groups, vms: [] } },
    { items: saved.filter(({ kind }) => kind !== 'SecurityGroup'), changes: { vms, groups: [] } },
  ];
};

const withoutDeleted = (state: ProjectState, items: readonly PlanItem[]): ProjectState => {
  const deleted = new Set(items.flatMap(({ action, kind, name }) => (action === 'delete' ? `${kind}/${name}` : [])));
  return {
    groups: state.groups,
    vms: state.vms.filter(({ name }) => !deleted.has(`VM/${name}`)),
  };
};

/** Reports each project that would exceed its budget. A project in the manifest counts with its new budgets. */
export const findNetworkProblems = async (
  items: readonly PlanItem[],
  context: PlanContext,
): Promise<ManifestProblem[]> => {
  const { pause } = context.parsing;
  const changed = items.filter(({ action, kind }) => action !== 'none' && KINDS.includes(kind));
  const names = new Set(changed.flatMap(({ desired, project }) => (desired === undefined ? [] : project)));
  const projects = [...names].flatMap((name) => {
    const spec = findSpec(context, 'Project', name);
    return spec !== undefined && Number.isFinite(getBudget({ name, spec }, 'networkEntries')) ? [{ name, spec }] : [];
  });
  if (projects.length === 0) return [];
  // The apply waits for a replacement, which then deletes the old VM.
  const getState = await readNetworkStates(context.resources, context.signal, ({ task }) => !task?.replaced);
  const problems: ManifestProblem[] = [];
  for (const project of projects) {
    await pause();
    const own = changed.filter((item) => item.project === project.name);
    let before = withoutDeleted(getState(project.name), own);
    for (const stage of listStages(
      own.filter(({ desired }) => desired !== undefined),
      context,
    )) {
      const last = stage.items.at(-1);
      if (last === undefined) continue;
      const after = applyChanges(before, stage.changes);
      const error = findExceededBudget(project, before, after);
      if (error !== null) {
        problems.push(toProblem(error, last.document, ['spec']));
        break;
      }
      before = after;
    }
  }
  return problems;
};
