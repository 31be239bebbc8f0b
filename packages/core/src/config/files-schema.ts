import * as z from 'zod';

/** The `files` section of the configuration, which applies to replicated files. */
export const FilesConfigSchema = z
  .strictObject({
    backup: z
      .boolean()
      .default(true)
      .describe(
        'Upload encrypted copies of replicated files and VM images to the object store for cluster backups, if one is configured.',
      ),
    quota_bytes: z
      .number()
      .int()
      .min(0)
      .default(34_359_738_368)
      .describe('Maximum total size of replicated files on each replica, in bytes.'),
    max_bytes: z
      .number()
      .int()
      .min(0)
      .default(17_179_869_184)
      .describe('Maximum size of a single replicated file, in bytes.'),
  })
  .prefault({});
