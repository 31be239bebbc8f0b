import { expect, it } from 'vitest';
import { tryParseJson } from './json';

it('parses JSON, and returns undefined for absent or invalid text', () => {
  expect(['{"a":1}', 'null'].map(tryParseJson)).toEqual([{ a: 1 }, null]);
  for (const text of ['<html>', '', null, undefined]) expect(tryParseJson(text)).toBeUndefined();
});
