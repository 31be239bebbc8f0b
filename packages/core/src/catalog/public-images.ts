/** Decides which images all projects can use, and resolves the image names that a project refers to. */

import { TINY_IMAGE } from '../api/images';
import { DEFAULT_PROJECT } from '../resources/metadata';
import { toFullName } from '../resources/names';
import { resolveReference } from '../resources/references';
import { isBuildName } from './catalogs';

/** Returns true if all projects can use an image: the built-in image, a catalog image, or an image marked as public. */
export const isPublicImage = (image: { readonly name: string; readonly isPublic?: boolean | undefined }): boolean =>
  image.isPublic === true || image.name === TINY_IMAGE || isBuildName(image.name);

/**
 * Returns the full name of an image in `project`, or of the public image with that name if the project has no such
 * image. `NAME@default` always selects the public image. Throws like `resolveReference`.
 *
 * @param findImage - Returns the image with a full name, or undefined if the image has no record.
 */
export const resolveImageName = (
  name: string,
  project: string,
  findImage: (fullName: string) => { readonly isPublic?: boolean | undefined } | undefined,
): string => {
  const shared = toFullName(name, DEFAULT_PROJECT, 'image');
  const own = toFullName(name, project, 'image');
  const hasOwnImage = own !== shared && findImage(own) !== undefined;
  const isPublic = isPublicImage({ name: shared, isPublic: findImage(shared)?.isPublic });
  return isPublic && !hasOwnImage ? shared : resolveReference(name, project, 'image');
};
