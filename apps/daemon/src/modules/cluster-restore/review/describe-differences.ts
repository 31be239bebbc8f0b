/**
 * Describes how two versions of a record differ, in the words of the dashboard and without secrets. The sentences do not
 * mention a backup, because the other version can also come from an undo.
 */
import { compareFields } from '@quorate/core/browse/compare-fields';
import { getKindTraits, type StoredKind } from '@quorate/core/browse/kinds';
import { REDACTED, redactRecord } from '@quorate/core/browse/redact';
import { isSettingKey } from '@quorate/core/config/cluster-settings';
import { formatSetting, getSettingField } from '@quorate/core/config/setting-labels';
import { formatDuration } from '@quorate/core/text/duration';
import { capitalize, formatBytes, formatTime } from '@quorate/core/text/format';
import { isRecord } from '@quorate/core/text/json';
import * as z from 'zod';
import { keyToPath } from '../../../platform/store/walk-records';
import { parseRecord, type RecordVersions } from './data-sets';

const ObjectSchema = z.looseObject({});
/** The fields that say who wrote a record and when, and nothing about its effect. */
const BOOKKEEPING = /^(v|id|edit|metadata\.(generation|specDigest)|(created|updated|set)(At|AtMs|By)|activeSinceMs)$/;
/** The parts of a path that only group the fields of a stored record. */
const CONTAINER = /^(spec|metadata|values|secrets|overrides)\./;
/** The maps whose keys users choose. Such a key is shown as it was typed. */
const USER_KEY = /^(.*?\b(?:labels|annotations|payload))\.(.+)$/;
const ACRONYMS = /\b(acme|ca|cidr|cpu|dhcp|dns|ha|http|id|ip|mac|mtu|nat|nfs|s3|tls|url|vlan|vm|vni)(?=s?\b)/g;

/**
 * Returns one line for each field that differs, and none only if the versions have the same effect.
 *
 * @param options.isKept - True if the record cannot be rolled back.
 */
export const describeDifferences = (
  kind: StoredKind,
  { key, current, target }: RecordVersions,
  { isKept }: { readonly isKept: boolean },
): string[] => {
  const { statusFields = [] } = getKindTraits(kind);
  const [newer, old] = [current, target].map((kv) => (kv === undefined ? {} : parseRecord(ObjectSchema, kv)));
  if (newer === null || old === null) return ['One version of the record is unreadable.'];
  const isShown = (field: string) => !BOOKKEEPING.test(field) && !statusFields.includes(field.replace(/\..*/s, ''));
  const listValues = (field: string, value: unknown) =>
    new Map(value === undefined ? [] : listLeaves(field, redactRecord(keyToPath(key), value, field)));
  const differences = compareFields(newer, old).filter(({ field }) => isShown(field));
  const lines = differences.flatMap(({ field: parent, before, after }) => {
    const newerValues = listValues(parent, before);
    const oldValues = listValues(parent, after);
    const fields = [...new Set([...newerValues.keys(), ...oldValues.keys()])].filter(isShown);
    return fields.flatMap((field) => {
      const label = formatLabel(field);
      const now = formatValue(field, newerValues.get(field));
      const then = formatValue(field, oldValues.get(field));
      if (current === undefined || target === undefined)
        return now === then ? [] : `${label}: ${current === undefined ? then : now}`;
      // Secrets and rounded sizes can look the same in both versions.
      if (now === then) return `${label}: differs`;
      return isKept ? `${label}: stays ${now}, instead of ${then}` : `${label}: now ${now}, or ${then} if rolled back`;
    });
  });
  return lines.length === 0 && differences.length > 0 ? ['Only empty fields differ.'] : lines;
};

const listLeaves = (field: string, value: unknown): (readonly [string, unknown])[] =>
  isRecord(value)
    ? Object.entries(value).flatMap(([name, part]) => listLeaves(`${field}.${name}`, part))
    : [[field, value]];

/** Converts a path such as `spec.healthCheck.intervalMs` to "Health check interval". */
const formatLabel = (field: string): string => {
  const path = field.replace(CONTAINER, '');
  if (isSettingKey(path)) return getSettingField(path).label;
  const [, map, userKey] = USER_KEY.exec(path) ?? [];
  return map === undefined ? capitalize(toWords(path)) : `${capitalize(toWords(map))} "${userKey}"`;
};

const toWords = (path: string): string =>
  path
    .replace(/ciphertext$/i, 'Secret')
    .replace(/(AtMs|Ms|Bytes)$/, '')
    .replaceAll(/\bis(?=[A-Z])/g, '')
    .replaceAll(/[._]|(?<=[a-z\d])(?=[A-Z])/g, ' ')
    .toLowerCase()
    .replaceAll(ACRONYMS, (word) => word.toUpperCase());

/** The end of a field's name gives the unit of a number. */
const formatValue = (field: string, value: unknown): string => {
  if (isEmpty(value)) return 'none';
  if (value === REDACTED) return 'set (hidden)';
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (Array.isArray(value)) return value.map((item) => formatValue(field, item)).join(', ');
  if (isRecord(value)) {
    const parts = Object.entries(value).filter(([, part]) => !isEmpty(part));
    return `(${parts.map(([name, part]) => `${toWords(name)} ${formatValue(name, part)}`).join(', ')})`;
  }
  const path = field.replace(CONTAINER, '');
  if (isSettingKey(path) && Number.isFinite(Number(value))) return formatSetting(path, String(value));
  if (typeof value !== 'number' || USER_KEY.test(path)) return String(value);
  if (field.endsWith('AtMs')) return formatTime(value);
  if (field.endsWith('Ms')) return formatDuration(value);
  return field.endsWith('Bytes') ? formatBytes(value) : String(value);
};

const isEmpty = (value: unknown): boolean =>
  value === undefined || value === null || value === '' || (Array.isArray(value) && value.length === 0);
