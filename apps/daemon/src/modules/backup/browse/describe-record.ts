import type { RecordHead, SnapshotRecord } from '@quorate/core/api/browse';
import { isTooDeep, tooDeep } from '@quorate/core/api/depth';
import { type Json, JsonSchema } from '@quorate/core/api/json';
import type { FieldChange } from '@quorate/core/browse/compare-fields';
import { kindOf } from '@quorate/core/browse/kinds';
import { isHiddenKind, REDACTED, redactRecord } from '@quorate/core/browse/redact';
import type { KeyValue } from '@quorate/etcd/api';
import type { RecordCheck } from '../../../platform/store/record-decoders';
import { pathOf } from '../../../platform/store/walk-records';

/** What is told of a record without its value. */
export const headOf = (kv: KeyValue): RecordHead => {
  const path = pathOf(kv.key);
  return {
    path,
    kind: kindOf(path),
    sizeBytes: kv.value.length,
    createRevision: String(kv.createRevision),
    modRevision: String(kv.modRevision),
    isLeased: kv.lease !== 0n,
  };
};

/** The record as it is shown; with `secrets` nothing is left out. */
export const describeRecord = (
  kv: KeyValue,
  { secrets }: { readonly secrets: boolean },
  formProblemOf: RecordCheck,
): SnapshotRecord => {
  const head = headOf(kv);
  const problem = formProblemOf(kv);
  const { form, value } = readValue(kv.value);
  if (secrets) return { ...head, form, value, problem, isRedacted: false };
  // Without its fields nobody can tell what of it is secret.
  if (isHiddenKind(head.path) || (form !== 'json' && problem !== null))
    return { ...head, form: 'hidden', value: REDACTED, problem, isRedacted: true };
  const shown = asJson(redactRecord(head.path, value));
  return { ...head, form, value: shown, problem, isRedacted: JSON.stringify(shown) !== JSON.stringify(value) };
};

/** A field that differs, as it is shown: of a secret, that it differs. */
export const hiddenChange = (
  path: string,
  { field, before, after }: FieldChange,
): { field: string; before?: Json; after?: Json } => {
  // A whole record that is no JSON, or none that is read.
  const shown = (value: unknown) =>
    field === '' && typeof value === 'string' ? REDACTED : asJson(redactRecord(path, value, field));
  return {
    field,
    ...(before === undefined ? {} : { before: shown(before) }),
    ...(after === undefined ? {} : { after: shown(after) }),
  };
};

/** The value in its simplest form; without secrets nothing is left out of it, so it is never shown as it is. */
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
  if (isTooDeep(value)) throw tooDeep();
  return JsonSchema.parse(value);
};

const parseJson = (text: string): Json | undefined => {
  try {
    return asJson(JSON.parse(text));
  } catch {
    return undefined;
  }
};
