/** The interface between the manifest planner and one kind of resource. The handlers are in `kinds/`. */

import type { Consequence } from '@quorate/core/api/consequences';
import type { Job } from '@quorate/core/api/jobs';
import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import type { FieldChange, FieldPath } from '@quorate/core/api/manifests';
import { AppError } from '@quorate/core/errors/app-error';
import type { ManifestSpec } from '@quorate/core/manifests/documents';
import { DEFAULT_PROJECT, type Labels, type Metadata } from '@quorate/core/resources/metadata';
import type { Wording } from '@quorate/core/steps/advice';
import type { ServiceContext } from '../../platform/context';
import type { ParsingSession } from '../../platform/parsing/service';
import type { Resource, ResourceRecord } from '../../platform/resources/resource-store';
import type { Actor } from '../../platform/rpc/actor';
import type { ApiServices } from '../../platform/rpc/services';

/** A resource in the form of a manifest. `name` is the full name. */
export type Described<Kind extends ManifestKind> = {
  readonly name: string;
  /** `default` for a resource of the cluster. */
  readonly project: string;
  readonly labels: Labels;
  readonly description: string;
  readonly spec: ManifestSpec<Kind>;
};

/** A resource that exists. Its spec contains no secrets, because it is exported. */
export type Existing<Kind extends ManifestKind> = Described<Kind> & {
  /** The value of `actor.manifestSet` in the request that created the resource. */
  readonly createdBySet?: string | undefined;
  /** Absent for a kind that is not a resource. */
  readonly version?: Pick<Metadata, 'id' | 'resourceVersion'>;
  /** A built-in resource is never deleted. */
  readonly isBuiltIn?: boolean;
  /** True for a resource that users have not configured, which is exported only if it is requested by name. */
  readonly isImplicit?: boolean;
  /** True for the storage pool of the replicated storage, which a manifest can neither create nor delete. */
  readonly isManaged?: boolean;
  /** True if the creation has failed. An apply then creates the resource again. */
  readonly isIncomplete?: boolean;
  /** The active job of the resource. Changes wait for that job. */
  readonly jobId?: string | undefined;
  /** A change without a job that is still in progress, or that has failed. */
  readonly change?: { readonly message: string; readonly errorCode?: string | undefined } | undefined;
};

/** Only a resource of the cluster may omit `project`. */
type Listed<Kind extends ManifestKind> = Omit<Existing<Kind>, 'project'> & { readonly project?: string };

/** One call of an ordinary API procedure, such as `vms.update`, on behalf of the caller. */
export type Step = {
  readonly procedure: string;
  readonly input: Readonly<Record<string, unknown>>;
  /** The field to which an error is attributed. */
  readonly path?: FieldPath;
  readonly destroysData?: boolean;
};

/** A resource that another resource requires. `name` is its full name. */
export type Reference = { readonly kind: ManifestKind; readonly name: string; readonly path: FieldPath };

export type ReadContext = Pick<ServiceContext, 'clock' | 'clusterKey' | 'config' | 'etcd' | 'resources'> & {
  readonly actor: Actor;
  readonly services: ApiServices;
  readonly signal: AbortSignal;
  readonly parsing: ParsingSession;
  readonly findJob: (id: string) => Promise<Job | null>;
};

export type PlanContext = ReadContext & {
  /** Returns the existing resources of the handler's own kind or of a kind in its `uses`, by full name. */
  readonly existing: <Kind extends ManifestKind>(kind: Kind) => ReadonlyMap<string, Existing<Kind>>;
  /** Returns the resources of a kind that the manifest describes, by full name. */
  readonly desired: <Kind extends ManifestKind>(kind: Kind) => ReadonlyMap<string, Described<Kind>>;
  /** Returns true if the caller may call a procedure for a resource. Omit `project` for a cluster resource. */
  readonly isAllowed: (procedure: string, name: string, project?: string) => Promise<boolean>;
};

/** A document with the resource that it describes, if that resource exists. */
export type Target<Kind extends ManifestKind> = Described<Kind> & { readonly current: Existing<Kind> | undefined };
/** A resource whose spec differs from its document. The paths of `changes` start with `spec`. */
export type Update<Kind extends ManifestKind> = Described<Kind> & {
  readonly current: Existing<Kind>;
  readonly changes: readonly FieldChange[];
};

