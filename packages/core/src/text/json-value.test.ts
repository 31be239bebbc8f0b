import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import * as z from 'zod';
import { JsonSchema } from './json-value';

it('accepts the same values as z.json()', async () => {
  const anything = fc.anything({
    withBigInt: true,
    withDate: true,
    withMap: true,
    withNullPrototype: true,
    withSparseArray: true,
    withTypedArray: true,
  });
  const zodJson = z.json();
  await fc.assert(
    fc.property(
      fc.oneof(anything, fc.jsonValue()),
      (value) => JsonSchema.safeParse(value).success === zodJson.safeParse(value).success,
    ),
  );
});

it('is required when used as an object field', () => {
  expect(
    [{}, { result: undefined }, { result: null }].map(
      (input) => z.object({ result: JsonSchema }).safeParse(input).success,
    ),
  ).toEqual([false, false, true]);
});
