import { expect, it } from 'vitest';
import { evaluateArchitecture } from './architecture';

it('warns only if no host of the cluster has the architecture', () => {
  expect(evaluateArchitecture('arm64', ['x64', 'arm64']).verdict).toBe('pass');
  expect(evaluateArchitecture('arm64', ['x64', 'x64'])).toMatchObject({
    verdict: 'warn',
    detail: 'this host has the CPU architecture arm64, but the cluster uses x64',
  });
});
