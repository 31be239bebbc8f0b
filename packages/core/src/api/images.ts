/** Images: what the disk of a machine begins as, or lies in its CD drive. The bytes are a file on every replica; a node gets them when it needs them. */
import { z } from 'zod';
import { FileNameSchema, Sha256Schema } from './files';
import { JobIdSchema } from './jobs';

/** Is there without being added: a guest of one sector, to try things with. */
export const TINY_IMAGE = 'tiny';

export const ImageNameSchema = z
  .string()
  .regex(
    /^[a-z0-9][a-z0-9._-]{0,63}$/,
    'must be 1 to 64 lowercase letters, digits, ".", "_" or "-", starting with a letter or digit',
  );
export const ImageFormatSchema = z.enum(['qcow2', 'raw', 'iso']);
export type ImageFormat = z.infer<typeof ImageFormatSchema>;

/** What to upload a file as that is for this image alone: it goes with the image, also when that is refused. Any other file stays. */
export const ownFileOf = (image: string): string => `${image}.image`;

export const ImageSchema = z.object({
  name: z.string(),
  /** `failed`: its job was cancelled or gave up; it can be added again, or deleted. One that is refused is not listed: its job says why. */
  phase: z.enum(['importing', 'ready', 'failed', 'deleting']),
  /** Null, as the sizes: not known before it is inspected. */
  format: ImageFormatSchema.nullable(),
  sizeBytes: z.number().nullable(),
  /** Of the disk that a guest sees; null for an ISO. */
  virtualBytes: z.number().nullable(),
  sha256: z.string(),
  /** Null: it is built in, and cannot be deleted. */
  file: z.string().nullable(),
  /** Where it was fetched from, without credentials and query. */
  url: z.string().nullable(),
  /** Those that read from it. */
  vms: z.array(z.string()),
  /** That imports or deletes it. */
  jobId: z.string().nullable(),
  createdAt: z.string().nullable(),
  createdBy: z.string().nullable(),
});
export type Image = z.infer<typeof ImageSchema>;

export const ListImagesOutputSchema = z.object({ images: z.array(ImageSchema) });
export type ListImagesOutput = z.infer<typeof ListImagesOutputSchema>;
export const NamedImageSchema = z.object({ name: ImageNameSchema });

/** Either `file`, or `url` with `sha256`. */
export const AddImageInputSchema = NamedImageSchema.extend({
  file: FileNameSchema.optional().describe(
    'Name of an uploaded file to import. A file named `<name>.image` is deleted together with the image.',
  ),
  url: z
    .url({ protocol: /^https?$/ })
    .max(2_048)
    .optional()
    .meta({ secret: true, description: 'URL to download the image from. Use either `url` or `file`.' }),
  sha256: Sha256Schema.optional().describe('Expected SHA-256 checksum of the image. Required with `url`.'),
  format: ImageFormatSchema.optional().describe(
    'Image format. Default: detected from the file header. Required for a raw disk without a boot sector.',
  ),
});
export type AddImageInput = z.output<typeof AddImageInputSchema>;
export const DeleteImageInputSchema = NamedImageSchema.extend({
  confirm: z
    .string()
    .max(64)
    .optional()
    .describe('The image name, as confirmation. Copies of the image are deleted from all storage pools.'),
});
export type DeleteImageInput = z.output<typeof DeleteImageInputSchema>;

/** 202: recorded, and its job will run. */
export const ImageTaskSchema = z.object({ name: z.string(), jobId: JobIdSchema });
export type ImageTask = z.infer<typeof ImageTaskSchema>;
