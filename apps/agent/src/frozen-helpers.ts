import { dirname } from 'node:path';
import type { HostServiceName } from '@quorate/core/nodes/service-restarts';
import { noteRestart } from '@quorate/host/restart-notes';
import { isProcessStopped, signalProcess } from '@quorate/kit/process-info';
import { isAlive, type QemuProcess } from '@quorate/qemu/process';

/**
 * Returns true if a helper that protects HA VMs is running. A stopped helper protects nothing, so it is killed, and the
 * caller starts another one. After SIGKILL, a watchdog does not run the trap that kills its VM.
 */
export const isHelperRunning = async (
  helper: QemuProcess,
  { agentDir, service }: { readonly agentDir: string; readonly service: HostServiceName },
): Promise<boolean> => {
  if (!(await isAlive(helper))) return false;
  if (!isProcessStopped(helper.pid) || !signalProcess(helper.pid, 'SIGKILL')) return true;
  void noteRestart(dirname(agentDir), service);
  return false;
};
