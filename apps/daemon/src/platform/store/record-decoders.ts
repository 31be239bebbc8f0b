/** Checks whether this version can read a record, in the live store or in a snapshot. */
import { getRecordKind, isStoredKind, type ReadableKind, type StoredKind } from '@quorate/core/browse/kinds';
import { AppError } from '@quorate/core/errors/app-error';
import type { KeyValue } from '@quorate/etcd/api';
import type * as z from 'zod';
import { createCodec } from './records';
import { keyToPath } from './walk-records';

/** Throws AppError if the record is invalid. */
type RecordDecoder = (kv: KeyValue) => unknown;
export type RecordDecoders = Readonly<Partial<Record<StoredKind, RecordDecoder>>>;

/** Returns why this version cannot read the record, or null if it can or if the record's kind has no decoder. */
export type RecordCheck = (kv: KeyValue) => string | null;

export const createDecoder = (schema: z.ZodType): RecordDecoder => createCodec(schema).decode;

/**
 * Creates the record check from the decoders of all modules. Every kind that users can browse needs a decoder. For
 * internal kinds, a decoder is optional.
 */
export const createRecordCheck =
  (decoders: RecordDecoders & Readonly<Record<ReadableKind, RecordDecoder>>): RecordCheck =>
  (kv) => {
    const kind = getRecordKind(keyToPath(kv.key));
    try {
      if (isStoredKind(kind)) decoders[kind]?.(kv);
      return null;
    } catch (error) {
      if (error instanceof AppError) return error.message;
      throw error;
    }
  };
