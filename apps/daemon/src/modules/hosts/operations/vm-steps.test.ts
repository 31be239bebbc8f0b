import { expect, it, onTestFinished, vi } from 'vitest';
import * as definitions from '../../compute/definitions/vm';
import type { OperationsDeps } from './deps';
import type { StepInput, StepOutcome } from './step';
import { returnVms } from './vm-steps';

it("starts a project's VMs in order before it fails for the earlier VMs of another project", async () => {
  const specs = [
    ...Array.from({ length: 250 }, (_, startOrder) => ({ id: `a${startOrder}`, project: 'noisy', startOrder })),
    { id: 'web', project: 'shop', startOrder: 400 },
    { id: 'db', project: 'shop', startOrder: 300 },
  ];
  const all = () => specs.map((spec) => ({ name: spec.id, value: { spec, desired: 'running' } }));
  const store = vi.spyOn(definitions, 'createVmsStore').mockReturnValue({ read: async () => ({ all }) } as never);
  onTestFinished(() => store.mockRestore());
  const running: string[] = [];
  const vms = {
    get: async (name: string) => ({ status: { state: running.includes(name) ? 'running' : 'powered-off' } }),
    start: async ({ name }: { name: string }) => name.startsWith('a') || running.push(name),
  };
  const compute = { services: { vms }, forHosts: { isVmBusy: async () => false } };
  const deps = { clock: { now: () => 600_000 }, compute } as unknown as OperationsDeps;
  const visit = { stepAtMs: 0, vms: specs.map(({ id }) => ({ id, name: id, wasStopped: true, attempts: 0 })) };
  const input = { visit, record: { startedBy: 'ada' }, host: { name: 'n1' } } as unknown as StepInput;
  let outcome: StepOutcome | null = null;
  for (let round = 0; round < 10 && outcome?.kind !== 'fail'; round += 1) {
    outcome = await returnVms(deps, input);
    if (outcome?.kind === 'wait') Object.assign(visit, outcome.changes);
  }
  expect(running).toEqual(['db', 'web']);
  expect(outcome).toMatchObject({ kind: 'fail', message: 'VM a0 did not start again: it is powered-off' });
});
