/** The VMs of a simulated node. They start instantly and have no QEMU, but HA VMs hold claims like real ones. */
import { randomUUID } from 'node:crypto';
import { type ChangeResult, toChangeError } from '@quorate/core/vms/change-result';
import { chooseSignedVm, type SignedVm } from '@quorate/core/vms/signed-vm';
import { hasProcess, type ProcessState, type VmSpec, type VmStatus } from '@quorate/core/vms/vm';
import { type DesiredVm, vmCalls, vmRequests } from '@quorate/core/vms/vm-calls';
import type { Launcher } from '@quorate/qemu/launcher';
import { createClaimService } from '../claims';
import { omitIfUnchanged } from '../client/copies-digest';
import type { AgentContext } from '../context';
import { createStatusReporter } from '../vms/status-reporter';
import { SIMULATED_PROCESS } from './simulated-processes';

type SimulatedVm = {
  spec: VmSpec;
  fence: string;
  state: ProcessState;
  since: string;
  run: string;
  change?: ChangeResult;
  signed?: SignedVm | undefined;
};
type Context = Pick<AgentContext, 'callReplica' | 'clock' | 'dir' | 'handle' | 'logger' | 'signal'>;
/** The times say when a replica last read the specs or the statuses of all VMs, by the monotonic clock. */
export type VmCounters = { selfFencedVms: number; specsReadAtMs: number; statusReadAtMs: number };

const PID = SIMULATED_PROCESS.pid;
const IDLE_COUNTERS = { diskReadBytes: 0, diskWrittenBytes: 0, networkReceivedBytes: 0, networkSentBytes: 0 };

const toStatus = ({ spec, state, since, change }: SimulatedVm): VmStatus => ({
  id: spec.id,
  state,
  since,
  pid: hasProcess(state) ? PID : null,
  detail: null,
  isRestartNeeded: false,
  change,
});

const registerRecordCalls = ({ clock, handle }: Context, vms: Map<string, SimulatedVm>, counters: VmCounters): void => {
  handle(vmCalls.specs, async ({ id, unlessDigest }) => {
    if (id === undefined) counters.specsReadAtMs = clock.monotonic();
    const selected = [...vms.values()].filter(({ spec }) => spec.id === (id ?? spec.id));
    const getSigned = ({ signed }: SimulatedVm) =>
      signed && { ...signed, ...(id === undefined && { content: undefined }) };
    const specs = selected.map((vm) => ({
      spec: vm.spec,
      status: toStatus(vm),
      fence: vm.fence,
      signed: getSigned(vm),
    }));
    return omitIfUnchanged(specs, unlessDigest);
  });
  handle(vmCalls.storeSigned, async (input) => {
    for (const { id, signed } of input.vms) {
      const vm = vms.get(id);
      if (vm !== undefined) vm.signed = chooseSignedVm(vm.signed, signed);
    }
    return { skippedIds: input.vms.flatMap(({ id }) => (vms.has(id) ? [] : [id])) };
  });
};

/** Registers the handlers of the VM calls that creation, convergence, reconciliation and failover use. */
export const startSimulatedVms = (context: Context, counters: VmCounters) => {
  const { callReplica, clock, dir, handle, signal } = context;
  const vms = new Map<string, SimulatedVm>();
  const reporter = createStatusReporter(context, () => [...vms.values()].map(toStatus));
  const setState = (vm: SimulatedVm, state: ProcessState): void => {
    Object.assign(vm, { state, since: new Date().toISOString() });
    reporter.check();
    if (vm.spec.ha && !hasProcess(state)) void claims.release(vm.spec);
  };
  const launcher: Launcher = {
    users: null,
    helper: async () => PID,
    launch: async () => PID,
    // The claim service kills a VM only if its claim was not renewed in time.
    kill: async ({ name }) => {
      for (const vm of vms.values()) {
        if (vm.run !== name) continue;
        counters.selfFencedVms += 1;
        setState(vm, 'crashed');
        callReplica(vmRequests.statusChanged, { status: toStatus(vm) }, signal).catch(() => undefined);
      }
    },
  };
  const claims = createClaimService(context, launcher);
  const define = ({ spec, fence, signed }: Pick<SimulatedVm, 'spec' | 'fence' | 'signed'>): SimulatedVm => {
    const vm: SimulatedVm = vms.get(spec.id) ?? {
      spec,
      fence,
      state: 'stopped',
      since: new Date().toISOString(),
      run: '',
    };
    vms.set(spec.id, Object.assign(vm, { spec, fence, signed: chooseSignedVm(vm.signed, signed) }));
    return vm;
  };
  const boot = async (vm: SimulatedVm): Promise<void> => {
    vm.run = randomUUID();
    try {
      if (vm.spec.ha) await claims.hold(vm.spec, { name: vm.run, dir, ...SIMULATED_PROCESS }, signal);
    } catch (error) {
      setState(vm, 'stopped');
      throw error;
    }
    setState(vm, 'running');
  };
  const converge = async ({ changeId: id, power, ...input }: DesiredVm): Promise<void> => {
    const vm = define(input);
    if (vm.change?.id === id || vm.state === 'starting') return;
    try {
      if (power?.state === 'stopped') setState(vm, 'stopped');
      if (power?.state === 'running' && !hasProcess(vm.state)) {
        setState(vm, 'starting');
        await boot(vm);
      }
      vm.change = { id, state: 'applied', error: null };
    } catch (error) {
      vm.change = { id, state: 'failed', error: toChangeError(error) };
    }
    reporter.check();
  };
  const listRunning = () => [...vms.values()].filter(({ state }) => state === 'running').map(({ spec }) => spec);

  handle(vmCalls.define, async (input) => toStatus(define(input)));
  handle(vmCalls.start, async (input) => {
    const vm = define(input);
    if (hasProcess(vm.state)) return toStatus(vm);
    setState(vm, 'starting');
    await boot(vm);
    return toStatus(vm);
  });
  handle(vmCalls.converge, async (desired) => {
    await Promise.all(desired.vms.map(converge));
    return { staleIds: [] };
  });
  handle(vmCalls.undefine, async ({ id }) => {
    vms.delete(id);
    return {};
  });
  handle(vmCalls.list, async ({ ids }) => {
    if (ids === undefined) counters.statusReadAtMs = clock.monotonic();
    return reporter.list({ ids });
  });
  registerRecordCalls(context, vms, counters);
  handle(vmCalls.counters, async () => ({
    vms: listRunning().map(({ id, memoryBytes }) => ({
      id,
      atMs: clock.now(),
      cpuSeconds: process.uptime() / 10,
      memoryBytes,
      ...IDLE_COUNTERS,
    })),
  }));
  return {
    listRunning,
    /** Adds VMs in the state `starting`. Call the returned function to start them once their records exist. */
    prepareVms: (specs: readonly VmSpec[]): (() => Promise<unknown>) => {
      const added = specs.map((spec) => define({ spec, fence: '1' }));
      for (const vm of added) setState(vm, 'starting');
      return () => Promise.all(added.map(boot));
    },
  };
};
