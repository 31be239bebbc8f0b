/** The calls with which replicas have a node receive the content of an imported VM. `jobId` identifies the import. */
import * as z from 'zod';
import { nodeCall, nodeStream } from '../nodes/link';
import { FirmwareVolumeKindSchema } from './firmware';
import { SourceFormatSchema } from './image';
import { MAX_DISKS, VmSpecSchema, VolumeSchema } from './vm';

/** A VM's disks, its UEFI variables and its TPM state. */
export const MAX_IMPORT_PARTS = MAX_DISKS + 2;
export const MAX_PART_BYTES = 64 * 2 ** 40;
/** This much of a compressed VMA file contains its header, in every supported compression. */
export const COMPRESSED_START_BYTES = 512 * 1_024;
/** An import fails if it waits for data and its client sends nothing for this long. */
export const IMPORT_IDLE_TIMEOUT_MS = 10 * 60_000;

const BytesSchema = z.number().int().min(0).max(MAX_PART_BYTES);
const PartIdSchema = z.string().regex(/^\P{Cc}{1,255}$/u, 'must have 1 to 255 printable characters');
const JobSchema = z.object({ jobId: z.string().max(64) });
const toBase64Schema = (maxBytes: number) => z.base64().max(4 * Math.ceil(maxBytes / 3));

/** A file or a stream that the client uploads. */
export const ImportPartSchema = z.strictObject({
  id: PartIdSchema.describe('The `part` that the hardware refers to. It is any name for a VMA file.'),
  format: z
    .enum([...SourceFormatSchema.options, 'vma'])
    .nullable()
    .describe('With null, the format of a disk is detected from its content.'),
  sizeBytes: BytesSchema.positive().nullable().describe('Only a VMA file can have the size null, which means unknown.'),
  storedBytes: BytesSchema.optional().describe('The size without the holes of a sparse file. Default: `sizeBytes`.'),
  checksum: z
    .strictObject({ algorithm: z.enum(['sha1', 'sha256', 'sha512']), hex: z.string().regex(/^[0-9a-f]{40,128}$/) })
    .optional()
    .describe('The checksum that the content must have.'),
});
export type ImportPart = z.infer<typeof ImportPartSchema>;

/** A volume that is created from a part. `device` selects the content in a VMA file. */
const ImportTargetSchema = z.object({
  kind: z.enum(['disk', ...FirmwareVolumeKindSchema.options]),
  device: PartIdSchema,
  volume: VolumeSchema,
  /** The size of a disk, unless its image is larger. It is 0 for firmware. */
  sizeBytes: BytesSchema,
});
export type ImportTarget = z.infer<typeof ImportTargetSchema>;

/** A part with its volumes. Only a VMA file has more than one. */
export const PlannedPartSchema = ImportPartSchema.extend({
  targets: z.array(ImportTargetSchema).min(1).max(MAX_IMPORT_PARTS),
});
export type PlannedPart = z.infer<typeof PlannedPartSchema>;

/** What the node expects from the client. It needs nothing while it is `waiting`, for example during a conversion. */
export const UploadPositionSchema = z.discriminatedUnion('state', [
  z.object({ state: z.literal('waiting') }),
  z.object({ state: z.literal('receiving'), part: PartIdSchema, offset: BytesSchema }),
  z.object({ state: z.literal('received') }),
]);
export type UploadPosition = z.infer<typeof UploadPositionSchema>;

/** Describes the body of one upload, which starts at `offset`. With `isLast`, the part ends with its last extent. */
export const UploadRangeSchema = JobSchema.extend({ part: PartIdSchema, offset: BytesSchema, isLast: z.boolean() });
export type UploadRange = z.infer<typeof UploadRangeSchema>;

export const CompressedStartSchema = z.object({
  content: toBase64Schema(COMPRESSED_START_BYTES).describe('Up to 512 KiB from the start of the file, in Base64.'),
});
export const MAX_DECOMPRESSED_START_BYTES = 2 ** 20;
export const DecompressedStartSchema = z.object({ content: toBase64Schema(MAX_DECOMPRESSED_START_BYTES) });

export const vmImportCalls = {
  /**
   * Starts to receive the parts in their order, or attaches to the import of this job, and returns when all volumes
   * exist. The import continues without a caller. An existing volume is kept. `limit` is what the project may write in
   * addition to the disks. Throws `TIMEOUT`, `POOL_FULL`, `QUOTA_EXCEEDED`, and the errors for an invalid source.
   */
  receive: nodeCall(
    'vm-import.receive',
    JobSchema.extend({
      parts: z.array(PlannedPartSchema).max(MAX_IMPORT_PARTS),
      firmware: z.object({ arch: VmSpecSchema.shape.arch.unwrap(), secureBoot: z.boolean() }),
      limit: z.object({ project: z.string().max(64), bytes: z.number().int().min(0) }).optional(),
      idleTimeoutMs: z.number().int().positive(),
    }),
    z.object({
      notes: z.array(z.string().max(1_000)).max(FirmwareVolumeKindSchema.options.length),
      /** Whether the imported UEFI variables enforce Secure Boot. */
      secureBoot: z.boolean().optional(),
    }),
  ),
  position: nodeCall('vm-import.position', JobSchema, UploadPositionSchema),
  /** Stops and forgets the import if it exists, and returns when its temporary files are deleted. */
  discard: nodeCall('vm-import.discard', JobSchema, z.object({})),
  /** Decompresses the start of a file. Throws `IMPORT_SOURCE_INVALID` if the file is not compressed. */
  decompressStart: nodeCall('vm-import.decompress-start', CompressedStartSchema, DecompressedStartSchema),
};
export type ReceiveRequest = z.output<typeof vmImportCalls.receive.input>;

/**
 * Carries the body of one upload (`../vm-import/extents.ts`). The node ends the stream when it has taken the body. A
 * new stream replaces the previous one. Throws `CONFLICT` unless the node expects this offset or a later one.
 */
export const vmImportUploadStream = nodeStream('vm-import.upload', UploadRangeSchema);
