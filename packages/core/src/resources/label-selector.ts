/**
 * Parses and evaluates label selectors such as `app=web,tier!=db,zone in (a,b),!canary`. The syntax and meaning follow
 * Kubernetes: https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/#label-selectors
 */
import * as z from 'zod';
import { LabelKeySchema, type Labels, LabelValueSchema } from './metadata';

/** One term of a selector. `values` is null if the term only tests whether the key exists. */
type Requirement = { readonly key: string; readonly values: readonly string[] | null; readonly isNegated: boolean };

const EXISTS = /^(!?)\s*([^\s!=(),]+)$/;
const COMPARISON = /^([^\s!=(),]+)\s*(==|=|!=)\s*([^\s!=(),]*)$/;
const SET = /^([^\s!=(),]+)\s+(in|notin)\s*\(([^()]+)\)$/;
/** Matches the commas that are not inside parentheses. */
const TERM_SEPARATOR = /,(?![^(]*\))/;

const parseTerm = (term: string): Requirement | null => {
  const exists = EXISTS.exec(term);
  if (exists !== null) return { key: exists[2] ?? '', values: null, isNegated: exists[1] === '!' };
  const match = COMPARISON.exec(term) ?? SET.exec(term);
  if (match === null) return null;
  const values = (match[3] ?? '').split(',').map((value) => value.trim());
  return { key: match[1] ?? '', values, isNegated: match[2] === '!=' || match[2] === 'notin' };
};

const isValid = (requirement: Requirement | null): requirement is Requirement =>
  requirement !== null &&
  LabelKeySchema.safeParse(requirement.key).success &&
  (requirement.values ?? []).every((value) => LabelValueSchema.safeParse(value).success);

/** Returns the terms of a selector, or null if the selector is invalid. */
const parseSelector = (selector: string): readonly Requirement[] | null => {
  if (selector.trim() === '') return [];
  const terms = selector.split(TERM_SEPARATOR).map((term) => parseTerm(term.trim()));
  return terms.every(isValid) ? terms : null;
};

const MAX_SELECTOR_LENGTH = 1_024;
export const LabelSelectorSchema = z
  .string()
  // Without `abort`, zod would pass a text of any length to the refinements.
  .max(MAX_SELECTOR_LENGTH, { abort: true })
  .refine(
    (selector) => parseSelector(selector) !== null,
    'must be a label selector: comma-separated terms such as app=web, tier!=db, zone in (a,b), canary or !canary',
  );

/**
 * Compiles a selector to a predicate. An empty or absent selector matches everything, and an invalid selector matches
 * nothing. A negated term also matches resources that do not have its key.
 */
export const compileSelector = (selector = ''): ((labels: Labels) => boolean) => {
  const terms = parseSelector(selector);
  if (terms === null) return () => false;
  return (labels) =>
    terms.every(({ key, values, isNegated }) => {
      const isMatch = Object.hasOwn(labels, key) && (values === null || values.includes(labels[key] as string));
      return isMatch !== isNegated;
    });
};

/** Returns false if no set of labels can match a selector, as with `zone=a,zone=b`. Syntax errors are not reported. */
export const isSatisfiable = (selector: string): boolean => {
  const terms = parseSelector(selector) ?? [];
  // A key that only has negated terms can be left out. For any other key, one value must satisfy all of its terms.
  return terms.every(({ key, values, isNegated }) => {
    if (isNegated) return true;
    const sameKey = terms.filter((term) => term.key === key);
    if (values === null) return !sameKey.some((term) => term.isNegated && term.values === null);
    return values.some((value) => sameKey.every((term) => (term.values?.includes(value) ?? true) !== term.isNegated));
  });
};

/**
 * Returns `labels` with the changes that make a selector match, or null if no labels can match it. A label whose value
 * the selector accepts is kept.
 */
export const toMatchingLabels = (selector: string, labels: Labels): Labels | null => {
  const terms = parseSelector(selector) ?? [];
  const result = { ...labels };
  for (const key of new Set(terms.map((term) => term.key))) {
    const sameKey = terms.filter((term) => term.key === key);
    const isAccepted = (value: string | null): boolean =>
      sameKey.every((term) => (value !== null && (term.values?.includes(value) ?? true)) !== term.isNegated);
    const current = Object.hasOwn(labels, key) ? (labels[key] as string) : null;
    const value = [current, null, ...sameKey.flatMap(({ values }) => values ?? []), 'true', ''].find(isAccepted);
    if (typeof value === 'string') result[key] = value;
    else delete result[key];
  }
  return compileSelector(selector)(result) ? result : null;
};
