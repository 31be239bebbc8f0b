import fc from 'fast-check';
import { expect, it } from 'vitest';
import { z } from 'zod';
import { JsonSchema } from './json';

it('takes and refuses what the schema of zod does', () => {
  const anything = fc.anything({
    withBigInt: true,
    withDate: true,
    withMap: true,
    withNullPrototype: true,
    withSparseArray: true,
    withTypedArray: true,
  });
  const theirs = z.json();
  fc.assert(
    fc.property(
      fc.oneof(anything, fc.jsonValue()),
      (value) => JsonSchema.safeParse(value).success === theirs.safeParse(value).success,
    ),
  );
});

it('must be there as a field of an object', () => {
  expect(
    [{}, { result: undefined }, { result: null }].map((one) => z.object({ result: JsonSchema }).safeParse(one).success),
  ).toEqual([false, false, true]);
});
