/** Names a point of a saga that was just made durable. In production a no-op; drills let the process die or freeze here. */
export type Failpoint = (name: string) => void;

const FREEZE = 'freeze:';

/**
 * A failpoint that kills this process, as `kill -9` would, when the named point is reached; with "freeze:" before the name it stops it, once, until somebody
 * sends SIGCONT. `wanted` comes from QUORATE_FAILPOINT, which only drills set; null makes every point a no-op. The technique is etcd's own (gofail).
 */
export const createFailpoint = (wanted: string | null): Failpoint => {
  if (wanted === null) return () => {};
  const [point, signal] = wanted.startsWith(FREEZE)
    ? ([wanted.slice(FREEZE.length), 'SIGSTOP'] as const)
    : ([wanted, 'SIGKILL'] as const);
  let isPassed = false;
  return (name) => {
    if (name !== point || isPassed) return;
    isPassed = true;
    process.kill(process.pid, signal);
  };
};
