import { filterKinds, getRecordKind, isStoredKind } from '@quorate/core/browse/kinds';
import { describe, expect, it } from 'vitest';
import { keys, keysForKind } from './keys';
import { keyToPath } from './walk-records';

const JOB = 'abc12340v5000000001aaaabbbb';

describe('keys', () => {
  /** Collects all key constants, and the results of calling all key builders with a sample ID. */
  const collectKeys = (group: object): readonly string[] =>
    Object.values(group).flatMap((value: unknown) => {
      if (typeof value === 'string') return [value];
      if (typeof value === 'object' && value !== null) return collectKeys(value);
      return typeof value === 'function' ? [String(value(JOB, JOB, JOB))] : [];
    });
  const all = collectKeys(keys);

  it('keeps all keys under one root, so that a snapshot can be read by kind', () => {
    for (const key of all) expect(key.startsWith(keys.root)).toBe(true);
  });

  it('uses only kinds that are in the table of stored kinds', () => {
    const kinds = all.map((key) => getRecordKind(keyToPath(key)));
    // A prefix such as "access/" covers several kinds.
    const isFamily = (kind: string) =>
      kind === '' || (kind.endsWith('/') && filterKinds(() => true).some((storedKind) => storedKind.startsWith(kind)));
    expect(kinds.filter((kind) => !isFamily(kind) && !isStoredKind(kind))).toEqual([]);
  });

  it('gives each kind a prefix that matches no other kind', () => {
    const prefixes = filterKinds(() => true).map((kind) => keysForKind(kind).prefix);
    for (const kind of filterKinds(() => true))
      expect(prefixes.filter((prefix) => keysForKind(kind).getKey('x').startsWith(prefix))).toEqual([
        keysForKind(kind).prefix,
      ]);
  });
});
