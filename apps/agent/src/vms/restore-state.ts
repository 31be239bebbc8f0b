/** What the agent knows in memory about the instant restore of one VM. `restore-copy.ts` changes it. */
import type { RestoreReport, VmSpec } from '@quorate/core/vms/vm';
import type { VmContext } from './deps';

/** Further copies would only share the same bandwidth, and each copy of a stopped VM needs a process. */
const MAX_COPIES = 4;
/** QEMU waits up to 16 s between two attempts to connect to the backup. */
const SOURCE_GRACE_MS = 30_000;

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

/** The detail in the status of a VM for which `isWaitingForBackup` is true. */
export const WAITING_FOR_BACKUP = 'QEMU is waiting for the backup repository, and continues automatically';

type RestoringVm = {
  readonly transientState: string | null;
  readonly record: { readonly spec: VmSpec };
  readonly restore: Pick<ReturnType<typeof createRestoreState>, 'mayBlockQemu'>;
};

/**
 * Returns true if QEMU does not respond while its backup is missing or slow. A reset or a pause blocks the monitor
 * until the open reads have finished. Such a VM is intact, so it keeps its state and is not reported as `unresponsive`.
 */
export const isWaitingForBackup = ({ transientState, record, restore }: RestoringVm): boolean =>
  transientState === 'unresponsive' && restore.mayBlockQemu(record.spec);

/** Tracks whether QEMU can be waiting for a backup. `now` returns monotonic milliseconds. */
const createSourceWaits = (now: () => number) => {
  let openCount = 0;
  let endedAtMs = Number.NEGATIVE_INFINITY;
  return {
    /** Records that the backup is being opened or read until `work` settles. */
    track: <T>(work: Promise<T>): Promise<T> => {
      openCount += 1;
      return work.finally(() => {
        openCount -= 1;
        endedAtMs = now();
      });
    },
    isRecent: (): boolean => openCount > 0 || now() - endedAtMs < SOURCE_GRACE_MS,
  };
};

/** Creates the state. The context's `onStatusChange` is called after each change of the report. */
export const createRestoreState = (getContext: () => Pick<VmContext, 'clock' | 'onStatusChange'>) => {
  let report: RestoreReport | undefined;
  /** The report at the time when corrupt data last stopped the copy itself, and not only a read of the guest. */
  let stoppedCopy: RestoreReport | undefined;
  const getReport = ({ restore }: VmSpec): RestoreReport | undefined =>
    restore !== undefined && report?.id === restore.id ? report : undefined;
  return {
    /** True while a replica's call copies the disks. Only one call does that at a time. */
    isCopying: false,
    /** The ID of the restore whose backup QEMU can connect to now, or null. */
    servedId: null as string | null,
    /** The ID of the restore whose disks are known to be complete, or null. */
    completeId: null as string | null,
    waits: createSourceWaits(() => getContext().clock.monotonic()),
    /** Returns true if a missing or slow backup can explain why the VM's QEMU does not respond. */
    mayBlockQemu({ restore }: VmSpec): boolean {
      if (restore === undefined || restore.id === this.completeId) return false;
      return restore.id !== this.servedId || this.waits.isRecent();
    },
    /** Makes the copy of a stopped VM release the VM's lock. Every operation that requests the lock calls this. */
    yieldLock: (): void => undefined,
    /** Returns undefined until the restore in this spec has had a result on this agent. */
    getReport,
    /** Changes the report. A restore that has found corrupt data or lost data stays `failed`, with that reason. */
    update: (spec: VmSpec, change: Partial<RestoreReport>): void => {
      if (spec.restore === undefined) return;
      const current = getReport(spec) ?? { id: spec.restore.id, state: 'waiting', percent: 0, detail: null };
      const failure = current.state === 'failed' ? { state: current.state, detail: current.detail } : {};
      report = { ...current, ...change, ...failure };
      getContext().onStatusChange();
    },
    /** Records that corrupt data has stopped the copy at the reported percentage. */
    recordStoppedCopy: (spec: VmSpec): void => {
      stoppedCopy = getReport(spec);
    },
    /** Reports progress. Passing the place where corrupt data stopped the copy shows a repair, and ends `failed`. */
    advance(spec: VmSpec, percent: number): void {
      if (stoppedCopy !== undefined && stoppedCopy.id === spec.restore?.id && percent > stoppedCopy.percent) {
        report = undefined;
        stoppedCopy = undefined;
      }
      this.update(spec, { state: 'copying', percent, detail: null });
    },
  };
};
