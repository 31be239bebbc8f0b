import { type CustomCatalog, mergeCatalogs } from '@quorate/core/catalog/catalogs';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';
import { defaultJob } from './fake-storage';

/** Creates an in-memory service with the built-in image catalogs. It downloads nothing. */
export const fakeImageCatalogs = (job = defaultJob): ApiServices['imageCatalogs'] => {
  const customs = new Map<string, CustomCatalog>();
  const list = () => mergeCatalogs([...customs.values()], []);
  const throwNotFound = (name: string): never => {
    throw new AppError('NOT_FOUND', { message: `there is no custom catalog or mirror named ${name}` });
  };
  return {
    list: async () => ({ catalogs: list() }),
    set: async ({ name, url = customs.get(name)?.url ?? null, images = customs.get(name)?.images ?? [] }) => {
      customs.set(name, { name, url, images });
      return list().find((catalog) => catalog.name === name) ?? throwNotFound(name);
    },
    remove: async (name) => (customs.delete(name) ? { name } : throwNotFound(name)),
    fetch: async ({ image }) => ({ name: image, jobId: await job('image.fetch', { image }) }),
  };
};
