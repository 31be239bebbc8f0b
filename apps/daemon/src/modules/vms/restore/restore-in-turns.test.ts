import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { restoreInTurns } from './restore-in-turns';

it("restores a project's VMs in their order, without waiting for 250 earlier VMs of another project", async () => {
  const vms = [
    ...Array.from({ length: 250 }, () => ({ name: 'noisy', project: 'noisy', startOrder: 0 })),
    { name: 'web', project: 'shop', startOrder: 20 },
    { name: 'db', project: 'shop', startOrder: 10 },
    { name: 'dns', project: 'default', startOrder: 100 },
  ];
  const restored: string[] = [];
  await restoreInTurns(vms, {
    getSpec: (vm) => vm,
    restore: async ({ name }) => void restored.push(await setImmediate(name)),
    signal: new AbortController().signal,
  });
  expect(restored).toHaveLength(vms.length);
  expect(restored.slice(0, 15).filter((name) => name !== 'noisy')).toEqual(['dns', 'db', 'web']);
});
