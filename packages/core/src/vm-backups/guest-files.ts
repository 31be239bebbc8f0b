/**
 * Paths and listings of the files in a VM backup. A path starts with the name of a file system, as in
 * `/disk0p1/etc/hosts`, and `/` lists the file systems. A guest's file names are arbitrary bytes. In names and paths,
 * `\xNN` therefore stands for a byte that is not printable UTF-8, and for a backslash.
 */
import * as z from 'zod';

export const MAX_GUEST_FILE_SYSTEMS = 256;
export const MAX_GUEST_FILES_PER_PAGE = 200;

/** A name on NTFS has up to 765 bytes, and an escaped byte takes four characters. */
const GuestNameSchema = z.string().min(1).max(4_096);

export const GuestPathSchema = z
  .string()
  .max(4_096)
  .startsWith('/', 'must start with "/"')
  .describe('The name of a file system and the path in it, such as /disk0p1/etc/hosts.');

const GuestFileSystemSchema = z.object({
  name: GuestNameSchema.describe('A disk (disk1), a partition (disk0p2), or an LVM volume (GROUP:VOLUME).'),
  type: z.string().max(256).describe('The type that blkid reports, such as ext4. Empty if it is unknown.'),
  label: z.string().max(1_024),
  sizeBytes: z.number().min(0),
  problem: z.string().max(1_000).nullable().describe('Why the files cannot be read. Null if they can.'),
});
export type GuestFileSystem = z.infer<typeof GuestFileSystemSchema>;

const GuestFileSchema = z.object({
  name: GuestNameSchema,
  type: z.enum(['file', 'directory', 'symlink', 'special', 'unreadable']),
  sizeBytes: z.number().min(0),
  modifiedAt: z.iso.datetime().nullable(),
  linkTarget: z.string().max(16_384).nullable(),
});
export type GuestFile = z.infer<typeof GuestFileSchema>;

export const GuestListingSchema = z.object({
  kind: z.enum(['file-systems', 'directory', 'file']).describe('What the path refers to.'),
  fileSystems: z.array(GuestFileSystemSchema).max(MAX_GUEST_FILE_SYSTEMS).describe('Empty unless the path is "/".'),
  files: z.array(GuestFileSchema).max(MAX_GUEST_FILES_PER_PAGE).describe('One page of a directory, or the file.'),
  total: z.number().int().min(0).describe('The number of entries on all pages.'),
  nextCursor: z.string().max(16).nullable(),
});
export type GuestListing = z.infer<typeof GuestListingSchema>;

export const GuestPageSchema = z.object({
  path: GuestPathSchema.default('/'),
  cursor: z
    .string()
    .regex(/^\d{1,10}$/, 'must be the cursor of the previous page')
    .optional(),
  limit: z.number().int().min(1).max(MAX_GUEST_FILES_PER_PAGE).default(100),
});
export type GuestPage = z.output<typeof GuestPageSchema>;
