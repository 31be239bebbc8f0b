/** Translates zod's validation issues into messages about the configuration file's keys and values. */

import { findClosestMatch } from '@quorate/kit/closest-match';
import type * as z from 'zod';
import type { ConfigGroup, ConfigKey } from './config-keys';
import { getAt, isTree, type Tree } from './tree';

/** A key that fails the schema. `rule` is the message that explains why. */
export type SchemaProblem = {
  readonly key: string;
  readonly value: unknown;
  readonly rule: string;
  /** The key to remove so that the rest can still be validated: the invalid key, or the group of a missing key. */
  readonly prune: string;
};

type KeyCatalog = { readonly keys: readonly ConfigKey[]; readonly groups: readonly ConfigGroup[] };

/**
 * Returns one problem for each invalid, missing or unknown key. The values of unknown keys are omitted, because they
 * could be secrets.
 */
export const toSchemaProblems = (
  issues: readonly z.core.$ZodIssue[],
  values: Tree,
  catalog: KeyCatalog,
): SchemaProblem[] =>
  issues.flatMap((issue): SchemaProblem[] => {
    const path = issue.path.map(String).join('.');
    if (issue.code === 'unrecognized_keys')
      return issue.keys.map((name) => {
        const key = path === '' ? name : `${path}.${name}`;
        return { key, value: undefined, rule: unknownKeyRule(key, catalog), prune: key };
      });
    const map = catalog.keys.find((candidate) => candidate.type === 'map' && path.startsWith(`${candidate.key}.`));
    // Map keys can contain dots, so the entry's name is everything after the map's own key.
    if (map)
      return [
        {
          key: path,
          value: getMapEntry(getAt(values, map.key), path.slice(map.key.length + 1)),
          rule: entryRule(map),
          prune: map.key,
        },
      ];
    const value = path === '' ? undefined : getAt(values, path);
    const key = catalog.keys.find((candidate) => candidate.key === path);
    if (value === undefined)
      return [{ key: path, value, rule: `is required${key ? `. ${key.description}` : ''}`, prune: getParentKey(path) }];
    return [
      {
        key: path,
        value,
        rule: isQuoted(value, key) ? `${describeIssue(issue, key)}; remove the quotes` : describeIssue(issue, key),
        prune: path,
      },
    ];
  });

/**
 * Suggests a similar key in the same group, or else a key with the same name elsewhere, or else the most similar key.
 */
const unknownKeyRule = (key: string, { keys, groups }: KeyCatalog): string => {
  const all = [...keys, ...groups].map((candidate) => candidate.key);
  const siblings = all.filter((candidate) => getParentKey(candidate) === getParentKey(key));
  const name = getLastSegment(key);
  const sibling = findClosestMatch(name, siblings.map(getLastSegment));
  const suggestion =
    sibling === null
      ? (all.find((candidate) => getLastSegment(candidate) === name) ?? findClosestMatch(key, all))
      : (siblings.find((candidate) => getLastSegment(candidate) === sibling) ?? null);
  return suggestion === null ? 'unknown key' : `unknown key; did you mean ${suggestion}?`;
};

const describeIssue = (issue: z.core.$ZodIssue, key: ConfigKey | undefined): string => {
  if (!key) return 'must be a section with nested keys';
  switch (issue.code) {
    case 'invalid_type':
      return typeRule(key);
    case 'invalid_value':
      return `must be one of ${key.choices.join(', ')}`;
    case 'too_small':
    case 'too_big':
      return key.type === 'number' ? rangeRule(key) : lengthRule(issue);
    default:
      return issue.message;
  }
};

/** Returns whether the value is a number or a boolean that was written as a string. */
const isQuoted = (value: unknown, key: ConfigKey | undefined): boolean =>
  typeof value === 'string' &&
  ((key?.type === 'number' && /^\d+$/.test(value)) || (key?.type === 'boolean' && /^(true|false)$/.test(value)));

const getMapEntry = (map: unknown, name: string): unknown => (isTree(map) ? map[name] : undefined);

const entryRule = ({ choices }: ConfigKey): string => `must map each string to one of ${choices.join(', ')}`;

const typeRule = (key: ConfigKey): string => {
  switch (key.type) {
    case 'text':
      return 'must be a string; put the value in quotes';
    case 'duration':
      return 'must be a duration such as 500ms, 30s, 15m, 6h or 7d';
    case 'number':
      return key.isDecimal ? 'must be a number' : 'must be an integer';
    case 'boolean':
      return 'must be true or false';
    case 'choice':
      return `must be one of ${key.choices.join(', ')}`;
    case 'map':
      return entryRule(key);
  }
};

const rangeRule = ({ minimum, maximum }: ConfigKey): string => {
  if (minimum !== undefined && maximum !== undefined) return `must be between ${minimum} and ${maximum}`;
  return minimum === undefined ? `must be at most ${maximum}` : `must be at least ${minimum}`;
};

const lengthRule = (issue: z.core.$ZodIssueTooSmall | z.core.$ZodIssueTooBig): string =>
  issue.code === 'too_small' ? 'must not be empty' : `must be at most ${issue.maximum} characters long`;

const getParentKey = (key: string): string => key.split('.').slice(0, -1).join('.');
const getLastSegment = (key: string): string => key.split('.').at(-1) ?? '';
