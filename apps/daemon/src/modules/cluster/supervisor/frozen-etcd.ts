import type { EtcdProcess } from '@quorate/etcd/api';
import type { Clock } from '@quorate/kit/clock';
import { readKernelFile } from '@quorate/kit/kernel-file';
import { isProcessStopped, signalProcess } from '@quorate/kit/process-info';

const LOOK_EVERY_MS = 2_000;
/** Looks are counted instead of time, so that etcd is not killed after the daemon was stopped together with it. */
const MAX_STOPPED_LOOKS = 4;

/**
 * Kills etcd if it stays stopped for six to eight seconds, so that the supervisor starts it again. An etcd that waits
 * for the CPU or its disk is left alone, because a new one would wait too.
 *
 * @returns True if etcd was killed, and false when it has exited for another reason.
 */
export const killEtcdIfFrozen = async (
  { pid, exited }: Pick<EtcdProcess, 'exited' | 'pid'>,
  clock: Pick<Clock, 'sleep'>,
): Promise<boolean> => {
  const running = new AbortController();
  void exited.then(() => running.abort());
  let previous: string | null = null;
  for (let looks = 0; looks < MAX_STOPPED_LOOKS;) {
    await clock.sleep(LOOK_EVERY_MS, running.signal).catch(() => undefined);
    if (running.signal.aborted) return false;
    const current = isProcessStopped(pid) ? readContextSwitches(pid) : null;
    looks = current === null ? 0 : 1 + (current === previous ? looks : 0);
    previous = current;
  }
  return signalProcess(pid, 'SIGKILL');
};

/** The counters change if the process has run between two looks, as it does under a CPU limit that uses signals. */
const readContextSwitches = (pid: number): string =>
  String(readKernelFile(`/proc/${pid}/status`).match(/ctxt_switches:.*/g));
