/** Reads a VM's conditions, so that the CLI and the dashboard describe an unmet spec in the same words. */
import type { Condition } from '../resources/metadata';

/** A requested start, stop or edit that the VM's node has not applied. */
export type UnmetSpec = Pick<Condition, 'message' | 'reason'> & {
  /** True if the node tried and failed. False while the node works on the change or cannot be reached. */
  readonly isFailed: boolean;
  /** A few lowercase words for a list, such as "shutting down". */
  readonly summary: string;
};

/** The reason of the condition `Scheduled` while the guest on a silent host may still write to the VM's disks. */
export const OLD_WRITER = 'OldHostMayWrite';

const SUMMARIES: Readonly<Record<string, string>> = {
  Starting: 'starting',
  ShuttingDown: 'shutting down',
  Stopping: 'powering off',
  NodeUnreachable: 'waiting for the host',
  WaitingForStorage: 'waiting for the storage',
  StartFailed: 'start failed',
  StopFailed: 'stop failed',
  UpdateFailed: 'update failed',
  ShutdownTimeout: 'shutdown timed out',
};

/** Returns the VM's unmet spec, or null if the spec is applied. */
export const findUnmetSpec = ({ conditions }: { readonly conditions: readonly Condition[] }): UnmetSpec | null => {
  const converged = conditions.find(({ type }) => type === 'Converged');
  if (converged === undefined || converged.status === 'true') return null;
  const { reason, message } = converged;
  const isFailed = converged.status === 'false';
  return {
    isFailed,
    reason,
    message,
    summary: SUMMARIES[reason] ?? (isFailed ? 'change failed' : 'applying a change'),
  };
};

/** Returns why high availability has not restarted the VM, or null if no restart is blocked. */
export const findRestartProblem = ({ conditions }: { readonly conditions: readonly Condition[] }): string | null =>
  conditions.find(({ type, status }) => type === 'Scheduled' && status === 'false')?.message ?? null;
