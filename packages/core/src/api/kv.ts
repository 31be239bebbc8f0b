/** Keys and values of one's own: small facts that programs agree on, as who is the master of a database. */
import { z } from 'zod';
import { ConsistencySchema, MaxAgeSchema } from './consistency';
import { SearchSchema } from './search';

export const KV_VALUE_MAX_BYTES = 32 * 1024;
const KEY_MAX = 256;

/** Safe in a URL as it stands: no part is "." or "..". */
const KeySchema = z
  .string()
  .max(KEY_MAX)
  .regex(
    /^\w[\w.:@-]*(?:\/\w[\w.:@-]*)*$/,
    'must be words between slashes, as db/main/master: each begins with a letter, a digit or _, and goes on with those or . : @ -',
  )
  .describe('Words between slashes, as `db/main/master`.');
const PrefixSchema = z
  .string()
  .max(KEY_MAX)
  .regex(/^[\w.:@/-]*$/, 'must be the beginning of a key: letters, digits and _ . : @ - /');
const ValueSchema = z
  .string()
  .refine((text) => new TextEncoder().encode(text).length <= KV_VALUE_MAX_BYTES, `must be ${KV_VALUE_MAX_BYTES} bytes at most`)
  .describe(`Text of ${KV_VALUE_MAX_BYTES} bytes at most. No secret: every viewer reads it.`);
const VersionSchema = z.number().int().nonnegative();

export const KvEntrySchema = z.object({
  key: z.string(),
  value: z.string(),
  /** Larger than that of every earlier write, of whichever key: good as a fencing token. */
  version: z.number().int(),
  updatedAt: z.string(),
  updatedBy: z.string(),
});
export type KvEntry = z.infer<typeof KvEntrySchema>;

export const GetKvInputSchema = z.object({ key: KeySchema, consistency: ConsistencySchema });
export const GetKvOutputSchema = KvEntrySchema.extend({ maxAgeMs: MaxAgeSchema });

export const ListKvInputSchema = z.object({
  prefix: PrefixSchema.optional().describe('Only keys that begin so.'),
  limit: z.number().int().min(1).max(200).default(50),
  search: SearchSchema,
  cursor: PrefixSchema.optional().describe('`nextCursor` of the page before.'),
  consistency: ConsistencySchema,
});
export type ListKvInput = z.output<typeof ListKvInputSchema>;
export const ListKvOutputSchema = z.object({
  entries: z.array(KvEntrySchema),
  nextCursor: z.string().nullable(),
  /** Keys that begin so and fit the search, from this page on. */
  count: z.number().int(),
  /** Of all keys. */
  usedBytes: z.number().int(),
  quotaBytes: z.number().int(),
  maxAgeMs: MaxAgeSchema,
});
export type ListKvOutput = z.infer<typeof ListKvOutputSchema>;

export const PutKvInputSchema = z.object({
  key: KeySchema,
  value: ValueSchema,
  ifVersion: VersionSchema.optional().describe('Only while the key has this version; 0: only while there is no such key.'),
});
export type PutKvInput = z.output<typeof PutKvInputSchema>;
export const PutKvOutputSchema = KvEntrySchema.pick({ key: true, version: true });

export const DeleteKvInputSchema = z.object({ key: KeySchema, ifVersion: VersionSchema.optional().describe('Only while the key has this version.') });
export type DeleteKvInput = z.output<typeof DeleteKvInputSchema>;
export const DeleteKvOutputSchema = KvEntrySchema.pick({ key: true });

export const WatchKvInputSchema = z.object({
  key: KeySchema.optional().describe('Only this key.'),
  prefix: PrefixSchema.optional().describe('Only keys that begin so.'),
  lastEventId: z
    .string()
    .regex(/^\d{1,9}-\d{1,19}$/, 'must be the id of an earlier message')
    .nullish(),
});
export type WatchKvInput = z.output<typeof WatchKvInputSchema>;
/**
 * `reset`: all that there is; comes first, and whenever what was missed can no longer be told one by one: it replaces what the reader had. `put`, `delete`:
 * each further change, in order.
 */
export const KvMessageSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('reset'), entries: z.array(KvEntrySchema) }),
  z.object({ kind: z.literal('put'), entry: KvEntrySchema }),
  z.object({ kind: z.literal('delete'), key: z.string() }),
]);
export type KvMessage = z.infer<typeof KvMessageSchema>;
