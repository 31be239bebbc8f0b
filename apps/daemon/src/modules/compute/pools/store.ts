/** Records of storage pools, of what their last scan saw, and of images. Those that are built in have none. */
import { Sha256Schema } from '@quorate/core/api/files';
import { ImageFormatSchema } from '@quorate/core/api/images';
import { PoolPlaceSchema } from '@quorate/core/compute/vm';
import type { Compare, Op } from '@quorate/etcd/api';
import { z } from 'zod';
import { keysIn } from '../../../platform/store/keys';
import { createCodec, createRecords, type RecordsEtcd } from '../../../platform/store/records';

const PoolRowSchema = z.object({
  v: z.literal(1),
  place: PoolPlaceSchema,
  nodes: z.array(z.string()),
  isShared: z.boolean(),
  locksHold: z.boolean().nullable(),
  createdAt: z.string(),
  createdBy: z.string(),
});
export type PoolRow = z.infer<typeof PoolRowSchema>;
export const poolCodec = createCodec(PoolRowSchema);

/** Of one directory. `strangers`: the volumes that were nobody's. `jobId`: an attempt that finds its own scan here tells that one. */
const ScanRowSchema = z.object({
  v: z.literal(1),
  pool: z.string(),
  node: z.string().nullable(),
  jobId: z.string(),
  at: z.string(),
  strangers: z.array(z.string()),
  appeared: z.array(z.string()),
  missing: z.array(z.string()),
});
export type ScanRow = z.infer<typeof ScanRowSchema>;

/** `content`: null until it is inspected. `jobId`: the newest job for it; no other may change it. */
const ImageRowSchema = z.object({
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
export type ImageRow = z.infer<typeof ImageRowSchema>;
export const imageCodec = createCodec(ImageRowSchema);

/** Reads of one kind of record, and parts of transactions. */
export const recordsOf = <S extends z.ZodType>(
  etcd: RecordsEtcd,
  { schema, kind }: { readonly schema: S; readonly kind: Parameters<typeof keysIn>[0] },
) => {
  const { prefix, keyOf } = keysIn(kind);
  const records = createRecords(etcd, { schema, prefix, keyOf });
  return {
    /** Throws RECORD_UNREADABLE. */
    get: (id: string, signal: AbortSignal) => records.get(id, { signal }),
    /** Those that can be read. */
    all: async (signal: AbortSignal) => (await records.list({ signal })).records,
    /** 0: there is none. */
    unchanged: (id: string, equals: bigint): Compare => ({ kind: 'mod-revision', key: keyOf(id), equals }),
    put: (id: string, row: z.output<S>): Op => ({ kind: 'put', key: keyOf(id), value: records.codec.encode(row) }),
    remove: (id: string): Op => ({ kind: 'delete', key: keyOf(id) }),
  };
};

export const createPoolsStore = (etcd: RecordsEtcd) => ({
  pools: recordsOf(etcd, { schema: PoolRowSchema, kind: 'compute/pools' }),
  scans: recordsOf(etcd, { schema: ScanRowSchema, kind: 'compute/scans' }),
  images: recordsOf(etcd, { schema: ImageRowSchema, kind: 'compute/images' }),
});
export type PoolsStore = ReturnType<typeof createPoolsStore>;

export const scanIdOf = ({ pool, node }: Pick<ScanRow, 'pool' | 'node'>): string =>
  node === null ? pool : `${pool}@${node}`;

/** Returns the names of the images whose content is stored in this file. */
export const imagesUsingFile = async (
  etcd: Parameters<typeof createPoolsStore>[0],
  file: string,
  signal: AbortSignal,
): Promise<readonly string[]> =>
  (await createPoolsStore(etcd).images.all(signal)).flatMap(({ value }) => (value.file === file ? [value.name] : []));
