/** Finds the VMs that are down or stalled, and remembers from which host a VM has failed over. */
import type { IncidentFacts, VmOutage } from '@quorate/core/incidents/problems';
import { isWithin } from '@quorate/core/incidents/record';
import { hasTaskTrait } from '@quorate/core/vms/task-kinds';
import type { Clock } from '@quorate/kit/clock';
import type { VmRecord, VmsStore } from '../../resources/definitions/vm';
import { getOpenChange, isFailingOver } from '../../vms/state/change-state';
import { isMissing, toReportedState } from '../../vms/state/status';

type VmStatus = ReturnType<VmsStore['cache']['status']>;
type Failover = { readonly from: string; running?: { readonly node: string; readonly atMs: number } };

/** An incident copies a finished failover within seconds. */
const KEEP_MS = 60_000;
/** After a migration's commit, the guest is paused until its new node resumes it. */
const RESUME_WITHIN_MS = 10_000;
const FAILED_STATES: readonly string[] = ['crashed', 'panicked', 'out-of-space', 'io-error', 'missing'];

const getState = ({ node }: VmRecord, status: VmStatus) => {
  // After a migration or a failover, the last report can still be from the previous node.
  if (status.report?.node === node) return toReportedState(status.report);
  return isMissing(status) ? 'missing' : 'unknown';
};

/** Returns null if the VM runs, or if a user has stopped it or is changing it. */
const findOutageState = (vm: VmRecord, status: VmStatus): VmOutage['state'] | null => {
  const state = getState(vm, status);
  if (state === 'stalled' || state === 'unresponsive') return 'stalled';
  if (FAILED_STATES.includes(state)) return 'down';
  if (vm.desired !== 'running') return vm.givenUpReason === undefined ? null : 'down';
  if (state === 'running' || state === 'paused' || state === 'migrating') return null;
  const task = vm.task?.isDone === false && vm.task.kind !== 'vm.start' ? vm.task.kind : undefined;
  // A migration or a snapshot does not explain why a guest has stopped.
  const mayStop = hasTaskTrait(task, 'createsVm') || hasTaskTrait(task, 'setsPowerState');
  if (isFailingOver(vm)) return 'down';
  const isRequested = (state === 'stopped' ? mayStop : task !== undefined) || getOpenChange(vm)?.state === 'pending';
  return isRequested || (state === 'unknown' && vm.task?.isDone !== false) ? null : 'down';
};

const toOutage = ({ spec }: VmRecord, host: string, state: VmOutage['state']): VmOutage => ({
  vm: spec.name,
  host,
  state,
  ha: spec.ha,
  pools: spec.disks.map(({ volume }) => volume.pool.name),
});

export const createOutageTracker = (clock: Pick<Clock, 'now'>) => {
  /** When the migration of each VM that has not resumed yet was committed. */
  const committedAtMs = new Map<string, number>();
  const failovers = new Map<string, Failover>();
  const findLongPause = (vm: VmRecord, status: VmStatus): 'stalled' | null => {
    if (!['migrating', 'unknown'].includes(getState(vm, status))) committedAtMs.delete(vm.spec.name);
    const atMs = committedAtMs.get(vm.spec.name);
    return atMs === undefined || isWithin(RESUME_WITHIN_MS, atMs, clock.now()) ? null : 'stalled';
  };
  return {
    /**
     * Call this for every change of a VM's record, because a failover can finish between two evaluations. Returns the
     * outage of a VM whose failover has just begun, or null.
     */
    noteChange: (before: VmRecord | undefined, after: VmRecord | undefined): VmOutage | null => {
      if (before === undefined) return null;
      const { name } = before.spec;
      if (after?.spec.name !== name || after.desired === 'stopped') {
        failovers.delete(name);
        committedAtMs.delete(name);
        return null;
      }
      if (after.lastMigration?.attempt !== before.lastMigration?.attempt) committedAtMs.set(name, clock.now());
      const isRestart = after.restartsMs?.length && after.restartsMs.at(-1) !== before.restartsMs?.at(-1);
      const isContinued = failovers.has(name) && failovers.get(name)?.running === undefined;
      if (!isRestart || isContinued) return null;
      failovers.set(name, { from: before.node });
      return toOutage(after, before.node, 'down');
    },
    /** Returns true while the passing of time alone can begin an outage. */
    isWaiting: (): boolean => committedAtMs.size > 0,
    /** Lists the VMs whose result can change with time alone. */
    listFollowed: (): string[] => [...committedAtMs.keys(), ...failovers.keys()],
    evaluate: (
      vms: readonly VmRecord[],
      getStatus: (name: string) => VmStatus,
    ): Pick<IncidentFacts, 'outages' | 'restarts'> => {
      const nowMs = clock.now();
      const outages: VmOutage[] = [];
      const restarts: IncidentFacts['restarts'][number][] = [];
      for (const vm of vms) {
        const { name } = vm.spec;
        const status = getStatus(name);
        const pause = findLongPause(vm, status);
        const state = findOutageState(vm, status) ?? pause;
        const failover = failovers.get(name);
        if (failover !== undefined && state === null && getState(vm, status) === 'running')
          failover.running ??= { node: vm.node, atMs: nowMs };
        if (failover?.running !== undefined) {
          if (isWithin(KEEP_MS, failover.running.atMs, nowMs))
            restarts.push({ vm: name, from: failover.from, ...failover.running });
          else failovers.delete(name);
        }
        if (state === null) continue;
        const host = failover !== undefined && failover.running === undefined ? failover.from : vm.node;
        outages.push(toOutage(vm, host, state));
      }
      return { outages, restarts };
    },
  };
};
