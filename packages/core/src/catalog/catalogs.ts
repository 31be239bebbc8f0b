/**
 * Combines the built-in catalogs with those of the cluster and with the downloaded builds. A build is an ordinary image
 * whose name is derived from its checksum, so concurrent downloads of one build are the same import.
 */
import { CATALOG_ARCHITECTURES, type Catalog, type CatalogArch, type CatalogEntry } from '../api/image-catalogs';
import { BUILT_IN_CATALOGS } from './built-in-catalogs';

/** What an administrator has stored for one catalog. A null `url` means the URL of the built-in catalog. */
export type CustomCatalog = {
  readonly name: string;
  readonly url: string | null;
  readonly images: readonly CatalogEntry[];
};
type ReadyImage = { readonly name: string; readonly createdAt: string };

const CHECKSUM_DIGITS = 8;
const BUILD_NAME = new RegExp(`^(.+-(?:${CATALOG_ARCHITECTURES.join('|')}))-[0-9a-f]{${CHECKSUM_DIGITS}}$`);

const toBuildPrefix = (name: string, arch: CatalogArch): string => `${name.replace('/', '-')}-${arch}`;

/** Returns the image name of one build of a catalog image, such as `debian-13-x86_64-1a2b3c4d`. */
export const toBuildName = (name: string, arch: CatalogArch, digest: string): string =>
  `${toBuildPrefix(name, arch)}-${digest.slice(0, CHECKSUM_DIGITS)}`;

/** Returns true if an image name has the form that is reserved for the builds of catalog images. */
export const isBuildName = (name: string): boolean => BUILD_NAME.test(name);

/** Returns the catalog image to which a build belongs, such as `debian/13`, or null for any other image. */
export const toCatalogImageName = (name: string): string | null => {
  const prefix = BUILD_NAME.exec(name)?.[1];
  return prefix === undefined ? null : prefix.slice(0, prefix.lastIndexOf('-')).replace('-', '/');
};

/** Returns all catalogs, with the built-in ones first. `readyImages` are the images that VMs can use, oldest first. */
export const mergeCatalogs = (customs: readonly CustomCatalog[], readyImages: readonly ReadyImage[]): Catalog[] => {
  const latestBuilds = new Map(readyImages.map((image) => [BUILD_NAME.exec(image.name)?.[1], image]));
  const listBuilds = (name: string) =>
    CATALOG_ARCHITECTURES.flatMap((arch) => {
      const build = latestBuilds.get(toBuildPrefix(name, arch));
      return build === undefined ? [] : [{ arch, image: build.name, downloadedAt: build.createdAt }];
    });
  return [...new Set([...BUILT_IN_CATALOGS, ...customs].map(({ name }) => name))].map((name) => {
    const builtIn = BUILT_IN_CATALOGS.find((catalog) => catalog.name === name);
    const { url = null, images: added = [] } = customs.find((catalog) => catalog.name === name) ?? {};
    const kept = builtIn?.images.filter((entry) => !added.some(({ version }) => version === entry.version)) ?? [];
    const images = [...added, ...kept].map((entry) => {
      const imageName = `${name}/${entry.version}`;
      return { ...entry, name: imageName, isBuiltIn: kept.includes(entry), builds: listBuilds(imageName) };
    });
    return { name, url: (url ?? builtIn?.url ?? '').replace(/\/?$/, '/'), builtInUrl: builtIn?.url ?? null, images };
  });
};
