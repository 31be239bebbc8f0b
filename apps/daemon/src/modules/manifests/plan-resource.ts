/** Plans the change of one resource with the handler of its kind. */

import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import type { FieldChange, PlannedResource } from '@quorate/core/api/manifests';
import { compareValues } from '@quorate/core/manifests/compare';
import { findProject, type ParsedDocument } from './documents';
import { getHandler } from './handlers';
import { type Described, type Existing, fieldError, type PlanContext, type Step } from './kind-handler';

/** A resource in a plan. `desired` is the resolved document, and is absent for a deletion. */
export type PlanItem<Kind extends ManifestKind = ManifestKind> = Omit<PlannedResource, 'destroysData' | 'project'> & {
  readonly project: string;
  readonly current: Existing<Kind> | undefined;
  readonly desired: Described<Kind> | undefined;
  readonly steps: readonly Step[];
};

/** Returns the items of one kind that change something. */
export const listChanged = <Kind extends ManifestKind>(items: readonly PlanItem[], kind: Kind) =>
  items.filter((item) => item.kind === kind && item.action !== 'none') as unknown as PlanItem<Kind>[];

/** Returns the public part of an item. The steps and the resolved document can contain secrets. */
export const toPlannedResource = ({
  kind,
  name,
  project,
  document,
  action,
  changes,
  steps,
}: PlanItem): PlannedResource => ({
  kind,
  name,
  project: findProject({ kind, project }),
  document,
  action,
  changes,
  destroysData: steps.some(({ destroysData }) => destroysData),
});

/** Plans the deletion of a resource, which does not need to exist. Throws the errors of the handler. */
export const planDeletion = (
  { kind, name, project, document }: Pick<PlanItem, 'kind' | 'name' | 'project' | 'document'>,
  context: PlanContext,
): PlanItem => {
  const current = context.existing(kind).get(name);
  const steps = current === undefined || current.isBuiltIn ? [] : getHandler(kind).remove(current, context);
  const action = steps.length > 0 ? 'delete' : 'none';
  return { kind, name, project, document, action, changes: [], current, desired: undefined, steps };
};

/** Plans the creation or the update of a document's resource. Throws the errors of the handler. */
export const planDocument = async (parsed: ParsedDocument, context: PlanContext): Promise<PlanItem> => {
  const { kind, name, project, document, resource } = parsed;
  const handler = getHandler(kind);
  const current = context.existing(kind).get(name);
  if (current === undefined || current.isIncomplete) return planCreation(parsed, context);

  const desired = { ...resource, spec: (await handler.resolve?.({ ...resource, current }, context)) ?? resource.spec };
  const compareSpec = (target: Described<ManifestKind>) =>
    handler.compare?.({ ...target, current }) ?? compareValues(current.spec, target.spec, ['spec']);
  const specChanges = compareSpec(desired);
  const metadataChanges = compareMetadata(current, desired);
  const changes = hideSecrets(kind, [...metadataChanges, ...specChanges]);
  const update = { ...desired, current, changes: specChanges };
  if (handler.needsReplacement?.(update)) {
    const creation = await planCreation(parsed, context);
    const steps = handler.replace?.(current, creation.steps, context) ?? [
      ...handler.remove(current, context),
      ...creation.steps,
    ];
    // Unlike an update, a replacement keeps no omitted value.
    const lostSecrets = (await handler.listLostSecrets?.(creation.desired, context)) ?? [];
    const replaced = hideSecrets(kind, [
      ...metadataChanges,
      ...compareSpec(creation.desired),
      ...lostSecrets.map((path) => ({ path, destroysData: true })),
    ]);
    return { ...creation, action: 'replace', changes: replaced, current, steps };
  }
  const steps = [
    ...(metadataChanges.length > 0 ? planLabels(parsed, current) : []),
    ...(specChanges.length > 0 ? await handler.update(update, context) : []),
  ];
  return {
    kind,
    name,
    project,
    document,
    action: steps.length > 0 ? 'update' : 'none',
    changes,
    current,
    desired,
    steps,
  };
};

const planCreation = async (
  parsed: ParsedDocument,
  context: PlanContext,
): Promise<PlanItem & { readonly desired: Described<ManifestKind> }> => {
  const { kind, name, project, document, resource } = parsed;
  const handler = getHandler(kind);
  const spec = (await handler.resolve?.({ ...resource, current: undefined }, context)) ?? resource.spec;
  const desired = { ...resource, spec };
  const metadataChanges = compareMetadata(undefined, desired);
  const steps = await handler.create(desired, context);
  const changes = hideSecrets(kind, [...metadataChanges, ...compareValues(undefined, resource.spec, ['spec'])]);
  return { kind, name, project, document, action: 'create', changes, current: undefined, desired, steps };
};

const compareMetadata = (current: Described<ManifestKind> | undefined, desired: Described<ManifestKind>) => [
  ...compareValues(current?.labels, desired.labels, ['metadata', 'labels']),
  ...compareValues(current?.description || undefined, desired.description || undefined, ['metadata', 'description']),
];

const planLabels = ({ kind, resource }: ParsedDocument, current: Existing<ManifestKind>): Step[] => {
  const { labelProcedure: procedure } = getHandler(kind);
  const { name, labels, description } = resource;
  if (procedure === undefined) return [];
  // The project `default` is the only built-in resource that can be changed.
  if (current.isBuiltIn && kind !== 'Project')
    throw fieldError(['metadata'], `${name} is built in and cannot have labels or a description`);
  const removed = Object.fromEntries(Object.keys(current.labels).map((key) => [key, null]));
  return [{ procedure, input: { name, labels: { ...removed, ...labels }, description }, path: ['metadata'] }];
};

const hideSecrets = (kind: ManifestKind, changes: readonly FieldChange[]): FieldChange[] =>
  changes.map((change) => {
    const field = `${change.path.join('.')}.`;
    const isSecret = getHandler(kind).secretFields?.some((secret) => field.startsWith(`spec.${secret}.`));
    return isSecret ? { ...change, from: undefined, to: undefined, isSecret } : change;
  });
