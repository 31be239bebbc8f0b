/** The stream with which a replica has a node import an image into a storage pool. */
import * as z from 'zod';
import { nodeStream } from '../nodes/link';
import { Sha256Schema, Sha512Schema } from '../text/checksums';
import { type ImageFormat, ImageFormatSchema, ImageNameSchema, SourceFormatSchema } from '../vms/image';
import { PoolLocationSchema, VolumeSchema } from '../vms/vm';

const BytesSchema = z.number().int().nonnegative();

const ImportSourceSchema = z.discriminatedUnion('kind', [
  /** The node downloads the file. `allowLocal` permits the node's own addresses and link-local addresses. */
  z.object({ kind: z.literal('url'), url: z.string().max(2_048), allowLocal: z.boolean() }),
  /** The replica writes the `sizeBytes` bytes of the file to the stream. */
  z.object({ kind: z.literal('stream'), sizeBytes: BytesSchema }),
  /** A client uploads the file as the part `IMAGE_PART`, with the position and the stream of `vm-import-calls.ts`. */
  z.object({ kind: z.literal('upload'), jobId: z.string().max(64), sizeBytes: BytesSchema }),
  /** The node merges the disk of a stopped VM with the disk's base image. */
  z.object({ kind: z.literal('disk'), volume: VolumeSchema }),
]);

/** An imported base image. `sha256` is the checksum of the source, and `baseSha256` that of the base image. */
const ImportedImageSchema = z.object({
  sha256: Sha256Schema,
  baseSha256: Sha256Schema,
  format: ImageFormatSchema,
  sizeBytes: BytesSchema,
  virtualBytes: BytesSchema.nullable(),
  firmware: z.enum(['bios', 'uefi']),
});
export type ImportedImage = z.infer<typeof ImportedImageSchema>;

/**
 * Verifies, decompresses and converts a source, and stores it in the pool as a read-only base image. An existing base
 * image is kept. The node responds with lines of JSON (`ImportMessageSchema`). Closing the stream cancels the import.
 */
export const imageImportStream = nodeStream(
  'image.import',
  z.object({
    name: ImageNameSchema,
    pool: PoolLocationSchema,
    /** What the project's concurrent imports may write to the pool. Beyond that, the error is `QUOTA_EXCEEDED`. */
    limit: z.object({ project: z.string().max(64), bytes: BytesSchema }).optional(),
    source: ImportSourceSchema,
    sha256: Sha256Schema.nullable(),
    sha512: Sha512Schema.nullable(),
    declaredFormat: SourceFormatSchema.nullable(),
  }),
);
export type ImportRequest = z.infer<typeof imageImportStream.input>;

/** One line of the node's response. Progress reports are followed by one result or one error. */
export const ImportMessageSchema = z.discriminatedUnion('kind', [
  z.object({
    kind: z.literal('progress'),
    percent: z.number().min(0).max(100).nullable(),
    message: z.string().max(500),
  }),
  z.object({ kind: z.literal('note'), text: z.string().max(500) }),
  z.object({ kind: z.literal('result'), image: ImportedImageSchema }),
  z.object({
    kind: z.literal('error'),
    code: z.string(),
    message: z.string(),
    hint: z.string(),
    data: z.object({ isFinal: z.boolean().optional(), retryAfterMs: z.number().optional() }),
  }),
]);
export type ImportMessage = z.infer<typeof ImportMessageSchema>;

/** Returns the file name of an image's base image. `sha256` is the checksum of the image's source. */
export const baseImageName = (image: {
  readonly name: string;
  readonly sha256: string;
  readonly format: ImageFormat;
}) => `image-${image.name}@${image.sha256.slice(0, 16)}.${image.format}`;
