/** The API of file restore. `../vm-backups/guest-files.ts` describes paths. */
import * as z from 'zod';
import { GuestListingSchema, GuestPageSchema, GuestPathSchema } from '../vm-backups/guest-files';
import { OneVmBackupSchema } from './vm-backups';

export const BrowseVmBackupInputSchema = OneVmBackupSchema.extend(GuestPageSchema.shape);
export type BrowseVmBackupInput = z.output<typeof BrowseVmBackupInputSchema>;

export const BrowseVmBackupOutputSchema = z.object({
  listing: GuestListingSchema.nullable().describe('Null while the backup is being opened. Send the request again.'),
});

export const VmBackupFileSchema = OneVmBackupSchema.extend({ path: GuestPathSchema });
export type VmBackupFile = z.output<typeof VmBackupFileSchema>;

export const VmBackupDownloadSchema = z.object({
  content: z.string().describe('The path and query string of the download, which include a single-use ticket.'),
  expiresAt: z.string(),
});

/**
 * Returns a name under which a download can be saved on any operating system. The name has no separator and is never
 * that of a hidden file, because the guest chooses it. The archive of a directory gets the suffix `.tar`.
 */
export const toDownloadName = (path: string, isArchive: boolean): string => {
  const name = path.split('/').findLast((part) => part !== '') ?? 'files';
  const safeName = [...name.replaceAll(/^[.-]|[\\:*?"<>|\p{C}]/gu, '_')].slice(-60).join('');
  return safeName.replace(/^[.-]/, '_') + (isArchive ? '.tar' : '');
};
