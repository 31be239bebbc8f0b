import { expect, it } from 'vitest';
import { evaluateRuntime } from './runtime-end-of-life';

const evaluate = (nodeVersion: string | undefined, now: string) =>
  evaluateRuntime({ nodeVersion, nowMs: Date.parse(now) }, 'n0');

it('warns from the day after the end-of-life date', () => {
  expect(evaluate('24.24.0', '2028-04-30T23:59:59Z')).toEqual([]);
  expect(evaluate('24.24.0', '2028-05-01T00:00:00Z')).toMatchObject([
    { code: 'RUNTIME_END_OF_LIFE', severity: 'warning', subject: 'n0', evidence: 'support ended on 2028-04-30' },
  ]);
});

it.each(['99.0.0', undefined])('does not warn about the version %s', (version) => {
  expect(evaluate(version, '2040-01-01')).toEqual([]);
});
