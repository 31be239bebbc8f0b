/** Files that lie on every replica: images, archives, whatever a host has to find. The bytes are known by their SHA-256, and a name leads to them. */
import { z } from 'zod';

/** Safe in a URL, in a header and as the name of a file. */
export const FileNameSchema = z
  .string()
  .regex(
    /^\w[\w.+@-]{0,99}$/,
    'must be 1 to 100 letters, digits, "_", ".", "+", "@" or "-", starting with a letter, digit or "_"',
  )
  .describe('File name, for example `debian-13.iso`.');
export const Sha256Schema = z.string().regex(/^[0-9a-f]{64}$/, 'must be a SHA-256 checksum (64 lowercase hex digits)');

/** `uploading`: no replica has had all of it. `copying`: one has. `stored`: a majority of the voters has had it on disk. */
export const FilePhaseSchema = z.enum(['uploading', 'copying', 'stored']);

export const StoredFileSchema = z.object({
  name: z.string(),
  sha256: z.string(),
  sizeBytes: z.number(),
  phase: FilePhaseSchema,
  /** It is stored, and a majority of the voters says now that it has it. */
  isSafe: z.boolean(),
  createdAt: z.string(),
  createdBy: z.string(),
  /** Replicas that say now that they have it whole. */
  copies: z.number(),
  /** Each replica, as it answers now. `problem`: why it could not get the file. */
  replicas: z.array(
    z.object({
      replica: z.string(),
      has: z.enum(['all', 'part', 'nothing', 'no-answer']),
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
/** `content`: where its bytes are fetched without credentials, at any replica, for a quarter of an hour. */
export const GetFileOutputSchema = z.object({ file: StoredFileSchema, content: z.string() });
export type GetFileOutput = z.infer<typeof GetFileOutputSchema>;

export const UploadFileInputSchema = z.object({
  name: FileNameSchema,
  sizeBytes: z.number().int().nonnegative(),
  sha256: Sha256Schema,
});
/** What a file is. */
export type FileContent = z.infer<typeof UploadFileInputSchema>;
/** `content`: where the bytes are sent to, with `&offset=`. `offset`: so many of them the cluster has already. */
export const FileUploadSchema = GetFileOutputSchema.extend({ offset: z.number() });
export type FileUpload = z.infer<typeof FileUploadSchema>;

export const DeleteFileInputSchema = z.object({
  name: FileNameSchema,
  sha256: Sha256Schema.optional().describe('Delete the file only if it has this SHA-256 checksum.'),
});
export type DeleteFileInput = z.infer<typeof DeleteFileInputSchema>;

/** What a replica tells another of its disk, by SHA-256. */
export const HoldingsSchema = z.object({
  /** What it may still take. */
  roomBytes: z.number(),
  held: z.record(z.string(), z.object({ bytes: z.number(), isWhole: z.boolean() })),
  problems: z.record(z.string(), z.string()),
});
export type Holdings = z.infer<typeof HoldingsSchema>;
