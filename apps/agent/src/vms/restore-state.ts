/** What the agent knows in memory about the instant restore of one VM. `restore-copy.ts` changes it. */
import type { RestoreReport, VmSpec } from '@quorate/core/compute/vm';

/** Further copies would only share the same bandwidth, and each copy of a stopped VM needs a process. */
const MAX_COPIES = 4;

/** Limits the background copies of a node. A guest's own reads need no turn. */
export const createCopyTurns = () => {
  const holders = new Set<string>();
  return {
    /** Returns true if the VM with this ID already had a turn, or has got one now. */
    take: (id: string): boolean => {
      if (holders.size < MAX_COPIES) holders.add(id);
      return holders.has(id);
    },
    release: (id: string): void => void holders.delete(id),
  };
};

/** Creates the state. `onChange` is called after each change of the report. */
export const createRestoreState = (onChange: () => void) => {
  let report: RestoreReport | undefined;
  const getReport = ({ restore }: VmSpec): RestoreReport | undefined =>
    restore !== undefined && report?.id === restore.id ? report : undefined;
  return {
    /** True while a replica's call copies the disks. Only one call does that at a time. */
    isCopying: false,
    /** The ID of the restore whose backup QEMU can connect to now, or null. */
    servedId: null as string | null,
    /** Makes the copy of a stopped VM release the VM's lock. Every operation that requests the lock calls this. */
    yieldLock: (): void => undefined,
    /** Returns undefined until the restore in this spec has had a result on this agent. */
    getReport,
    /** Changes the report. A restore that has found corrupt data stays `failed`, with that reason. */
    update: (spec: VmSpec, change: Partial<RestoreReport>): void => {
      if (spec.restore === undefined) return;
      const current = getReport(spec) ?? { id: spec.restore.id, state: 'waiting', percent: 0, detail: null };
      const failure = current.state === 'failed' ? { state: current.state, detail: current.detail } : {};
      report = { ...current, ...change, ...failure };
      onChange();
    },
  };
};
