import { expect, it } from 'vitest';
import { getCpuWarnings } from './cpu-warnings';

it('warns only if the vCPUs exceed the known CPUs of the node', () => {
  const nodes = [{ name: 'n1', cpus: 2 }];
  expect(getCpuWarnings({ node: 'n1', spec: { cpus: 3 } }, nodes)).toMatchObject([{ code: 'VCPUS_EXCEED_NODE' }]);
  expect(getCpuWarnings({ node: 'n1', spec: { cpus: 2 } }, nodes)).toEqual([]);
  expect(getCpuWarnings({ node: 'n2', spec: { cpus: 3 } }, nodes)).toEqual([]);
});
