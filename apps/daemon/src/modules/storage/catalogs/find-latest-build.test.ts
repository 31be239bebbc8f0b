// Checks the built-in catalogs against a local server that has each publisher's paths and checksum format.
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { CatalogArch } from '@quorate/core/api/image-catalogs';
import { mergeCatalogs } from '@quorate/core/catalog/catalogs';
import { downloadText } from '@quorate/kit/download-text';
import type { ExternalPass } from '@quorate/kit/external-gate';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { findLatestBuild } from './find-latest-build';

const sha256 = (file: string) => createHash('sha256').update(file).digest('hex');
const sha512 = (file: string) => createHash('sha512').update(file).digest('hex');
const lines = (files: string[], format: (file: string) => string) => files.map((file) => `${format(file)}\n`).join('');
const bsdLine = (file: string) => `# ${file}: 583335936 bytes\nSHA256 (${file}) = ${sha256(file)}`;

const ALPINE_FILES = [
  'alpine-3.24.9-x86_64-cloudinit-r3.qcow2',
  'alpine-3.24.10-x86_64-cloudinit-r0.qcow2',
  'alpine-3.24.10-x86_64-cloudinit-r1.qcow2',
  'alpine-3.24.11-x86_64-cloudinit-metal-r0.qcow2',
  'alpine-3.24.11-x86_64-tiny-r0.qcow2',
  'generic_alpine-3.24.1-x86_64-bios-cloudinit-r0.qcow2',
  'generic_alpine-3.24.1-aarch64-uefi-cloudinit-r0.qcow2',
  'oci_alpine-3.24.2-aarch64-uefi-cloudinit-r0.qcow2',
];
/** The files by host and path. */
const FILES: Record<string, string> = {
  'cloud.debian.org/images/cloud/trixie/latest/SHA512SUMS': lines(
    ['generic-amd64.json', 'generic-amd64.qcow2', 'generic-arm64.qcow2', 'nocloud-amd64.qcow2'],
    (suffix) => `${sha512(`debian-13-${suffix}`)}  debian-13-${suffix}`,
  ),
  'cloud-images.ubuntu.com/releases/noble/release-20261201/SHA256SUMS': lines(
    ['ubuntu-24.04-server-cloudimg-amd64.ova', 'ubuntu-24.04-server-cloudimg-amd64.img'],
    (file) => `${sha256(file)} *${file}`,
  ),
  'dl.fedoraproject.org/pub/fedora/linux/releases/44/Cloud/aarch64/images/Fedora-Cloud-44-1.7-aarch64-CHECKSUM': [
    '-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n',
    bsdLine('Fedora-Cloud-Base-Generic-44-1.7.aarch64.qcow2'),
    bsdLine('Fedora-Cloud-Base-UEFI-UKI-44-1.7.aarch64.qcow2'),
    '-----BEGIN PGP SIGNATURE-----\n\niQIzBAEBCAAdFiEE\n=AbCd\n-----END PGP SIGNATURE-----\n',
  ].join('\n'),
  'repo.almalinux.org/almalinux/10/cloud/x86_64/images/CHECKSUM': lines(
    ['AlmaLinux-10-GenericCloud-10.1-20260101.0.x86_64.qcow2', 'AlmaLinux-10-GenericCloud-latest.x86_64.qcow2'],
    (file) => `${sha256(file).toUpperCase()}  ${file}\r`,
  ),
  'dl.rockylinux.org/pub/rocky/9/images/x86_64/CHECKSUM': lines(
    ['Rocky-9-GenericCloud-LVM.latest.x86_64.qcow2', 'Rocky-9-GenericCloud-Base.latest.x86_64.qcow2'],
    bsdLine,
  ),
  'dl.rockylinux.org/pub/rocky/10/images/x86_64/CHECKSUM': '<html>Sign in to use this network</html>',
  'dl.rockylinux.org/pub/rocky/10/images/aarch64/CHECKSUM': 'x'.repeat(10_000),
  'dl-cdn.alpinelinux.org/alpine/v3.24/releases/cloud/': lines(
    ALPINE_FILES.flatMap((file) => [file, `${file}.sha512`]),
    (file) => `<a href="${file}">${file.slice(0, 30)}..&gt;</a>`,
  ),
  ...Object.fromEntries(
    ALPINE_FILES.map((file) => [`dl-cdn.alpinelinux.org/alpine/v3.24/releases/cloud/${file}.sha512`, sha512(file)]),
  ),
};
const REDIRECTS: Record<string, string> = {
  'cloud-images.ubuntu.com/releases/noble/release/SHA256SUMS': '../release-20261201/SHA256SUMS',
  'cloud-images.ubuntu.com/releases/jammy/release/SHA256SUMS': 'SHA256SUMS',
};

// The responses have no Content-Length, like the directory listings of real servers.
const server = createServer(({ url = '' }, response) => {
  const location = REDIRECTS[url.slice(1)];
  const body = FILES[url.slice(1)];
  if (location !== undefined) response.writeHead(302, { location });
  else response.writeHead(body === undefined ? 404 : 200).write(body ?? '');
  response.end();
});
beforeAll(() => once(server.listen(0, '127.0.0.1'), 'listening'));
afterAll(() => void server.close());

