/** How the CLI and the dashboard read the plan of a manifest, and follow the rounds that apply it. */
import type { AppliedResource, FieldPath, ManifestDocument, ManifestPlan, PlannedResource } from '../api/manifests';
import { toFullName } from '../resources/names';

const ACTION_TEXTS = {
  create: { planned: 'to create', done: 'created' },
  update: { planned: 'to update', done: 'updated' },
  replace: { planned: 'to replace', done: 'replaced' },
  delete: { planned: 'to delete', done: 'deleted' },
  none: { planned: 'unchanged', done: 'unchanged' },
} as const;

/** Returns `KIND/FULL-NAME`, which is also the form of an entry of `confirmed`. */
export const toResourceKey = ({ kind, name }: Pick<PlannedResource, 'kind' | 'name'>): string => `${kind}/${name}`;

export const isChanged = ({ action }: PlannedResource): boolean => action !== 'none';

/** Returns true if the user must confirm the change, because it deletes a resource or data. */
export const isDestructive = ({ action, destroysData }: PlannedResource): boolean =>
  destroysData || action === 'delete' || action === 'replace';

/** Returns true if two plans show a user the same. Each round plans again, so a client compares before it applies. */
export const isSamePlan = (a: Omit<ManifestPlan, 'problems'>, b: Omit<ManifestPlan, 'problems'>): boolean =>
  JSON.stringify([a.resources, a.confirmation]) === JSON.stringify([b.resources, b.confirmation]);

/** Formats the path of a field, such as `spec.nics[0].network`. */
export const formatFieldPath = (path: FieldPath): string =>
  path.map((part, index) => (typeof part === 'number' ? `[${part}]` : `${index === 0 ? '' : '.'}${part}`)).join('');

/** Returns the past participle of an action, such as "created". */
export const formatFinishedAction = (action: PlannedResource['action']): string => ACTION_TEXTS[action].done;

/** Counts the resources by action, such as "2 to create, 1 unchanged" or "2 created, 1 unchanged". */
export const countActions = (resources: readonly PlannedResource[], tense: 'planned' | 'done'): string =>
  Object.entries(ACTION_TEXTS)
    .flatMap(([action, texts]) => {
      const { length } = resources.filter((resource) => resource.action === action);
      return length === 0 ? [] : [`${length} ${texts[tense]}`];
    })
    .join(', ');

/** Returns the names of the VMs that get some of their changes only after a restart. */
export const listVmsToRestart = (resources: readonly PlannedResource[]): string[] =>
  resources
    .filter(({ action, changes }) => action === 'update' && changes.some(({ needsRestart }) => needsRestart))
    .map(({ name }) => name);

/**
 * Returns why a plan that prunes must not be applied, or null. A plan that keeps nothing of the set, or nothing in one
 * of its projects, almost always comes from a wrong file, a wrong name of the set or a wrong project.
 *
 * @param readSet - Returns the export of the set. It is called only if the plan deletes a resource.
 */
export const findPruneProblem = async (
  set: string,
  resources: readonly PlannedResource[],
  readSet: () => Promise<readonly ManifestDocument[]>,
): Promise<{ readonly message: string; readonly hint: string } | null> => {
  const kept = new Set(resources.filter(({ action }) => action !== 'delete').map(toResourceKey));
  if (kept.size === resources.length) return null;
  const isWholeSet = !(await readSet()).some((document) => kept.has(toDocumentKey(document)));
  const project = findWhollyPrunedProject(resources);
  if (!isWholeSet && project === null) return null;
  return {
    message: `pruning would delete the whole set ${set}${isWholeSet ? '' : ` in project ${project}`}, because the manifest contains none of its resources`,
    hint: 'Check the manifest, the name of the set and the selected project. If they are correct, apply the manifest once without pruning.',
  };
};

/** Returns the state of a resource before the first round. */
export const toInitialState = (resource: PlannedResource): AppliedResource => ({
  ...resource,
  state: resource.action === 'none' ? 'done' : 'waiting',
});

/**
 * Adds the result of a round to the progress so far. Each resource keeps its position and the action and changes of the
 * first plan, and collects its warnings. Resources that only the round has are appended.
 */
export const mergeRound = (
  progress: readonly AppliedResource[],
  round: readonly AppliedResource[],
): AppliedResource[] => {
  const known = new Set(progress.map(toResourceKey));
  const added = round.filter((resource) => !known.has(toResourceKey(resource)));
  const latest = new Map(round.map((resource) => [toResourceKey(resource), resource]));
  const merged = progress.map((previous) => {
    // A round omits a pruned resource that no longer exists.
    const {
      state = 'done',
      message,
      jobId = previous.jobId,
      warnings = [],
    } = latest.get(toResourceKey(previous)) ?? {};
    return { ...previous, state, message, jobId, warnings: [...(previous.warnings ?? []), ...warnings] };
  });
  return [...merged, ...added];
};

const findProject = ({ kind, name, project }: PlannedResource): string | null => (kind === 'Project' ? name : project);

const toDocumentKey = ({ kind, metadata: { name, project } }: ManifestDocument): string =>
  toResourceKey({ kind, name: project === undefined ? name : toFullName(name, project, kind.toLowerCase()) });

/** Several projects can have a set with the same name, and the selected project may not be that of the manifests. */
const findWhollyPrunedProject = (resources: readonly PlannedResource[]): string | null => {
  const kept = new Set(resources.filter(({ action }) => action !== 'delete' && action !== 'create').map(findProject));
  const pruned = resources.filter(({ action }) => action === 'delete').map(findProject);
  return pruned.find((name) => name !== null && !kept.has(name)) ?? null;
};