/** A planned change of an existing resource. `desired` is the resolved document, and is absent for a deletion. */
export type ResourceChange<Kind extends ManifestKind> = {
  readonly current: Existing<Kind>;
  readonly desired: Described<Kind> | undefined;
  readonly isReplacement: boolean;
};

/** Converts between documents and API calls. A handler never writes, and it rejects a document by throwing AppError. */
export type KindHandler<Kind extends ManifestKind> = {
  /** The query whose permissions a caller needs to see a resource. It is authorized with the input `{ name }`. */
  readonly readProcedure: string;
  /** The kind's `setMetadata` mutation. It is absent for a kind without labels. */
  readonly labelProcedure?: string;
  /** The other kinds that the handler reads or refers to. */
  readonly uses?: readonly ManifestKind[];
  /** The fields of the spec whose values a plan must not show, such as `cloudInit.password`. */
  readonly secretFields?: readonly string[];
  /** Returns the resources of all projects. The planner hides those that the caller may not read. */
  list(context: ReadContext): Promise<readonly Listed<Kind>[]>;
  /**
   * Returns the spec that `list` will return after the change, plus the secrets that differ from their stored values.
   * It fills in the values that an omitted field keeps. The other methods receive the result. Default: the given spec.
   */
  resolve?(target: Target<Kind>, context: PlanContext): ManifestSpec<Kind> | Promise<ManifestSpec<Kind>>;
  /** Converts the full names in a spec to the names that users write. Default: the spec from `list`. */
  toExport?(current: Existing<Kind>, context: PlanContext): ManifestSpec<Kind>;
  /** Orders the changes within the kind, highest first. Default: 0. */
  getPriority?(target: Target<Kind>): number;
  references?(resource: Described<Kind>, context: PlanContext): readonly Reference[];
  /** Returns the changes with their `needsRestart` and `destroysData` flags. Default: a comparison of all fields. */
  compare?(target: Omit<Update<Kind>, 'changes'>): FieldChange[];
  /** Turns the steps of a creation into those of a replacement. Default: the steps of `remove`, and then `steps`. */
  replace?(current: Existing<Kind>, steps: readonly Step[], context: PlanContext): readonly Step[];
  /** Returns true if the resource must be deleted and created again. */
  needsReplacement?(update: Update<Kind>): boolean;
  /** Returns the stored secrets that are lost in a replacement, because the new resource does not specify them. */
  listLostSecrets?(replacement: Described<Kind>, context: PlanContext): Promise<readonly FieldPath[]>;
  /** Returns what the user must accept, apart from the losses of protection that `consequences.ts` derives. */
  listConsequences?(change: ResourceChange<Kind>, context: PlanContext): Consequence[] | Promise<Consequence[]>;
  /** Like `listConsequences`, for a resource that does not exist yet. */
  listCreationConsequences?(resource: Described<Kind>, context: PlanContext): Promise<Consequence[]>;
  /** The first step must set the labels and the description. */
  create(resource: Described<Kind>, context: PlanContext): readonly Step[] | Promise<readonly Step[]>;
  update(update: Update<Kind>, context: PlanContext): readonly Step[] | Promise<readonly Step[]>;
  /** An empty list means that manifests leave the resource in place. */
  remove(current: Existing<Kind>, context: PlanContext): readonly Step[];
};

/** Creates the error with which a handler rejects one field of a document. */
export const fieldError = (path: FieldPath, message: string, hint: Wording = ''): AppError =>
  new AppError('INVALID_INPUT', { message, hint, data: { fieldPath: path } });

/** Throws `INVALID_INPUT` if a field of the spec has changed that is not in `mutableFields`. */
export const requireMutable = (changes: readonly FieldChange[], mutableFields: readonly string[]): void => {
  const change = changes.find(({ path }) => !mutableFields.includes(String(path[1])));
  if (change !== undefined)
    throw fieldError(change.path, 'is immutable', 'Use a new name for the resource, or delete the resource first.');
};

/** Returns the fields of `Existing` that every resource in a resource store has. */
export const describeMetadata = ({ name, metadata, value }: Resource<ResourceRecord>) => ({
  name,
  project: metadata.project ?? DEFAULT_PROJECT,
  labels: metadata.labels,
  description: metadata.description,
  createdBySet: value.metadata?.createdBySet,
  version: { id: metadata.id, resourceVersion: metadata.resourceVersion },
});
