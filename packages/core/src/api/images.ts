/** API schemas for images, which are disk templates or ISO files for VMs. */

import * as z from 'zod';
import { JobIdSchema } from '../jobs/job-id-schema';
import { sizeSchema, toBytes, toSize } from '../resources/size';
import { advice, step } from '../steps/advice';
import { Sha256Schema, Sha512Schema } from '../text/checksums';
import {
  type ImageDefaults,
  ImageDefaultsSchema,
  ImageFormatSchema,
  ImageNameSchema,
  SourceFormatSchema,
} from '../vms/image';
import { ComputeNameSchema, FullNameSchema } from '../vms/vm';
import { FileNameSchema } from './files';
import { defineKind, type ResourceOf } from './resources';

/** The name of the built-in test image, whose guest consists of a single boot sector. */
export const TINY_IMAGE = 'tiny';

/**
 * Returns the name under which to upload a file that belongs only to this image. Such a file is deleted with the image,
 * or if the image is rejected. Files with other names are kept.
 */
export const imageFileName = (image: string): string => `${image}.image`;

const IsPublicSchema = z
  .boolean()
  .describe('Lets all projects use the image. Only an image of the project `default` can be public.');

const SpecDefaultsSchema = ImageDefaultsSchema.omit({ memoryBytes: true, diskBytes: true }).extend({
  memory: sizeSchema(ImageDefaultsSchema.shape.memoryBytes).optional().describe('Memory size, such as `2GiB`.'),
  diskSize: sizeSchema(ImageDefaultsSchema.shape.diskBytes).optional().describe('Disk size, such as `20GiB`.'),
});
type SpecDefaults = z.infer<typeof SpecDefaultsSchema>;

/** Converts the sizes in the `defaults` of a spec to bytes. */
export const toImageDefaults = ({ memory, diskSize, ...settings }: SpecDefaults = {}): ImageDefaults => ({
  ...settings,
  ...(memory !== undefined && { memoryBytes: toBytes(memory) }),
  ...(diskSize !== undefined && { diskBytes: toBytes(diskSize) }),
});

/** The inverse of `toImageDefaults`. */
export const toSpecDefaults = ({ memoryBytes, diskBytes, ...settings }: ImageDefaults): SpecDefaults => ({
  ...settings,
  ...(memoryBytes !== undefined && { memory: toSize(memoryBytes) }),
  ...(diskBytes !== undefined && { diskSize: toSize(diskBytes) }),
});

/** The spec of a new image must contain `file`, `vm`, or `url` and a checksum. */
const ImageSpecSchema = z.strictObject({
  file: FileNameSchema.optional().describe(
    'Name of an uploaded file to import. A file named `<name>.image` is deleted together with the image.',
  ),
  url: z
    .url({ protocol: /^https?$/ })
    .max(2_048)
    .optional()
    .meta({ secret: true, description: 'URL to download the image from. Use one of `url`, `file` and `vm`.' }),
  vm: FullNameSchema.optional().describe('Name of a stopped VM to save as an image.'),
  disk: z.number().int().min(0).optional().describe('Slot of the disk of `vm`. Required if it has several.'),
  node: z.string().max(64).optional().describe('Preferred node for the import. Default: any ready node.'),
  pool: ComputeNameSchema.optional().describe('Storage pool that gets the first copy. Default: `local`.'),
  sha256: Sha256Schema.optional().describe('Expected SHA-256 checksum of the file. `url` requires a checksum.'),
  sha512: Sha512Schema.optional().describe('Expected SHA-512 checksum. It can be used instead of `sha256`.'),
  offset: z.number().int().min(0).optional().describe('Position of the image within `file`, in bytes. Default: 0.'),
  length: z
    .number()
    .int()
    .positive()
    .optional()
    .describe('Size of the image within `file`, in bytes. The checksums then apply to this range.'),
  isPublic: IsPublicSchema.optional(),
  defaults: SpecDefaultsSchema.strict()
    .optional()
    .describe('Default settings for VMs that are created from the image.'),
  format: SourceFormatSchema.optional().describe(
    'Format after decompression. Default: detected from the content. Required for a raw disk without a boot sector.',
  ),
});
export type ImageSpec = z.output<typeof ImageSpecSchema>;

