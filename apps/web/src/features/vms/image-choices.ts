/** The images that the Create VM page offers: the cluster's own images, and then the images of the catalogs. */
import type { Catalog } from '@quorate/core/api/image-catalogs';
import type { Image } from '@quorate/core/api/images';
import { isBuildName } from '@quorate/core/catalog/catalogs';
import type { ImageDefaults } from '@quorate/core/vms/image';

/** An image that a VM can be created from. A catalog image has no size. */
export type ImageChoice = Pick<Image['status'], 'format'> & {
  readonly name: string;
  readonly sizeBytes?: number | null;
  readonly defaults?: ImageDefaults | undefined;
};
export type LabeledChoice = ImageChoice & {
  readonly label: string;
  /** A few words for the second line of a tile. */
  readonly detail: string;
  /** The name of the image's catalog, or null for an image of the cluster. */
  readonly catalog: string | null;
  readonly needsDownload: boolean;
};

/** A tile of the Create VM page. `selectLabel` names the list of its choices, and is null if it needs no list. */
type ImageTile = {
  readonly id: string;
  readonly label: string;
  readonly logo: string | null;
  readonly selectLabel: string | null;
  readonly choices: readonly LabeledChoice[];
};

/** With more disk images than this, one tile lists all of them. */
const MAX_IMAGE_TILES = 6;
const CATALOG_TITLES = new Map([
  ['debian', 'Debian'],
  ['ubuntu', 'Ubuntu'],
  ['fedora', 'Fedora'],
  ['almalinux', 'AlmaLinux'],
  ['rocky', 'Rocky Linux'],
  ['alpine', 'Alpine Linux'],
]);

const formatLabel = ({ metadata: { fullName: name }, status: { format } }: Image): string => {
  if (name === 'tiny') return 'tiny (minimal boot sector for testing)';
  if (name === 'tiny-linux') return 'tiny-linux (small Linux for testing)';
  return format === 'iso' ? `${name} (installer ISO)` : name;
};

const describeImage = ({ metadata: { fullName: name }, status: { format } }: Image): string => {
  if (name === 'tiny') return 'Test boot sector';
  if (name === 'tiny-linux') return 'Small test Linux';
  return format === 'iso' ? name : 'Custom image';
};

/** Lists the choices. The downloaded builds of a catalog image are represented by that image. */
export const listImageChoices = (images: readonly Image[], catalogs: readonly Catalog[]): LabeledChoice[] => [
  ...images
    .filter(({ metadata, status }) => status.phase === 'ready' && !isBuildName(metadata.fullName))
    // The replica resolves a name in the project first, so a public image with the same local name is not offered.
    .filter(({ metadata }) => !images.some((other) => other.metadata.fullName.startsWith(`${metadata.fullName}@`)))
    .map((image) => ({
      ...image.status,
      name: image.metadata.fullName,
      label: formatLabel(image),
      detail: describeImage(image),
      catalog: null,
      needsDownload: false,
    })),
  ...catalogs.flatMap((catalog) =>
    catalog.images.map(({ name, title, version, defaults, builds }) => ({
      name,
      format: null,
      defaults,
      label: title,
      detail: `Version ${version}`,
      catalog: catalog.name,
      needsDownload: builds.length === 0,
    })),
  ),
];

/** Groups the choices into tiles: the cluster's disk images, each catalog, and the ISO images, which may be none. */
export const groupImageChoices = (choices: readonly LabeledChoice[]): ImageTile[] => {
  const own = choices.filter(({ catalog, format }) => catalog === null && format !== 'iso');
  const ownTiles =
    own.length > MAX_IMAGE_TILES
      ? [{ id: 'images', label: 'Custom image', logo: null, selectLabel: 'Image', choices: own }]
      : own.map((choice) => {
          const { name } = choice;
          return { id: `image ${name}`, label: name, logo: name, selectLabel: null, choices: [choice] };
        });
  const catalogTiles = [...new Set(choices.flatMap(({ catalog }) => catalog ?? []))].map((name) => ({
    id: `catalog ${name}`,
    label: CATALOG_TITLES.get(name) ?? name,
    logo: name,
    selectLabel: 'Version',
    choices: choices.filter(({ catalog }) => catalog === name),
  }));
  const isos = choices.filter(({ format }) => format === 'iso');
  const isoTile = { id: 'iso', label: 'Install from ISO', logo: null, selectLabel: 'ISO image', choices: isos };
  return [...ownTiles, ...catalogTiles, isoTile];
};
