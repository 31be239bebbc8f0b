/**
 * Stores the records of storage pools, their last scans, and images. The built-in pool and the built-in image have no
 * record.
 */

import { type ImageSpec, imageKind, toSpecDefaults } from '@quorate/core/api/images';
import { type Pool, poolKind } from '@quorate/core/api/pools';
import { CephDaemonsSchema } from '@quorate/core/storage/rbd';
import { Sha256Schema } from '@quorate/core/text/checksums';
import { ImageDefaultsSchema, ImageFormatSchema, SourceFormatSchema } from '@quorate/core/vms/image';
import { PoolLocationSchema, VolumeSchema } from '@quorate/core/vms/vm';
import type { Compare, Op } from '@quorate/etcd/api';
import * as z from 'zod';
import {
  ClusterRecordSchema,
  ProjectRecordSchema,
  type ResourceDefinition,
  type Resources,
} from '../../../platform/resources/resource-store';
import { keysForKind } from '../../../platform/store/keys';
import { createRecords, type RecordsEtcd } from '../../../platform/store/records';

/**
 * A storage pool. `supportsLocks` says whether file locks work across its nodes, and is null if that was not tested.
 */
const PoolRecordSchema = ClusterRecordSchema.extend({
  place: PoolLocationSchema,
  nodes: z.array(z.string()),
  isShared: z.boolean(),
  /** True for at most one pool, which new VMs use unless they name another. */
  isDefault: z.boolean().optional(),
  supportsLocks: z.boolean().nullable(),
  /** The NFS export that Quorate mounts at the pool's path on every node. Absent if the user mounts the directory. */
  nfsSource: z.string().optional(),
  /** The Ceph cluster of an RBD pool. `fsid` is that cluster's ID. */
  ceph: z.object({ fsid: z.string(), monitors: z.array(z.string()), user: z.string() }).optional(),
  /** Where the daemons of an RBD pool's cluster listen. Guests must not reach these endpoints. */
  cephDaemons: CephDaemonsSchema.optional(),
  /** The cephx key of an RBD pool, encrypted with the cluster key. */
  encryptedSecret: z.string().optional(),
});
export type PoolRecord = z.infer<typeof PoolRecordSchema>;

/** The nodes on which the last check found the pool unusable, and the nodes that did not respond. */
const PoolReportSchema = z.object({ unusableNodes: z.array(z.string()), unreachableNodes: z.array(z.string()) });
export type PoolReport = z.infer<typeof PoolReportSchema>;

/** The pool `local` has neither a path nor a list of nodes in its spec, because it exists on every node. */
export const getPoolSpec = ({ place: { type, path }, nodes, isShared, isDefault, ceph }: PoolRecord): Pool['spec'] => ({
  type,
  ...(path !== null && { path }),
  ...(ceph && { ceph: { monitors: ceph.monitors, user: ceph.user } }),
  ...(path !== null && nodes.length > 0 && { nodes }),
  shared: isShared,
  ...(isDefault && { default: true }),
});

export const poolResource: ResourceDefinition<PoolRecord, PoolReport, never> & { readonly kind: typeof poolKind } = {
  kind: poolKind,
  schema: PoolRecordSchema,
  reportSchema: PoolReportSchema,
  getIdentity: (record) => record,
  getSpec: getPoolSpec,
  indexes: {},
};

/**
 * The last scan of one directory. `unknownVolumes` lists the volumes without an owner. `jobId` lets a later attempt of
 * the same job reuse the result.
 */
// @stored etcd/compute/scans
export const ScanRecordSchema = z.object({
  v: z.literal(1),
  pool: z.string(),
  node: z.string().nullable(),
  jobId: z.string(),
  at: z.string(),
  unknownVolumes: z.array(z.string()),
  discovered: z.array(z.string()),
  missing: z.array(z.string()),
});
export type ScanRecord = z.infer<typeof ScanRecordSchema>;

/**
 * An image. `content` is null until the image has been inspected. `jobId` is its latest job, and no other job may
 * change it.
 */
const ImageRecordSchema = ProjectRecordSchema.extend({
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
  /** The disk from which the image was saved. `project` is that of the VM at the time of the request. */
  disk: z.object({ vm: z.string(), project: z.string(), node: z.string(), volume: VolumeSchema }).optional(),
  /** Present if a client uploads the source. `node` is the node on which the job's latest attempt receives it. */
  upload: z.object({ sizeBytes: z.number(), resumeKey: z.string().optional(), node: z.string().optional() }).optional(),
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
});
export type ImageRecord = z.infer<typeof ImageRecordSchema>;

const getSource = ({ disk, url, file, range, sha256, sha512, declaredFormat }: ImageRecord): ImageSpec => {
  if (disk !== undefined) return { vm: disk.vm };
  const location = url === null ? { file: file ?? undefined, offset: range?.offset, length: range?.length } : { url };
  return { ...location, sha256: sha256 ?? undefined, sha512, format: declaredFormat };
};

/** After the import, the spec includes the checksum and the defaults that the import has determined. */
export const getImageSpec = (record: ImageRecord): ImageSpec => ({
  ...getSource(record),
  isPublic: record.isPublic || undefined,
  defaults: record.defaults && toSpecDefaults(record.defaults),
});

export const imageResource: ResourceDefinition<ImageRecord, never, 'file'> & { readonly kind: typeof imageKind } = {
  kind: imageKind,
  schema: ImageRecordSchema,
  reportSchema: z.never(),
  getIdentity: (record) => record,
  getSpec: getImageSpec,
  indexes: { file: ({ file }) => (file === null ? [] : [file]) },
};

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
    modify: records.modify,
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
  pools: resources.of(poolResource),
  scans: createRecordStore(resources.etcd, { schema: ScanRecordSchema, kind: 'compute/scans' }),
  images: resources.of(imageResource),
});
export type PoolsStore = ReturnType<typeof createPoolsStore>;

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
