/** Converts the records of earlier releases when they are read. See "Old data" in STORED.md. */
import { isTooDeep } from '@quorate/core/api/depth';
import { applyMigrations, MIGRATIONS } from '@quorate/core/old-data/migrations';
import { tryParseJson } from '@quorate/core/text/json';
import type { KeyValue } from '@quorate/etcd/api';
import { keys } from './keys';

const CONVERSIONS = MIGRATIONS.filter(({ isRetired }) => !isRetired);
const UTF_8 = new TextDecoder();

/** A kind is either a single key, or a prefix with keys under it. */
export const isKeyOfKind = (key: string, kind: string): boolean => {
  const end = keys.root.length + kind.length;
  return (
    key.startsWith(kind, keys.root.length) && (key.length === end || key[end] === '/') && key.startsWith(keys.root)
  );
};

const findConversions = (key: string) => CONVERSIONS.filter(({ kind }) => isKeyOfKind(key, kind));

/** Returns the parsed JSON of the record at `key` in the current format. */
export const migrateJson = (key: string, json: unknown): unknown => applyMigrations(json, findConversions(key));

/** Like `migrateJson`, for code that handles records as bytes. Returns `kv` itself if it is current or unreadable. */
export const migrateRecord = (kv: KeyValue): KeyValue => {
  const conversions = findConversions(kv.key);
  if (conversions.length === 0) return kv;
  const stored = tryParseJson(UTF_8.decode(kv.value));
  const current = applyMigrations(stored, conversions);
  return current === stored || isTooDeep(stored) ? kv : { ...kv, value: Buffer.from(JSON.stringify(current)) };
};
