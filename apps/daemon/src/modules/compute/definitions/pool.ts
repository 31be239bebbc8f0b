/**
 * Stores the records of storage pools, their last scans, and images. The built-in pool and the built-in image have no
 * record.
 */
import { Sha256Schema } from '@quorate/core/api/files';
import { ImageDefaultsSchema, ImageFormatSchema, SourceFormatSchema } from '@quorate/core/api/images';
import { PoolSchema } from '@quorate/core/api/pools';
import { CephDaemonsSchema } from '@quorate/core/compute/rbd';
import { PoolLocationSchema, VolumeSchema } from '@quorate/core/compute/vm';
import type { Compare, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import {
  type ResourceDefinition,
  type Resources,
  StoredMetadataSchema,
} from '../../../platform/resources/resource-store';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd } from '../../../platform/store/records';

/**
 * A storage pool. `supportsLocks` says whether file locks work across its nodes, and is null if that was not tested.
 */
const PoolRecordSchema = z.object({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  place: PoolLocationSchema,
  nodes: z.array(z.string()),
  isShared: z.boolean(),
  supportsLocks: z.boolean().nullable(),
  ceph: PoolSchema.shape.ceph,
  /** Where the daemons of an RBD pool's cluster listen. Guests must not reach these endpoints. */
  cephDaemons: CephDaemonsSchema.optional(),
  /** The cephx key of an RBD pool, encrypted with the cluster key. */
  encryptedSecret: z.string().optional(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type PoolRecord = z.infer<typeof PoolRecordSchema>;
export const poolCodec = createCodec(PoolRecordSchema);

/** The nodes on which the last check found the pool unusable, and the nodes that did not respond. */
const PoolReportSchema = z.object({ unusableNodes: z.array(z.string()), unreachableNodes: z.array(z.string()) });
export type PoolReport = z.infer<typeof PoolReportSchema>;

/** The definition of storage pools for the generic resource store. */
export const poolResource = {
  kind: 'pools',
  schema: PoolRecordSchema,
  reportSchema: PoolReportSchema,
  getName: ({ place }) => place.name,
  getSpec: ({ place: { type, path }, nodes, isShared, ceph }) => ({
    type,
    path,
    nodes,
    isShared,
    ...(ceph && { ceph }),
  }),
  indexes: {},
} satisfies ResourceDefinition<PoolRecord, PoolReport, never>;

/**
 * The last scan of one directory. `unknownVolumes` lists the volumes without an owner. `jobId` lets a later attempt of
 * the same job reuse the result.
 */
const ScanRecordSchema = z.object({
  v: z.literal(1),
  pool: z.string(),
  node: z.string().nullable(),
  jobId: z.string(),
  at: z.string(),
  unknownVolumes: z.array(z.string()),
  appeared: z.array(z.string()),
  missing: z.array(z.string()),
});
export type ScanRecord = z.infer<typeof ScanRecordSchema>;

/**
 * An image. `content` is null until the image has been inspected. `jobId` is its latest job, and no other job may
 * change it.
 */
const ImageRecordSchema = z.object({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  name: z.string(),
  phase: z.enum(['importing', 'ready', 'deleting']),
  /** The checksum of the source. It is null during an import that was requested without it. */
  sha256: Sha256Schema.nullable(),
  sha512: z.string().optional(),
  /** The checksum of the base image. It is absent if a replica imported the image, which keeps the file as it is. */
  baseSha256: Sha256Schema.optional(),
  /** The replicated file that contains the source, or null if the cluster does not keep the source. */
  file: z.string().nullable(),
  /** The part of the file that is the source, in bytes. */
  range: z.object({ fileSha256: Sha256Schema, offset: z.number(), length: z.number() }).optional(),
  /** The URL of the source, without credentials and query string. `isUrlComplete` means that it had neither. */
  url: z.string().nullable(),
  isUrlComplete: z.boolean().optional(),
  /** The disk from which the image was saved. */
  disk: z.object({ vm: z.string(), node: z.string(), volume: VolumeSchema }).optional(),
  declaredFormat: SourceFormatSchema.optional(),
  /** Where the request asked for the first copy. */
  target: z.object({ node: z.string().optional(), pool: z.string().optional() }).optional(),
  content: z
    .object({ format: ImageFormatSchema, sizeBytes: z.number(), virtualBytes: z.number().nullable() })
    .nullable(),
  defaults: ImageDefaultsSchema.optional(),
  /** Read it with `isPublicImage`, because catalog images are public without this field. */
  isPublic: z.boolean().optional(),
  jobId: z.string(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type ImageRecord = z.infer<typeof ImageRecordSchema>;
export const imageCodec = createCodec(ImageRecordSchema);

/** The definition of images for the generic resource store. */
export const imageResource = {
  kind: 'images',
  schema: ImageRecordSchema,
  reportSchema: z.never(),
  getName: ({ name }) => name,
  getSpec: ({ sha256, file, url }) => ({ sha256, file, url }),
  indexes: { file: ({ file }) => (file === null ? [] : [file]) },
} satisfies ResourceDefinition<ImageRecord, never, 'file'>;

/** Creates the reads and the transaction parts for one kind of record. */
export const createRecordStore = <S extends z.ZodType>(
  etcd: RecordsEtcd,
  { schema, kind }: { readonly schema: S; readonly kind: Parameters<typeof keysForKind>[0] },
) => {
  const { prefix, getKey } = keysForKind(kind);
  const records = createRecords(etcd, { schema, prefix, getKey });
  return {
    /** Reads one record. Throws `RECORD_UNREADABLE`. */
    get: (id: string, signal: AbortSignal) => records.get(id, { signal }),
    /** Returns all readable records. */
    all: async (signal: AbortSignal) => (await records.list({ signal })).records,
    /** Returns all readable records, and a comparison that fails once another record has been created. */
    listForInsert: async (signal: AbortSignal) => {
      const { revision } = await etcd.range({ prefix, limit: 1 }, { signal });
      const { records: listed } = await records.list({ signal });
      return { records: listed, noneAdded: { kind: 'none-created-after', prefix, revision } satisfies Compare };
    },
    /** Compares a record's revision. A revision of 0 means that the record must not exist. */
    unchanged: (id: string, equals: bigint): Compare => ({ kind: 'mod-revision', key: getKey(id), equals }),
    put: (id: string, record: z.output<S>): Op => ({
      kind: 'put',
      key: getKey(id),
      value: records.codec.encode(record),
    }),
    remove: (id: string): Op => ({ kind: 'delete', key: getKey(id) }),
  };
};

/** Returns the stores of pools, scans and images. */
export const createPoolsStore = (resources: Resources) => ({
  pools: resources.of<PoolRecord, PoolReport, never>(poolResource),
  scans: createRecordStore(resources.etcd, { schema: ScanRecordSchema, kind: 'compute/scans' }),
  images: resources.of<ImageRecord, never, 'file'>(imageResource),
});
export type PoolsStore = ReturnType<typeof createPoolsStore>;

/** Returns the ID of a directory's scan record. */
export const toScanId = ({ pool, node }: Pick<ScanRecord, 'pool' | 'node'>): string =>
  node === null ? pool : `${pool}@${node}`;

/** Returns the names of the images whose content is stored in this file. */
export const imagesUsingFile = async (
  resources: Resources,
  file: string,
  signal: AbortSignal,
): Promise<readonly string[]> =>
  (await createPoolsStore(resources).images.read(signal))
    .find('file', file)
    .map(({ name }) => name)
    .sort();
