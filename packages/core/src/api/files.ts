/**
 * API schemas for replicated files, such as images and archives, which are copied to every replica. File contents are
 * addressed by their SHA-256, and a file name refers to such contents.
 */
import * as z from 'zod';
import { Sha256Schema } from '../text/checksums';

/** A file name that is safe to use in a URL, in an HTTP header and in the file system. */
export const FileNameSchema = z
  .string()
  .regex(
    /^\w[\w.+@-]{0,99}$/,
    'must be 1 to 100 letters, digits, "_", ".", "+", "@" or "-", starting with a letter, digit or "_"',
  )
  .describe('File name, for example `debian-13.iso`.');

/**
 * A file is `uploading` until one replica has all of it, then `copying`, and `stored` once a majority of the voters has
 * had it on disk.
 */
export const FilePhaseSchema = z.enum(['uploading', 'copying', 'stored']);

export const StoredFileSchema = z.object({
  name: z.string(),
  sha256: z.string(),
  sizeBytes: z.number(),
  phase: FilePhaseSchema,
  /** True if the file is stored and a majority of the voters currently report having it. */
  isSafe: z.boolean(),
  createdAt: z.string(),
  createdBy: z.string(),
  /** The number of replicas that currently report having the complete file. */
  copies: z.number(),
  /** The current state on each replica. `problem` explains why a replica could not download the file. */
  replicas: z.array(
    z.object({
      replica: z.string(),
      has: z.enum(['all', 'part', 'nothing', 'no-response']),
      bytes: z.number(),
      problem: z.string().nullable(),
    }),
  ),
});
export type StoredFile = z.infer<typeof StoredFileSchema>;

export const ListFilesOutputSchema = z.object({
  files: z.array(StoredFileSchema),
  usedBytes: z.number(),
  quotaBytes: z.number(),
});
export type ListFilesOutput = z.infer<typeof ListFilesOutputSchema>;

export const NamedFileSchema = z.object({ name: FileNameSchema });
/** `content` is the download path. It works on any replica, without credentials, for 15 minutes. */
export const GetFileOutputSchema = z.object({ file: StoredFileSchema, content: z.string() });
export type GetFileOutput = z.infer<typeof GetFileOutputSchema>;

export const UploadFileInputSchema = z.object({
  name: FileNameSchema,
  sizeBytes: z.number().int().nonnegative(),
  sha256: Sha256Schema,
});
/** The name, size and checksum of a file. */
export type FileContent = z.infer<typeof UploadFileInputSchema>;
/**
 * `content` is the upload path, to which the client appends `&offset=`. `offset` is the number of bytes that the
 * cluster already has.
 */
export const FileUploadSchema = GetFileOutputSchema.extend({ offset: z.number() });
export type FileUpload = z.infer<typeof FileUploadSchema>;

export const DeleteFileInputSchema = z.object({
  name: FileNameSchema,
  sha256: Sha256Schema.optional().describe('Delete the file only if it has this SHA-256 checksum.'),
});
export type DeleteFileInput = z.infer<typeof DeleteFileInputSchema>;

/** The file contents on a replica's disk, keyed by SHA-256, as that replica reports them to other replicas. */
export const FileInventorySchema = z.object({
  /** The space that the replica can still use for files. */
  availableBytes: z.number(),
  held: z.record(z.string(), z.object({ bytes: z.number(), isComplete: z.boolean() })),
  problems: z.record(z.string(), z.string()),
});
export type FileInventory = z.infer<typeof FileInventorySchema>;
