/** The images that the Create VM dialog offers: the cluster's own images, and then the images of the catalogs. */
import type { Catalog } from '@quorate/core/api/image-catalogs';
import type { Image } from '@quorate/core/api/images';
import { isBuildName } from '@quorate/core/catalog/catalogs';
import type { ImageDefaults } from '@quorate/core/compute/image';

/** An image that a VM can be created from. A catalog image has no size. */
export type ImageChoice = Pick<Image['status'], 'format'> & {
  readonly name: string;
  readonly sizeBytes?: number | null;
  readonly defaults?: ImageDefaults | undefined;
};
type LabeledChoice = ImageChoice & {
  readonly label: string;
  readonly group: string;
  readonly needsDownload: boolean;
};

const formatLabel = ({ metadata: { fullName: name }, status: { format } }: Image): string => {
  if (name === 'tiny') return 'tiny (minimal boot sector for testing)';
  if (name === 'tiny-linux') return 'tiny-linux (small Linux for testing)';
  return format === 'iso' ? `${name} (installer ISO)` : name;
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
      group: 'In this cluster',
      needsDownload: false,
    })),
  ...catalogs
    .flatMap((catalog) => catalog.images)
    .map(({ name, title, defaults, builds }) => ({
      name,
      format: null,
      defaults,
      label: title,
      group: 'Catalog',
      needsDownload: builds.length === 0,
    })),
];
