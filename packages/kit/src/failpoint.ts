/**
 * Marks a named point in a multi-step operation, just after a step was made durable. A failpoint does nothing in
 * production. Crash-recovery tests use failpoints to kill or freeze the process at an exact step.
 */
export type Failpoint = (name: string) => void;

const FREEZE_PREFIX = 'freeze:';
const BLOCK_SETTING = /^block:(\d+):(.+)$/;

/**
 * Creates a failpoint that sends SIGKILL to this process when the configured point is reached. With the prefix
 * `freeze:`, the failpoint sends SIGSTOP instead, once, and the process continues after SIGCONT. With the prefix
 * `block:SECONDS:`, it blocks the event loop once, while other threads keep running. etcd uses the same technique
 * (gofail).
 *
 * @param setting - The value of QUORATE_FAILPOINT, which only tests set. Null disables all failpoints.
 */
export const createFailpoint = (setting: string | null): Failpoint => {
  if (setting === null) return () => {};
  const { point, fire } = parseSetting(setting);
  let hasFired = false;
  return (name) => {
    if (name !== point || hasFired) return;
    hasFired = true;
    fire();
  };
};

const parseSetting = (setting: string): { readonly point: string; readonly fire: () => unknown } => {
  const [, seconds, point] = BLOCK_SETTING.exec(setting) ?? [];
  if (point !== undefined)
    return { point, fire: () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(seconds) * 1_000) };
  if (setting.startsWith(FREEZE_PREFIX))
    return { point: setting.slice(FREEZE_PREFIX.length), fire: () => process.kill(process.pid, 'SIGSTOP') };
  return { point: setting, fire: () => process.kill(process.pid, 'SIGKILL') };
};
