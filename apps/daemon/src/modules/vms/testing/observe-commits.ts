import type { EtcdClient } from '@quorate/etcd/api';

/** Counts a test replica's transactions that create a task or fail a VM over, and runs `beforeCommit` before each. */
export const observeCommits = (etcd: EtcdClient, beforeCommit: (() => Promise<unknown>) | undefined) => {
  let count = 0;
  const txn: EtcdClient['txn'] = async (request, options) => {
    const isRestart = request.then.some((op) => op.kind === 'put' && Buffer.from(op.value).includes('"vm.restarted"'));
    if (isRestart) await beforeCommit?.();
    return etcd.txn(request, options).finally(() => (count += Number(isRestart)));
  };
  return {
    etcd: { ...etcd, txn },
    observeJob: async <G, R, P>(preparing: Promise<P & { enqueue: (guard: G) => Promise<R> }>) => {
      const prepared = await preparing;
      await beforeCommit?.();
      return { ...prepared, enqueue: (guard: G) => prepared.enqueue(guard).finally(() => (count += 1)) };
    },
    count: () => count,
  };
};
