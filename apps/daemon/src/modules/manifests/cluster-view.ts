/** Reads the resources that a plan or an export needs, and decides which of them the caller may see. */

import { canViewProject } from '@quorate/core/access/project-access';
import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { Caller } from './caller';
import { findProject, type ParsedDocument, type ResourceId } from './documents';
import { getHandler } from './handlers';
import type { PlanContext, ReadContext } from './kind-handler';

/** What the planner needs for one request. */
export type RequestContext = ReadContext & { readonly caller: Caller };

const byName = <T extends { readonly name: string }>(items: readonly T[]) =>
  new Map(items.map((item) => [item.name, item]));

/** Returns why the caller may not read a resource, or null. The result does not depend on whether it exists. */
export const findReadDenial = async ({ actor, caller }: RequestContext, id: ResourceId): Promise<AppError | null> => {
  if (id.kind === 'Project' && !canViewProject(actor, id.name))
    return new AppError('FORBIDDEN', { message: `${actor.name} has no role in project ${id.name}` });
  return caller.findDenial(getHandler(id.kind).readProcedure, id.name, findProject(id));
};

/** Reads the resources of `kinds` and of the kinds that they use. Returns the context for the handlers. */
export const readPlanContext = async (
  context: RequestContext,
  kinds: readonly ManifestKind[],
  documents: readonly ParsedDocument[] = [],
): Promise<PlanContext & RequestContext> => {
  const needed = new Set([...new Set(kinds)].flatMap((kind) => [kind, ...(getHandler(kind).uses ?? [])]));
  const readKind = async (kind: ManifestKind) => {
    const desired = byName(documents.filter((document) => document.kind === kind).map(({ resource }) => resource));
    const existing = (await getHandler(kind).list(context)).map((listed) => ({ project: DEFAULT_PROJECT, ...listed }));
    return [kind, { desired, existing: byName(existing) }] as const;
  };
  const byKind = new Map(await Promise.all([...needed].map(readKind)));
  return {
    ...context,
    existing: ((kind) => byKind.get(kind)?.existing ?? new Map()) as PlanContext['existing'],
    desired: ((kind) => byKind.get(kind)?.desired ?? new Map()) as PlanContext['desired'],
    isAllowed: async (procedure, name, project) =>
      (await context.caller.findDenial(procedure, name, project ?? null)) === null,
  };
};
