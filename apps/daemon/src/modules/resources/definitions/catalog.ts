/** Stores custom image catalogs, and the changes that administrators have made to the built-in catalogs. */
import { CatalogEntrySchema, CatalogNameSchema } from '@quorate/core/api/image-catalogs';
import * as z from 'zod';
import { createCodec, type RecordsEtcd } from '../../../platform/store/records';
import { createRecordStore } from './pool';

// @stored etcd/compute/catalogs
export const CatalogRecordSchema = z.object({
  v: z.literal(1),
  name: CatalogNameSchema,
  /** The manifest set that created the record and may prune it. */
  createdBySet: z.string().optional(),
  /** Null for a built-in catalog without a mirror. */
  url: z.string().nullable(),
  // Unlike a request, a record may have fields that a later version has added.
  images: z.array(
    z.object({
      ...CatalogEntrySchema.shape,
      sources: z.record(
        z.string(),
        z.object({ directory: z.string(), files: z.array(z.string()), checksums: z.string() }),
      ),
    }),
  ),
});
export const catalogCodec = createCodec(CatalogRecordSchema);

export const createCatalogsStore = (etcd: RecordsEtcd) =>
  createRecordStore(etcd, { schema: CatalogRecordSchema, kind: 'compute/catalogs' });