export const imageKind = defineKind({
  kind: 'Image',
  plural: 'images',
  noun: 'image',
  command: 'image',
  scope: 'project',
  names: { local: ImageNameSchema.regex(/^[^@]*$/, 'must not contain a project'), full: ImageNameSchema },
  restoreRejection: advice`refers to an image file that backups do not include; use ${step('create-image')} instead`,
  example: { name: 'debian-13', spec: { file: 'debian-13.image', isPublic: true } },
  spec: ImageSpecSchema,
  updateSpec: z.strictObject({ isPublic: IsPublicSchema }),
  responseSpec: z.object({
    ...ImageSpecSchema.omit({ disk: true, node: true, pool: true }).shape,
    /** Without credentials and query string. */
    url: z.string().optional(),
    defaults: SpecDefaultsSchema.optional(),
  }),
  status: {
    /** True if all projects can use the image, which includes the built-in image and the images of catalogs. */
    isPublic: z.boolean(),
    /**
     * `failed` means that the job was canceled or ran out of attempts. The image can then be created again or deleted. A
     * rejected image is not listed, and its job reports the reason.
     */
    phase: z.enum(['importing', 'ready', 'failed', 'deleting']),
    /** The format and the sizes are null until the image has been inspected. */
    format: ImageFormatSchema.nullable(),
    sizeBytes: z.number().int().nullable(),
    /** The disk size that a guest sees, or null for an ISO image. */
    virtualBytes: z.number().int().nullable(),
    /** The checksum of the source. Null during an import that was requested without it. */
    sha256: z.string().nullable(),
    /** The default settings of VMs, including those that were detected. */
    defaults: ImageDefaultsSchema,
    /** The name of the replicated file that is the source. Null if the image is stored only in storage pools. */
    file: z.string().nullable(),
    /** The names of the VMs that use the image. */
    vms: z.array(z.string()),
    /** The job that is importing or deleting the image. */
    jobId: z.string().nullable(),
  },
});
export type Image = ResourceOf<typeof imageKind>;
export type CreateImageInput = z.output<typeof imageKind.createSchema>;
/** The name of the only part in the upload of an image. */
export const IMAGE_PART = 'image';
export const ImageUploadSchema = z.strictObject({
  sizeBytes: z
    .number()
    .int()
    .min(1, 'the file is empty')
    .max(2 * 2 ** 40, 'the file is larger than 2 TiB')
    .describe('Size of the file.'),
  resumeKey: z
    .string()
    .max(512)
    .optional()
    .describe("Identifies the file's content. While the import runs, a request with the same key returns its job."),
});
/** Creates an image from a file that the client then uploads. */
export const ImportImageInputSchema = z.strictObject({
  metadata: imageKind.createSchema.shape.metadata,
  spec: ImageSpecSchema.omit({ file: true, url: true, vm: true, disk: true, offset: true, length: true }).default({}),
  upload: ImageUploadSchema,
});
export type ImportImageInput = z.output<typeof ImportImageInputSchema>;
/** The condition of an image that is true if the image survives the loss of any one host. */
export const REDUNDANT_CONDITION = 'Redundant';
export type UpdateImageInput = z.output<typeof imageKind.updateSchema>;
export const CopyImageInputSchema = imageKind.namedSchema.extend({
  node: z.string().max(64).describe('Node that gets a copy of the image.'),
  pool: ComputeNameSchema.optional().describe('Storage pool on that node. Default: `local`.'),
});
export type CopyImageInput = z.output<typeof CopyImageInputSchema>;
export const DeleteImageInputSchema = imageKind.deleteSchema.extend({
  confirm: z
    .string()
    .max(128)
    .optional()
    .describe('The image name, as confirmation. Copies of the image are deleted from all storage pools.'),
});
export type DeleteImageInput = z.output<typeof DeleteImageInputSchema>;

/** The 202 response: the request was recorded, and the job will carry it out. */
export const ImageTaskSchema = z.object({ name: z.string(), jobId: JobIdSchema });
export type ImageTask = z.infer<typeof ImageTaskSchema>;
