import { expect, it } from 'vitest';
import { nextName } from './next-name';

it.each([
  [['quorate-0', 'quorate-1', 'quorate-2'], 'quorate-3'],
  [['n3', 'n1', 'spare-9'], 'n4'],
  [['berlin'], 'berlin-2'],
])('given the names %j, suggests %s', (taken, next) => {
  expect(nextName(taken)).toBe(next);
});
