/**
 * Readable messages for input that does not match a schema, shared by the API, the CLI and the configuration.
 *
 * Importing this module makes them the default for every zod schema in the process. A message that a schema sets itself
 * takes precedence. Messages never repeat the rejected value, because it may be a secret.
 */
import * as z from 'zod';
import { pluralize } from './format';

const TYPES: Readonly<Record<string, string>> = {
  string: 'a string',
  number: 'a number',
  int: 'an integer',
  bigint: 'an integer',
  boolean: 'true or false',
  array: 'a list',
  tuple: 'a list',
  object: 'an object',
  record: 'an object',
  null: 'null',
};

const FORMATS: Readonly<Record<string, string>> = {
  url: 'a valid URL',
  email: 'a valid email address',
  datetime: 'an ISO 8601 timestamp such as 2026-01-31T12:00:00Z',
  date: 'a date such as 2026-01-31',
  ipv4: 'an IPv4 address',
  ipv6: 'an IPv6 address',
  cidrv4: 'an IPv4 network in CIDR notation',
  cidrv6: 'an IPv6 network in CIDR notation',
  uuid: 'a UUID',
  base64: 'base64-encoded',
  base64url: 'base64url-encoded',
};

type Limit = {
  readonly origin: string;
  readonly inclusive?: boolean | undefined;
  readonly exact?: boolean | undefined;
};

const describeLimit = ({ origin, inclusive, exact }: Limit, side: 'least' | 'most', limit: number | bigint): string => {
  const bound = exact === true ? 'exactly' : `at ${side}`;
  if (origin !== 'string' && origin !== 'array') {
    if (inclusive !== false) return `must be ${bound} ${limit}`;
    return `must be ${side === 'least' ? 'greater' : 'less'} than ${limit}`;
  }
  if (bound === 'at least' && Number(limit) === 1) return 'must not be empty';
  return origin === 'string'
    ? `must be ${bound} ${pluralize(Number(limit), 'character')} long`
    : `must have ${bound} ${pluralize(Number(limit), 'item')}`;
};

const describeChoices = (values: readonly unknown[]): string =>
  `must be ${values.length === 1 ? '' : 'one of '}${values.map(String).join(', ')}`;

const describeFormat = (issue: z.core.$ZodRawIssue<z.core.$ZodIssueInvalidStringFormat>): string => {
  if (issue.format === 'regex') return `must match the pattern ${issue.pattern}`;
  if (issue.format === 'starts_with') return `must start with "${String(issue['prefix'])}"`;
  if (issue.format === 'ends_with') return `must end with "${String(issue['suffix'])}"`;
  return Object.hasOwn(FORMATS, issue.format) ? `must be ${FORMATS[issue.format]}` : 'has an invalid format';
};

/** The zod error map. Most messages are written to follow the name of the field: "must be at least 1". */
export const plainErrorMap: z.core.$ZodErrorMap = (issue) => {
  switch (issue.code) {
    case 'invalid_type':
      if (issue.input === undefined) return 'is required';
      return Object.hasOwn(TYPES, issue.expected) ? `must be ${TYPES[issue.expected]}` : 'has the wrong type';
    case 'too_small':
      return describeLimit(issue, 'least', issue.minimum);
    case 'too_big':
      return describeLimit(issue, 'most', issue.maximum);
    case 'invalid_value':
      return describeChoices(issue.values);
    case 'invalid_format':
      return describeFormat(issue);
    case 'not_multiple_of':
      return `must be a multiple of ${issue.divisor}`;
    case 'unrecognized_keys':
      return `unknown ${issue.keys.length === 1 ? 'field' : 'fields'} ${issue.keys.map((key) => JSON.stringify(key)).join(', ')}`;
    case 'invalid_key':
      return 'is not a valid key';
    case 'invalid_union':
      if (Array.isArray(issue['options']) && issue['options'].length > 0) return describeChoices(issue['options']);
      return issue.input === undefined ? 'is required' : 'does not match any of the accepted formats';
    default:
      return 'is not valid';
  }
};

z.config({ customError: plainErrorMap });

/**
 * Joins the name of a field and the message of its issue: "cpus must be at least 1". A message that has its own subject
 * follows a colon.
 *
 * @param field - The field's path or the option's name. Empty if the issue is about the whole input.
 */
export const describeIssue = (field: string, message = 'is not valid'): string => {
  if (/^(must|is|has|does|contains) /.test(message)) return `${field === '' ? 'the input' : field} ${message}`;
  return field === '' ? message : `${field}: ${message}`;
};
