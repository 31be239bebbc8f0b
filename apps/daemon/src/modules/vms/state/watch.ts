/** Streams all VMs, and then their changes, from this replica's cache. */
import type { ResourceChanges } from '@quorate/core/api/resources';
import type { Vm, WatchVmsInput } from '@quorate/core/api/vms';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { createAlarm } from '@quorate/kit/alarm';
import { ALL_PROJECTS, type ProjectFilter } from '../../../platform/rpc/project-scope';
import type { VmResource } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';
import { filterByProject, readCaches, toVm, USAGE_WAIT_MS } from './queries';

export type WatchOptions = WatchVmsInput & { readonly projects?: ProjectFilter };

const VMS_PER_MESSAGE = 200;
/** Changes within this time are combined into one message. */
const BATCH_DELAY_MS = 100;
/** A job that fails does not change the VM's record, so the jobs of busy VMs are checked at this interval. */
const TASK_CHECK_INTERVAL_MS = 2_000;
/** The cache of a replica without quorum no longer changes, so a linearizable read at this interval ends the stream. */
const QUORUM_CHECK_INTERVAL_MS = 10_000;

/**
 * Yields the messages of `vms.watch` until the signal aborts. A slow client receives only the latest state of each VM,
 * so the stream buffers at most one name per VM.
 *
 * @param options - With `changesOnly`, the initial list has only the VMs with an unfinished task, whose jobs the stream
 *   must follow. With `name` or `selector`, the stream omits all other VMs.
 * @throws The errors of a linearizable read, also if the replica loses its quorum later.
 */
export async function* watchVms(
  deps: VmsDeps,
  signal: AbortSignal,
  { changesOnly = false, name: onlyName, selector, projects = ALL_PROJECTS }: WatchOptions = {},
): AsyncGenerator<ResourceChanges<Vm>, void, void> {
  const { clock } = deps;
  const cache = await readCaches(deps, signal);
  const matchesLabels = compileSelector(selector);
  const isSelected = (vm: VmResource | undefined): vm is VmResource =>
    vm !== undefined && matchesLabels(vm.metadata.labels);
  const initial = filterByProject(selectVms(cache, onlyName), projects).filter(
    (vm) => (!changesOnly || vm.value.task?.isDone === false) && isSelected(vm),
  );
  const changed = new Set(initial.map(({ name }) => name));
  /** The job IDs of the VMs that the client knows as busy, by VM name. */
  const busy = new Map<string, string>();
  const alarm = createAlarm(signal, clock);
  const markChanged = ({ name, value }: VmResource): void => {
    if ((onlyName !== undefined && name !== onlyName) || !projects.includes(value.spec.project)) return;
    changed.add(name);
    alarm.ring();
  };
  const unsubscribeVms = deps.store.subscribe(({ before, after }) => {
    const vm = [before, after].find(isSelected);
    if (vm !== undefined) markChanged(vm);
  });
  const unsubscribeNodes = deps.nodeRecords.subscribe(({ name, before, after }) => {
    if (before?.value.isAlive !== after?.value.isAlive)
      cache.find('node', name).filter(isSelected).forEach(markChanged);
  });
  let unsentInitial = changed.size;
  let tasksCheckedAtMs = clock.monotonic();
  let quorumCheckedAtMs = clock.monotonic();
  try {
    for (let isReset = true; !signal.aborted; isReset = false) {
      const names = [...changed].slice(0, VMS_PER_MESSAGE);
      for (const name of names) changed.delete(name);
      unsentInitial -= names.length;
      const isTaskCheckDue = clock.monotonic() - tasksCheckedAtMs >= TASK_CHECK_INTERVAL_MS;
      if (isTaskCheckDue) tasksCheckedAtMs = clock.monotonic();
      const deleted = names.filter((name) => !isSelected(cache.get(name)));
      for (const name of names) busy.delete(name);
      const examined = [...names, ...(isTaskCheckDue ? busy.keys() : [])]
        .map((name) => cache.get(name))
        .filter(isSelected);
      await deps.usage.update(new Set(examined.map(({ value }) => value.node)), { waitMs: USAGE_WAIT_MS });
      const vms = (await Promise.all(examined.map((vm) => toVm(deps, vm, signal)))).filter(
        ({ metadata: { fullName }, status }) => !busy.has(fullName) || busy.get(fullName) !== status.task?.jobId,
      );
      for (const { metadata, status } of vms) {
        if (status.task === null) busy.delete(metadata.fullName);
        else busy.set(metadata.fullName, status.task.jobId);
      }
      if (isReset || vms.length + deleted.length > 0)
        yield { isReset, isSynced: unsentInitial <= 0, changed: vms, deleted };
      if (clock.monotonic() - quorumCheckedAtMs >= QUORUM_CHECK_INTERVAL_MS) {
        await deps.store.read(signal);
        quorumCheckedAtMs = clock.monotonic();
      }
      if (changed.size === 0 && (await alarm.sleep(TASK_CHECK_INTERVAL_MS))) await clock.sleep(BATCH_DELAY_MS, signal);
    }
  } finally {
    unsubscribeVms();
    unsubscribeNodes();
  }
}

const selectVms = (cache: VmsDeps['store']['cache'], onlyName: string | undefined) =>
  onlyName === undefined ? cache.all() : [cache.get(onlyName) ?? []].flat();
