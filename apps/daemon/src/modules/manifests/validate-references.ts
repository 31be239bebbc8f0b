/** Checks that every reference has a target once a plan is applied. */
import { canViewProject } from '@quorate/core/access/project-access';
import { MANIFEST_KINDS, type ManifestKind } from '@quorate/core/api/manifest-kinds';
import type { ManifestProblem } from '@quorate/core/api/manifests';
import { AppError } from '@quorate/core/errors/app-error';
import { findProject, toKey, toProblem } from './documents';
import { getHandler } from './handlers';
import type { Described, PlanContext, Reference } from './kind-handler';
import type { PlanItem } from './plan-resource';

/** Returns the resources of a kind as they will be after the plan, without the built-in resources. */
export const listResulting = <Kind extends ManifestKind>(
  kind: Kind,
  items: readonly PlanItem[],
  context: PlanContext,
): Described<Kind>[] => {
  const resources = new Map<string, unknown>([...context.existing(kind)].filter(([, { isBuiltIn }]) => !isBuiltIn));
  for (const { name, desired, action } of items.filter((item) => item.kind === kind && !item.current?.isBuiltIn))
    if (desired !== undefined) resources.set(name, desired);
    else if (action === 'delete') resources.delete(name);
  return [...resources.values()] as Described<Kind>[];
};

/** Reports new references to missing resources, and deletions of resources that remain in use. */
export const findReferenceProblems = (
  items: readonly PlanItem[],
  context: PlanContext,
  declared: ReadonlySet<string>,
): ManifestProblem[] => {
  const isAvailable = (target: Reference): boolean => {
    const existing = context.existing(target.kind).get(target.name);
    return declared.has(toKey(target)) || (existing !== undefined && !existing.isIncomplete);
  };
  const missing = items.flatMap(({ kind, action, document, current, desired }) => {
    if (desired === undefined || action === 'none') return [];
    const kept = current && action === 'update' ? listReferences(kind, current, context).map(toKey) : [];
    return listReferences(kind, desired, context)
      .filter((target) => !isAvailable(target) && !kept.includes(toKey(target)))
      .map((target) => {
        const hint = 'Correct the name, or add the resource to the manifest.';
        const error = new AppError('NOT_FOUND', { message: `${toKey(target)} does not exist`, hint });
        return toProblem(error, document, target.path);
      });
  });
  return [...missing, ...findUsedDeletions(items, context)];
};

const listReferences = (kind: ManifestKind, resource: Described<ManifestKind>, context: PlanContext): Reference[] => {
  const project = findProject({ kind, project: resource.project });
  const references = [...(getHandler(kind).references?.(resource, context) ?? [])];
  if (project !== null) references.push({ kind: 'Project', name: project, path: ['metadata', 'project'] });
  return references;
};

const findUsedDeletions = (items: readonly PlanItem[], context: PlanContext): ManifestProblem[] => {
  const deleted = items.filter(({ action }) => action === 'delete');
  if (deleted.length === 0) return [];
  const users = new Map<string, string>();
  for (const kind of MANIFEST_KINDS)
    for (const resource of listResulting(kind, items, context)) {
      const id = { kind, name: resource.name, project: resource.project };
      const project = findProject(id);
      // Public images and bridge networks are used by projects that the caller may not see.
      const isVisible = project === null || canViewProject(context.actor, project);
      for (const target of listReferences(kind, resource, context))
        users.set(toKey(target), isVisible ? toKey(id) : 'another project');
    }
  return deleted
    .filter((item) => users.has(toKey(item)))
    .map((item) => {
      const message = `${toKey(item)} cannot be deleted, because ${users.get(toKey(item))} uses it`;
      return toProblem(new AppError('IN_USE', { message, hint: 'Change or delete that resource too.' }), item.document);
    });
};
