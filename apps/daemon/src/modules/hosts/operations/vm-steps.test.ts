import { expect, it, onTestFinished, vi } from 'vitest';
import * as definitions from '../../resources/definitions/vm';
import type { OperationsDeps } from './deps';
import type { StepInput, StepOutcome } from './step';
import { drain, returnVms } from './vm-steps';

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
  const deps = { clock: { now: () => 600_000 }, vms, isVmBusy: async () => false } as unknown as OperationsDeps;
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

/** Runs a step for the drained host n1, ten minutes after its start, while a task keeps the only VM busy on n2. */
const runWithBusyVm = (step: typeof returnVms, task: object, { attempts = 0, from = 'n2' } = {}) => {
  const all = () => [{ name: 'web', value: { spec: { id: 'web' }, node: 'n2', task: { isDone: false, ...task } } }];
  const store = vi.spyOn(definitions, 'createVmsStore').mockReturnValue({ read: async () => ({ all }) } as never);
  onTestFinished(() => store.mockRestore());
  const deps = {
    clock: { now: () => 600_000 },
    nodes: { planDrain: async () => ({ vms: [] }) },
    isVmBusy: async () => true,
    findMigrationSource: async () => from,
  };
  const visit = { stepAtMs: 0, vms: [{ id: 'web', name: 'web', wasStopped: false, attempts }] };
  const host = { name: 'n1', isOnline: true, node: { state: 'maintenance' } };
  const input = { visit, record: { startedBy: 'ada', confirmed: [] }, host } as unknown as StepInput;
  return step(deps as unknown as OperationsDeps, input);
};

it.each([
  ['n1', 'wait'],
  ['n2', 'continue'],
])('waits only for migrations from the drained host (source %s)', async (from, kind) => {
  expect(await runWithBusyVm(drain, { kind: 'vm.migrate', targetNode: 'n2' }, { from })).toMatchObject({ kind });
});

it.each([
  [{ kind: 'vm.reboot' }, 0, 0],
  [{ kind: 'vm.reboot' }, 1, 0],
  [{ kind: 'vm.migrate', targetNode: 'n3' }, 1, 0],
  [{ kind: 'vm.migrate', targetNode: 'n1' }, 1, 1],
])('waits for a busy VM only while it migrates back (%o, attempt %i)', async (task, attempts, awaited) => {
  expect(await runWithBusyVm(returnVms, task, { attempts })).toHaveProperty('changes.vms.length', awaited);
});
