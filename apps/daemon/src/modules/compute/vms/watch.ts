/** Streams all VMs, and then their changes, from this replica's cache. */
import type { VmsMessage } from '@quorate/core/api/vms';
import { createAlarm } from '@quorate/kit/alarm';
import type { VmsDeps } from './deps';
import { getUsage, readCaches, toVm, USAGE_WAIT_MS } from './queries';
import { USAGE_INTERVAL_MS } from './usage';

export type WatchOptions = { readonly changesOnly?: boolean | undefined; readonly name?: string | undefined };

const VMS_PER_MESSAGE = 200;
/** Changes within this time are combined into one message. */
const BATCH_DELAY_MS = 100;
/** A job that fails does not change the VM's record, so the jobs of busy VMs are checked at this interval. */
const TASK_CHECK_INTERVAL_MS = 2_000;
const NO_CHANGES: VmsMessage = { isReset: false, isSynced: true, vms: [], deleted: [], usage: [] };

/**
 * Yields the messages of `vms.watch` until the signal aborts. A slow client receives only the latest state of each VM,
 * so the stream buffers at most one name per VM.
 *
 * @param options - With `changesOnly`, the initial list has only the VMs with an unfinished task, whose jobs the stream
 *   must follow. With `name`, the stream omits all other VMs.
 * @throws The errors of a linearizable read, also if the replica loses its quorum later.
 */
export async function* watchVms(
  deps: VmsDeps,
  signal: AbortSignal,
  { changesOnly = false, name: onlyName }: WatchOptions = {},
): AsyncGenerator<VmsMessage, void, void> {
  const { clock } = deps;
  const cache = await readCaches(deps, signal);
  const initial = selectVms(cache, onlyName).filter(({ value }) => !changesOnly || value.task?.isDone === false);
  const changed = new Set(initial.map(({ name }) => name));
  /** The job IDs of the VMs that the client knows as busy, by VM name. */
  const busy = new Map<string, string>();
  const alarm = createAlarm(signal, clock);
  const markChanged = ({ name }: { readonly name: string }): void => {
    if (onlyName !== undefined && name !== onlyName) return;
    changed.add(name);
    alarm.ring();
  };
  const unsubscribeVms = deps.store.subscribe(markChanged);
  const unsubscribeNodes = deps.nodeRecords.subscribe(({ name, before, after }) => {
    if (before?.value.isAlive !== after?.value.isAlive) cache.find('node', name).forEach(markChanged);
  });
  const readUsage = createUsageReader(deps, onlyName);
  let unsentInitial = changed.size;
  let tasksCheckedAtMs = clock.monotonic();
  let usageReadAtMs = clock.monotonic();
  try {
    await updateUsage(deps, onlyName);
    for (let isReset = true; !signal.aborted; isReset = false) {
      const names = [...changed].slice(0, VMS_PER_MESSAGE);
      for (const name of names) changed.delete(name);
      unsentInitial -= names.length;
      const isTaskCheckDue = clock.monotonic() - tasksCheckedAtMs >= TASK_CHECK_INTERVAL_MS;
      if (isTaskCheckDue) tasksCheckedAtMs = clock.monotonic();
      const deleted = names.filter((name) => cache.get(name) === undefined);
      for (const name of names) busy.delete(name);
      const examined = [...names, ...(isTaskCheckDue ? busy.keys() : [])].flatMap((name) => cache.get(name) ?? []);
      const vms = (await Promise.all(examined.map((vm) => toVm(deps, vm, signal)))).filter(
        ({ name, task }) => !busy.has(name) || busy.get(name) !== task?.jobId,
      );
      for (const { name, task } of vms) {
        if (task === null) busy.delete(name);
        else busy.set(name, task.jobId);
      }
      if (isReset || vms.length + deleted.length > 0)
        yield { ...NO_CHANGES, isReset, isSynced: unsentInitial <= 0, vms, deleted };
      if (unsentInitial <= 0 && clock.monotonic() - usageReadAtMs >= USAGE_INTERVAL_MS) {
        const usage = await readUsage(signal);
        usageReadAtMs = clock.monotonic();
        if (usage.length > 0) yield { ...NO_CHANGES, usage };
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

/** Fetches usage samples from all nodes, or only from the node of the named VM. */
const updateUsage = ({ links, store, usage }: VmsDeps, onlyName: string | undefined) => {
  const isNeeded = (node: string) => onlyName === undefined || node === store.cache.get(onlyName)?.value.node;
  return usage.update(links.connectedNodes().filter(isNeeded), { waitMs: USAGE_WAIT_MS });
};

/** Returns a function that returns the usage of all VMs that have a sample, or that had one in the previous call. */
const createUsageReader = (deps: VmsDeps, onlyName: string | undefined) => {
  let previous = new Set<string>();
  return async (signal: AbortSignal): Promise<VmsMessage['usage']> => {
    // This read also ends the stream on a replica without quorum, whose cache no longer changes.
    const cache = await deps.store.read(signal);
    await updateUsage(deps, onlyName);
    const entries = selectVms(cache, onlyName)
      .map((vm) => ({ name: vm.name, usage: getUsage(deps, vm) }))
      .filter(({ name, usage }) => usage !== null || previous.has(name));
    previous = new Set(entries.flatMap(({ name, usage }) => (usage === null ? [] : [name])));
    return entries;
  };
};
