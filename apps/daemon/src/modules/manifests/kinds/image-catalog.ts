import { BUILT_IN_CATALOGS } from '@quorate/core/catalog/built-in-catalogs';
import { createCatalogsStore } from '../../resources/definitions/catalog';
import { type Described, fieldError, type KindHandler } from '../kind-handler';

const findBuiltInUrl = (name: string) => BUILT_IN_CATALOGS.find((catalog) => catalog.name === name)?.url;

const setCatalog = ({ name, spec }: Described<'ImageCatalog'>) => [
  { procedure: 'imageCatalogs.set', input: { name, ...spec } },
];

/** The manifest handler for custom catalogs, and for the mirrors and custom images of built-in catalogs. */
export const imageCatalogHandler: KindHandler<'ImageCatalog'> = {
  readProcedure: 'imageCatalogs.list',
  list: async ({ etcd, signal }) =>
    (await createCatalogsStore(etcd).all(signal)).map(({ value: { name, url, images, createdBySet } }) => ({
      name,
      labels: {},
      description: '',
      createdBySet,
      spec: { url: url ?? findBuiltInUrl(name), images },
    })),
  resolve: ({ name, spec, current }) => {
    const url = spec.url ?? current?.spec.url ?? findBuiltInUrl(name);
    if (url === undefined) throw fieldError(['spec', 'url'], 'is required for a custom catalog');
    return { url, images: spec.images ?? [] };
  },
  create: setCatalog,
  update: setCatalog,
  remove: ({ name }) => [{ procedure: 'imageCatalogs.delete', input: { name } }],
};
