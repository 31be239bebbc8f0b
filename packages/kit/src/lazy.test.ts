import { expect, it } from 'vitest';
import { lazy } from './lazy';

it('makes its value when it is first asked for, and once, also when it is undefined', () => {
  let made = 0;
  const value = lazy(() => {
    made += 1;
    return undefined;
  });
  expect(made).toBe(0);
  expect([value(), value(), made]).toEqual([undefined, undefined, 1]);
});
