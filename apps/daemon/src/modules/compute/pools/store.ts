/**
 * Stores the records of storage pools, their last scans, and images. The built-in pool and the built-in image have no
 * record.
 */
import { Sha256Schema } from '@quorate/core/api/files';
import { ImageFormatSchema } from '@quorate/core/api/images';
import { PoolLocationSchema } from '@quorate/core/compute/vm';
import type { Compare, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd } from '../../../platform/store/records';

/** A storage pool. `locksHold` says whether file locks work across its nodes, and is null if that was not tested. */
const PoolRecordSchema = z.object({
  v: z.literal(1),
  place: PoolLocationSchema,
  nodes: z.array(z.string()),
  isShared: z.boolean(),
  locksHold: z.boolean().nullable(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type PoolRecord = z.infer<typeof PoolRecordSchema>;
export const poolCodec = createCodec(PoolRecordSchema);

/**
 * The last scan of one directory. `strangers` lists the volumes without an owner. `jobId` lets a later attempt of the
 * same job reuse the result.
 */
const ScanRecordSchema = z.object({
  v: z.literal(1),
  pool: z.string(),
  node: z.string().nullable(),
  jobId: z.string(),
  at: z.string(),
  strangers: z.array(z.string()),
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
  name: z.string(),
  phase: z.enum(['importing', 'ready', 'deleting']),
  sha256: Sha256Schema,
  file: z.string(),
  url: z.string().nullable(),
  content: z
    .object({ format: ImageFormatSchema, sizeBytes: z.number(), virtualBytes: z.number().nullable() })
    .nullable(),
  jobId: z.string(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type ImageRecord = z.infer<typeof ImageRecordSchema>;
export const imageCodec = createCodec(ImageRecordSchema);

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

/** Creates the stores of pool, scan and image records. */
export const createPoolsStore = (etcd: RecordsEtcd) => ({
  pools: createRecordStore(etcd, { schema: PoolRecordSchema, kind: 'compute/pools' }),
  scans: createRecordStore(etcd, { schema: ScanRecordSchema, kind: 'compute/scans' }),
  images: createRecordStore(etcd, { schema: ImageRecordSchema, kind: 'compute/images' }),
});
export type PoolsStore = ReturnType<typeof createPoolsStore>;

/** Returns the ID of a directory's scan record. */
export const toScanId = ({ pool, node }: Pick<ScanRecord, 'pool' | 'node'>): string =>
  node === null ? pool : `${pool}@${node}`;

/** Returns the names of the images whose content is stored in this file. */
export const imagesUsingFile = async (
  etcd: Parameters<typeof createPoolsStore>[0],
  file: string,
  signal: AbortSignal,
): Promise<readonly string[]> =>
  (await createPoolsStore(etcd).images.all(signal)).flatMap(({ value }) => (value.file === file ? [value.name] : []));
