import { onTestFinished, vi } from 'vitest';

/** Keeps a replica in this process from killing its frozen etcd, for a test of what happens while etcd hangs. */
export const keepEtcdFrozen = (): void => {
  const kill = process.kill.bind(process);
  const spy = vi.spyOn(process, 'kill').mockImplementation((pid, signal) => {
    if (signal === 'SIGKILL') throw new Error('the test keeps the process frozen');
    return kill(pid, signal);
  });
  onTestFinished(() => spy.mockRestore());
};
