/** Converts between the names in documents and full names. Resources in the manifest count as existing. */
import { isCatalogImageName } from '@quorate/core/api/image-catalogs';
import type { ManifestKind } from '@quorate/core/api/manifest-kinds';
import type { FieldPath } from '@quorate/core/api/manifests';
import { resolveImageName } from '@quorate/core/catalog/public-images';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { getLocalName } from '@quorate/core/resources/names';
import { resolveNetworkName } from '@quorate/core/resources/references';
import { LOCAL_POOL } from '@quorate/core/storage/pool-types';
import { isDefaultNetwork } from '../../resources/definitions/network';
import type { PlanContext, Reference } from '../kind-handler';

/** Runs `check`, and attributes its AppError to a field. */
export const atField = <T>(fieldPath: FieldPath, check: () => T): T => {
  try {
    return check();
  } catch (error) {
    throw toFieldError(fieldPath, error);
  }
};

/** Attributes an AppError to a field. Other errors, and the error of a budget, concern the whole request. */
export const toFieldError = (fieldPath: FieldPath, error: unknown): unknown =>
  isAppError(error) && error.data.budget === undefined
    ? new AppError(error.code, { message: error.message, hint: error.hint, data: { fieldPath }, cause: error })
    : error;

/** Returns the spec of a resource in the manifest, or else in the cluster. */
export const findSpec = <Kind extends ManifestKind>({ desired, existing }: PlanContext, kind: Kind, name: string) =>
  (desired(kind).get(name) ?? existing(kind).get(name))?.spec;

/** Returns the full name of the network that a resource in `project` names. Throws `NOT_FOUND` for another project. */
export const toFullNetworkName = (name: string, project: string, context: PlanContext): string =>
  resolveNetworkName(name, project, (fullName) => findSpec(context, 'Network', fullName)?.type);

/** Like `toFullNetworkName`, for an image. The name of a catalog image is kept. */
export const toFullImageName = (name: string, project: string, context: PlanContext): string =>
  isCatalogImageName(name) ? name : resolveImageName(name, project, (fullName) => findSpec(context, 'Image', fullName));

/** Returns the shortest name under which a VM in `project` finds an image. An image of the project hides a public image. */
export const toShortImageName = (fullName: string | undefined, project: string, context: PlanContext) => {
  if (fullName === undefined) return undefined;
  const isHidden = findSpec(context, 'Image', `${fullName}@${project}`) !== undefined;
  return isHidden ? `${fullName}@${DEFAULT_PROJECT}` : getLocalName(fullName, 'image');
};

/** Returns the reference in a field, or nothing if the field is empty or names something that always exists. */
export const referTo = (kind: ManifestKind, name: string | undefined, path: FieldPath): Reference[] => {
  if (name === undefined || (kind === 'Image' && isCatalogImageName(name))) return [];
  if (kind === 'StoragePool' && name === LOCAL_POOL) return [];
  return kind === 'Network' && isDefaultNetwork(name) ? [] : [{ kind, name, path }];
};
