// Converts etcd records to the form that the backup browser shows, and redacts their secrets.

import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import { createTooDeepError, isTooDeep } from '@quorate/core/api/depth';
import type { FieldChange } from '@quorate/core/browse/compare-fields';
import { getRecordKind } from '@quorate/core/browse/kinds';
import { isHiddenKind, REDACTED, redactRecord } from '@quorate/core/browse/redact';
import { type Json, JsonSchema } from '@quorate/core/text/json-value';
import type { KeyValue } from '@quorate/etcd/api';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import { keyToPath } from '../../../platform/store/walk-records';

/** Returns a record's metadata without its value. */
export const toRecordHead = (kv: KeyValue): RecordHead => {
  const path = keyToPath(kv.key);
  return {
    path,
    kind: getRecordKind(path),
    sizeBytes: kv.value.length,
    createRevision: String(kv.createRevision),
    modRevision: String(kv.modRevision),
    isLeased: kv.lease !== 0n,
  };
};

/** Returns a record with its decoded value. Secrets are redacted unless `secrets` is true. */
export const describeRecord = (
  kv: KeyValue,
  { secrets }: { readonly secrets: boolean },
  validateRecord: RecordCheck,
): SnapshotRecord => {
  const head = toRecordHead(kv);
  const problem = validateRecord(kv);
  const { form, value } = readValue(kv.value);
  if (secrets) return { ...head, form, value, problem, isRedacted: false };
  // Hide the entire value, because without known fields it is impossible to tell which parts are secret.
  if (isHiddenKind(head.path) || (form !== 'json' && problem !== null))
    return { ...head, form: 'hidden', value: REDACTED, problem, isRedacted: true };
  const redacted = asJson(redactRecord(head.path, value));
  return { ...head, form, value: redacted, problem, isRedacted: JSON.stringify(redacted) !== JSON.stringify(value) };
};

/** Redacts both values of a changed field, so that a secret is only reported as changed. */
export const redactChange = (
  path: string,
  { field, before, after }: FieldChange,
): { field: string; before?: Json; after?: Json } => {
  // A string in place of the whole record means that the record is not readable JSON, so it is hidden entirely.
  const redact = (value: unknown) =>
    field === '' && typeof value === 'string' ? REDACTED : asJson(redactRecord(path, value, field));
  return {
    field,
    ...(before === undefined ? {} : { before: redact(before) }),
    ...(after === undefined ? {} : { after: redact(after) }),
  };
};

/**
 * Decodes a value as JSON, as UTF-8 text, or else as base64. The result is not redacted, so the caller must redact it
 * before showing it.
 */
export const readValue = (bytes: Uint8Array): { readonly form: 'json' | 'text' | 'binary'; readonly value: Json } => {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    const json = parseJson(text);
    return json === undefined ? { form: 'text', value: text } : { form: 'json', value: json };
  } catch {
    return { form: 'binary', value: Buffer.from(bytes).toString('base64') };
  }
};

const asJson = (value: unknown): Json => {
  if (isTooDeep(value)) throw createTooDeepError();
  return JsonSchema.parse(value);
};

const parseJson = (text: string): Json | undefined => {
  try {
    return asJson(JSON.parse(text));
  } catch {
    return undefined;
  }
};
