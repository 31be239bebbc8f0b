/** The official cloud images that every cluster knows. Each catalog follows the layout of its publisher's server. */

import type { CatalogArch, CatalogEntry, CatalogSource } from '../api/image-catalogs';
import { GIB } from '../units';

/** A catalog without the state of its downloads. `url` ends with a slash. */
export type CatalogDefinition = {
  readonly name: string;
  readonly url: string;
  readonly images: readonly CatalogEntry[];
};

const DEBIAN_ARCH = { x86_64: 'amd64', aarch64: 'arm64' } as const;

const forEachArch = (getSource: (arch: CatalogArch) => CatalogSource): CatalogEntry['sources'] => ({
  x86_64: getSource('x86_64'),
  aarch64: getSource('aarch64'),
});

/** Uses the "generic" variant, because the kernel of "genericcloud" has no drivers for SATA and emulated NICs. */
const debian = (version: string, codename: string): CatalogEntry => ({
  version,
  title: `Debian ${version} (${codename})`,
  defaults: { user: 'debian', cpus: 1, memoryBytes: GIB, diskBytes: 10 * GIB },
  sources: forEachArch((arch) => ({
    directory: `${codename}/latest/`,
    files: [`debian-${version}-generic-${DEBIAN_ARCH[arch]}.qcow2`],
    checksums: 'SHA512SUMS',
  })),
});

const ubuntu = (version: string, codename: string): CatalogEntry => ({
  version,
  title: `Ubuntu ${version} LTS (${codename})`,
  defaults: { user: 'ubuntu', cpus: 2, memoryBytes: 2 * GIB, diskBytes: 10 * GIB },
  sources: forEachArch((arch) => ({
    directory: `releases/${codename}/release/`,
    files: [`ubuntu-${version}-server-cloudimg-${DEBIAN_ARCH[arch]}.img`],
    checksums: 'SHA256SUMS',
  })),
});

/** `compose` is the build that Fedora released. It is part of the name of the checksum file, and never changes. */
const fedora = (version: string, compose: string): CatalogEntry => ({
  version,
  title: `Fedora ${version} Cloud`,
  defaults: { user: 'fedora', cpus: 2, memoryBytes: 2 * GIB, diskBytes: 10 * GIB },
  sources: forEachArch((arch) => ({
    directory: `releases/${version}/Cloud/${arch}/images/`,
    files: [`Fedora-Cloud-Base-Generic-${version}-*.${arch}.qcow2`],
    checksums: `Fedora-Cloud-${version}-${compose}-${arch}-CHECKSUM`,
  })),
});

const almaLinux = (version: string): CatalogEntry => ({
  version,
  title: `AlmaLinux ${version}`,
  defaults: { user: 'almalinux', cpus: 2, memoryBytes: 2 * GIB, diskBytes: 20 * GIB },
  sources: forEachArch((arch) => ({
    directory: `${version}/cloud/${arch}/images/`,
    files: [`AlmaLinux-${version}-GenericCloud-latest.${arch}.qcow2`],
    checksums: 'CHECKSUM',
  })),
});

const rocky = (version: string): CatalogEntry => ({
  version,
  title: `Rocky Linux ${version}`,
  defaults: { user: 'rocky', cpus: 2, memoryBytes: 2 * GIB, diskBytes: 20 * GIB },
  sources: forEachArch((arch) => ({
    directory: `${version}/images/${arch}/`,
    files: [`Rocky-${version}-GenericCloud-Base.latest.${arch}.qcow2`],
    checksums: 'CHECKSUM',
  })),
});

/** Alpine has no name for its latest build, and has changed its file names within a release. */
const alpine = (version: string): CatalogEntry => ({
  version,
  title: `Alpine Linux ${version}`,
  defaults: { user: 'alpine', cpus: 1, memoryBytes: GIB / 2, diskBytes: 4 * GIB },
  sources: forEachArch((arch) => {
    const withFirmware = `alpine-${version}.*-${arch}-${arch === 'x86_64' ? 'bios' : 'uefi'}-cloudinit-r*.qcow2`;
    return {
      directory: `v${version}/releases/cloud/`,
      files: [`alpine-${version}.*-${arch}-cloudinit-r*.qcow2`, withFirmware, `generic_${withFirmware}`],
      checksums: '{file}.sha512',
    };
  }),
});

/** The built-in catalogs. The latest release of each is first. */
export const BUILT_IN_CATALOGS: readonly CatalogDefinition[] = [
  {
    name: 'debian',
    url: 'https://cloud.debian.org/images/cloud/',
    images: [debian('13', 'trixie'), debian('12', 'bookworm')],
  },
  {
    name: 'ubuntu',
    url: 'https://cloud-images.ubuntu.com/',
    images: [ubuntu('26.04', 'resolute'), ubuntu('24.04', 'noble'), ubuntu('22.04', 'jammy')],
  },
  // download.fedoraproject.org would redirect to a third party's mirror, which must not supply the checksums.
  {
    name: 'fedora',
    url: 'https://dl.fedoraproject.org/pub/fedora/linux/',
    images: [fedora('45', '1.4'), fedora('44', '1.7')],
  },
  { name: 'almalinux', url: 'https://repo.almalinux.org/almalinux/', images: [almaLinux('10'), almaLinux('9')] },
  { name: 'rocky', url: 'https://dl.rockylinux.org/pub/rocky/', images: [rocky('10'), rocky('9')] },
  { name: 'alpine', url: 'https://dl-cdn.alpinelinux.org/alpine/', images: [alpine('3.24'), alpine('3.23')] },
];
