import { expect, it } from 'vitest';
import * as z from 'zod';
import { describeIssue } from './validation';

const describe = (schema: z.ZodType, value: unknown): string[] =>
  schema.safeParse(value).error?.issues.map(({ path, message }) => describeIssue(path.join('.'), message)) ?? [];

it.each<[string, z.ZodType, unknown]>([
  ['field must be at least 1', z.number().min(1), 0],
  ['field must be greater than 0', z.number().positive(), 0],
  ['field must be at most 64', z.number().max(64), 65],
  ['field must be an integer', z.number().int(), 0.5],
  ['field must be true or false', z.boolean(), 'yes'],
  ['field is required', z.string(), undefined],
  ['field must not be empty', z.string().min(1), ''],
  ['field must be at most 2 characters long', z.string().max(2), 'abc'],
  ['field must have at most 1 item', z.array(z.number()).max(1), [1, 2]],
  ['field must be one of tcp, udp', z.enum(['tcp', 'udp']), 'icmp'],
  ['field must be a valid URL', z.url(), 'nowhere'],
  ['field must match the pattern /^a$/', z.string().regex(/^a$/), 'b'],
  [
    'field.kind must be one of a, b',
    z.discriminatedUnion('kind', [z.object({ kind: z.literal('a') }), z.object({ kind: z.literal('b') })]),
    { kind: 'c' },
  ],
  ['field: unknown field "cpu"', z.strictObject({}), { cpu: 1 }],
  ['field: the name must not be empty', z.string().min(1, 'the name must not be empty'), ''],
])('reports: %s', (message, schema, value) => {
  expect(describe(z.object({ field: schema }), { field: value })).toEqual([message]);
});

it('names the input when the issue is not about a field', () => {
  expect(describe(z.object({}), [])).toEqual(['the input must be an object']);
});
