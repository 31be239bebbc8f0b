/**
 * Marks a named point in a multi-step operation, just after a step was made durable. A failpoint does nothing in
 * production. Crash-recovery tests use failpoints to kill or freeze the process at an exact step.
 */
export type Failpoint = (name: string) => void;

const FREEZE_PREFIX = 'freeze:';

/**
 * Creates a failpoint that sends SIGKILL to this process when the configured point is reached. With the prefix
 * `freeze:`, the failpoint sends SIGSTOP instead, once, and the process continues after SIGCONT. etcd uses the same
 * technique (gofail).
 *
 * @param setting - The value of QUORATE_FAILPOINT, which only tests set. Null disables all failpoints.
 */
export const createFailpoint = (setting: string | null): Failpoint => {
  if (setting === null) return () => {};
  const [point, signal] = setting.startsWith(FREEZE_PREFIX)
    ? ([setting.slice(FREEZE_PREFIX.length), 'SIGSTOP'] as const)
    : ([setting, 'SIGKILL'] as const);
  let hasFired = false;
  return (name) => {
    if (name !== point || hasFired) return;
    hasFired = true;
    process.kill(process.pid, signal);
  };
};