const find = (name: string, arch: CatalogArch) => {
  const catalog = mergeCatalogs([], []).find((entry) => name.startsWith(`${entry.name}/`));
  const source = catalog?.images.find((image) => image.name === name)?.sources[arch];
  if (catalog === undefined || source === undefined) throw new Error(`${name} is not built in`);
  return findLatestBuild(catalog.url, source, {
    parse: async (parser, input) => parser.parse(input),
    readText: (url) =>
      downloadText({
        url: url.replace('https://', `http://127.0.0.1:${(server.address() as AddressInfo).port}/`),
        maxBytes: 10_000,
        allowLocal: true,
        proxySettings: DIRECT,
        signal: new AbortController().signal as ExternalPass,
      }),
  });
};

describe('findLatestBuild', () => {
  it.each([
    ['debian/13', 'x86_64', 'debian-13-generic-amd64.qcow2', sha512],
    ['debian/13', 'aarch64', 'debian-13-generic-arm64.qcow2', sha512],
    ['ubuntu/24.04', 'x86_64', 'ubuntu-24.04-server-cloudimg-amd64.img', sha256],
    ['fedora/44', 'aarch64', 'Fedora-Cloud-Base-Generic-44-1.7.aarch64.qcow2', sha256],
    ['almalinux/10', 'x86_64', 'AlmaLinux-10-GenericCloud-latest.x86_64.qcow2', sha256],
    ['rocky/9', 'x86_64', 'Rocky-9-GenericCloud-Base.latest.x86_64.qcow2', sha256],
    ['alpine/3.24', 'x86_64', 'alpine-3.24.10-x86_64-cloudinit-r1.qcow2', sha512],
    ['alpine/3.24', 'aarch64', 'generic_alpine-3.24.1-aarch64-uefi-cloudinit-r0.qcow2', sha512],
  ] as const)('finds the file and the checksum of %s for %s', async (name, arch, file, hash) => {
    const { url, digest } = await find(name, arch);
    expect({ file: url.split('/').at(-1), digest }).toEqual({ file, digest: hash(file) });
  });

  it.each([
    ['debian/12', 'x86_64', /bookworm\/latest\/SHA512SUMS responded with status 404/],
    ['ubuntu/24.04', 'aarch64', /lists no file named ubuntu-24.04-server-cloudimg-arm64.img/],
    ['ubuntu/22.04', 'x86_64', /redirects more than 5 times/],
    ['rocky/10', 'x86_64', /lists no file named/],
    ['rocky/10', 'aarch64', /exceeds 10000 bytes/],
  ] as const)('says why the lookup of %s for %s fails', async (name, arch, message) => {
    await expect(find(name, arch)).rejects.toThrow(message);
  });
});

describe('a checksum file', () => {
  const digest = sha256('image');
  const other = sha256('other');
  const lookUp = (checksums: string, text: string) =>
    findLatestBuild(
      'https://example.net/',
      { directory: '', files: ['os.qcow2'], checksums },
      { parse: async (parser, input) => parser.parse(input), readText: async () => text },
    );

  it.each([
    ['{file}.sha256', `${digest}  os-Build6.qcow2\n`],
    ['os.qcow2.sha256', `${digest}  os-Build6.qcow2\n`],
    ['{file}.sha256', `${digest}  -\n`],
    ['{file}.sha256', `\uFEFF${digest.toUpperCase()}\r\n`],
    ['{file}.sha256', `sha256:${digest}`],
    ['{file}.sha256', `SHA2-256(stdin)= ${digest}`],
    ['{file}.sha256', `${digest} *My OS 6.qcow2`],
    ['{file}.DIGESTS', `MD5 (a) = ${'0'.repeat(32)}\nSHA256 (a) = ${digest}\nSHA512 (a) = ${sha512('image')}`],
    ['{file}.sha256', `${other}  os.iso\n${digest}  os.qcow2`],
    ['SHA256SUMS', `${other}  /build/os.iso\n${digest}  /build/os.qcow2`],
    ['SHA256SUMS', `${other}  old/os.qcow2\n${digest}  ./os.qcow2`],
    ['SHA256SUMS', `sha256 (os.qcow2) = ${digest}`],
  ])('named %s can contain %j', async (checksums, text) => {
    expect(await lookUp(checksums, text)).toEqual({ url: 'https://example.net/os.qcow2', digest });
  });

  it.each([
    ['{file}.sha256', `${digest}  a.qcow2\n${other}  b.qcow2`],
    ['{file}.sha256', `${digest}\n${other}`],
    ['SHA256SUMS', `${digest}  os-Build6.qcow2`],
    ['SHA256SUMS', `${digest}  arm/os.qcow2\n${other}  x86/os.qcow2`],
  ])('named %s is ambiguous with %j', async (checksums, text) => {
    await expect(lookUp(checksums, text)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  });
});
