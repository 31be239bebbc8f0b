/** Converts existing resources to the documents of a manifest. */

import { isProjectKind, MANIFEST_KINDS, type ManifestKind } from '@quorate/core/api/manifest-kinds';
import type { ExportManifestInput, ManifestDocument } from '@quorate/core/api/manifests';
import { API_VERSION } from '@quorate/core/api/resources';
import { AppError } from '@quorate/core/errors/app-error';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { getLocalName, toFullName } from '@quorate/core/resources/names';
import type { ProjectScope } from '../../platform/rpc/project-scope';
import { findReadDenial, type RequestContext, readPlanContext } from './cluster-view';
import { findProject } from './documents';
import { getHandler } from './handlers';
import type { Existing, PlanContext } from './kind-handler';

/**
 * Returns the matching resources that the caller may read. If a project is selected, resources of the cluster are
 * included only if their kind or their set is requested.
 *
 * @throws AppError `NOT_FOUND` if a name was given and no such resource is visible.
 */
export const exportManifest = async (
  request: RequestContext,
  { kinds: requestedKinds, name, selector, set }: ExportManifestInput,
  projects: ProjectScope,
): Promise<{ documents: ManifestDocument[] }> => {
  const includesCluster = projects.selected === null || set !== undefined;
  const kinds = MANIFEST_KINDS.filter(
    (kind) => requestedKinds?.includes(kind) ?? (includesCluster || isProjectKind(kind)),
  );
  const context = await readPlanContext(request, ['Project', ...kinds]);
  const hasLabels = compileSelector(selector);
  const matches = (kind: ManifestKind, resource: Existing<ManifestKind>): boolean => {
    if (!hasLabels(resource.labels) || (set && getLocalName(resource.createdBySet ?? '') !== set)) return false;
    const project = findProject({ kind, ...resource });
    if (name === undefined)
      return !resource.isImplicit && !resource.isIncomplete && (project === null || projects.includes(project));
    return resource.name === (project === null ? name : toFullName(name, projects.current, kind.toLowerCase()));
  };
  const documents: ManifestDocument[] = [];
  for (const kind of kinds)
    for (const resource of context.existing(kind).values())
      if (matches(kind, resource) && (await findReadDenial(context, { kind, ...resource })) === null)
        documents.push(toDocument(kind, resource, context));
  if (name !== undefined && documents.length === 0)
    throw new AppError('NOT_FOUND', {
      message: `${kinds.length === 1 ? kinds[0] : 'resource'} ${name} does not exist`,
    });
  return { documents };
};

const toDocument = (kind: ManifestKind, resource: Existing<ManifestKind>, context: PlanContext): ManifestDocument => {
  const { name, labels, description } = resource;
  const project = findProject({ kind, ...resource });
  const showsProject = project !== null && (project !== DEFAULT_PROJECT || context.existing('Project').size > 1);
  return {
    apiVersion: API_VERSION,
    kind,
    metadata: {
      name: project === null ? name : getLocalName(name, kind.toLowerCase()),
      ...(showsProject && { project }),
      ...(Object.keys(labels).length > 0 && { labels }),
      ...(description !== '' && { description }),
    },
    spec: getHandler(kind).toExport?.(resource, context) ?? resource.spec,
  };
};
