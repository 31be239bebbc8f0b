import { expect, it } from 'vitest';
import { lazy } from './lazy';

it('computes the value once on first use, even if the value is undefined', () => {
  let calls = 0;
  const value = lazy(() => {
    calls += 1;
    return undefined;
  });
  expect(calls).toBe(0);
  expect([value(), value(), calls]).toEqual([undefined, undefined, 1]);
});
