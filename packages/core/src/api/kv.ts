/**
 * API schemas for the key-value store, in which applications keep small shared values, such as the address of a
 * database's primary.
 */
import * as z from 'zod';
import { ConsistencySchema, MaxAgeSchema } from './consistency';
import { SearchSchema } from './search';

export const KV_VALUE_MAX_BYTES = 32 * 1024;
const KEY_MAX = 256;

/** A key that is safe in a URL without escaping. No segment can be "." or "..". */
const KeySchema = z
  .string()
  .max(KEY_MAX)
  .regex(
    /^\w[\w.:@-]*(?:\/\w[\w.:@-]*)*$/,
    'must be a slash-separated path such as db/main/primary. Each segment starts with a letter, digit or "_" and can also contain ".", ":", "@" and "-"',
  )
  .describe('Key, written as a slash-separated path such as `db/main/primary`.');
const PrefixSchema = z
  .string()
  .max(KEY_MAX)
  .regex(/^[\w.:@/-]*$/, 'must be a key prefix that contains only letters, digits, "_", ".", ":", "@", "-" and "/"');
const ValueSchema = z
  .string()
  .refine(
    // A character takes at most three bytes, so a short value does not have to be encoded.
    (text) => 3 * text.length <= KV_VALUE_MAX_BYTES || new TextEncoder().encode(text).length <= KV_VALUE_MAX_BYTES,
    `must be at most ${KV_VALUE_MAX_BYTES / 1024} KiB`,
  )
  .describe(
    `Value, at most ${KV_VALUE_MAX_BYTES / 1024} KiB of text. Do not store secrets, because every viewer can read values.`,
  );
const VersionSchema = z.number().int().nonnegative();

export const KvEntrySchema = z.object({
  key: z.string(),
  value: z.string(),
  /** The version is higher than that of every earlier write to any key, so it can be used as a fencing token. */
  version: z.number().int(),
  updatedAt: z.string(),
  updatedBy: z.string(),
});
export type KvEntry = z.infer<typeof KvEntrySchema>;

export const GetKvInputSchema = z.object({ key: KeySchema, consistency: ConsistencySchema });
export const GetKvOutputSchema = KvEntrySchema.extend({ maxAgeMs: MaxAgeSchema });

export const ListKvInputSchema = z.object({
  prefix: PrefixSchema.optional().describe('Filter by key prefix.'),
  limit: z.number().int().min(1).max(200).default(50),
  search: SearchSchema,
  cursor: PrefixSchema.optional().describe('The `nextCursor` value from the previous page.'),
  consistency: ConsistencySchema,
});
export type ListKvInput = z.output<typeof ListKvInputSchema>;
export const ListKvOutputSchema = z.object({
  entries: z.array(KvEntrySchema),
  nextCursor: z.string().nullable(),
  /** The number of keys that match the prefix and the search, on this page and all following pages. */
  count: z.number().int(),
  /** The space used by all keys and values, regardless of the filters. */
  usedBytes: z.number().int(),
  quotaBytes: z.number().int(),
  maxAgeMs: MaxAgeSchema,
});
export type ListKvOutput = z.infer<typeof ListKvOutputSchema>;

export const PutKvInputSchema = z.object({
  key: KeySchema,
  value: ValueSchema,
  ifVersion: VersionSchema.optional().describe(
    'Write only if the key has this version (compare-and-swap). Use 0 to write only if the key does not exist.',
  ),
});
export type PutKvInput = z.output<typeof PutKvInputSchema>;
export const PutKvOutputSchema = KvEntrySchema.pick({ key: true, version: true });

export const DeleteKvInputSchema = z.object({
  key: KeySchema,
  ifVersion: VersionSchema.optional().describe('Delete the key only if it has this version.'),
});
export type DeleteKvInput = z.output<typeof DeleteKvInputSchema>;
export const DeleteKvOutputSchema = KvEntrySchema.pick({ key: true });

export const WatchKvInputSchema = z.object({
  key: KeySchema.optional().describe('Watch only this key.'),
  prefix: PrefixSchema.optional().describe('Filter by key prefix.'),
  lastEventId: z
    .string()
    .regex(/^\d{1,9}-\d{1,19}(?:-\d{1,4})?$/, 'must be the ID of a previous message in the stream')
    .nullish(),
});
export type WatchKvInput = z.output<typeof WatchKvInputSchema>;
/**
 * One message of a watch stream. A `reset` message contains all watched entries and replaces the client's state. It is
 * sent first, and whenever missed changes can no longer be replayed. `put` and `delete` messages report later changes
 * in order.
 */
export const KvMessageSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('reset'), entries: z.array(KvEntrySchema) }),
  z.object({ kind: z.literal('put'), entry: KvEntrySchema }),
  z.object({ kind: z.literal('delete'), key: z.string() }),
]);
export type KvMessage = z.infer<typeof KvMessageSchema>;
