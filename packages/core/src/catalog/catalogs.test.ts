import { describe, expect, it } from 'vitest';
import { CatalogEntrySchema, SetCatalogInputSchema } from '../api/image-catalogs';
import { ImageNameSchema } from '../vms/image';
import { BUILT_IN_CATALOGS } from './built-in-catalogs';
import { mergeCatalogs, toBuildName } from './catalogs';

const source = { files: ['base.qcow2'], checksums: 'SHA256SUMS' };
const entry = { version: '13', title: 'Custom', sources: { x86_64: source } };

describe('image catalogs', () => {
  it('has built-in catalogs that are valid, use HTTPS and cover both architectures', () => {
    for (const catalog of BUILT_IN_CATALOGS) {
      expect(SetCatalogInputSchema.parse(catalog).url).toMatch(/^https:.*\/$/);
      for (const { sources } of catalog.images) expect(Object.keys(sources)).toEqual(['x86_64', 'aarch64']);
    }
  });

  it('applies a mirror and custom images to a built-in catalog', () => {
    const custom = { name: 'debian', url: 'https://mirror.example/debian', images: [CatalogEntrySchema.parse(entry)] };
    expect(mergeCatalogs([custom], [])[0]).toMatchObject({
      url: 'https://mirror.example/debian/',
      builtInUrl: 'https://cloud.debian.org/images/cloud/',
      images: [
        { name: 'debian/13', title: 'Custom', isBuiltIn: false },
        { name: 'debian/12', isBuiltIn: true },
      ],
    });
  });

  it('uses the build that was downloaded last, whatever its date is', () => {
    const images = [
      { name: 'debian-13-x86_64-aaaaaaaa', createdAt: '2026-02-01T00:00:00Z' },
      { name: 'debian-13-x86_64-bbbbbbbb', createdAt: '2026-01-01T00:00:00Z' },
      { name: 'debian-13', createdAt: '2026-03-01T00:00:00Z' },
    ];
    expect(mergeCatalogs([], images)[0]?.images.map(({ builds }) => builds)).toMatchObject([
      [{ arch: 'x86_64', image: 'debian-13-x86_64-bbbbbbbb' }],
      [],
    ]);
  });

  it('gives the longest catalog name and version a valid image name', () => {
    const name = toBuildName(`${'a'.repeat(16)}/${'1'.repeat(24)}`, 'aarch64', 'f'.repeat(128));
    expect(ImageNameSchema.parse(name)).toBe(name);
  });

  it.each([
    { url: 'https://user:secret@mirror.example/' },
    { url: 'https://mirror.example/?token=secret' },
    { url: 'file:///srv/images/' },
    { images: [entry, entry] },
    { images: [{ ...entry, sources: {} }] },
    { images: [{ ...entry, sources: { x86_64: { ...source, directory: '../' } } }] },
    { images: [{ ...entry, sources: { x86_64: { ...source, files: ['(a|b)'] } } }] },
  ])('rejects the catalog %j', (fields) => {
    expect(SetCatalogInputSchema.safeParse({ name: 'corp', ...fields }).success).toBe(false);
  });
});
