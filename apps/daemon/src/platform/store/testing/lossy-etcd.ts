import { AppError } from '@quorate/core/errors/app-error';
import type { EtcdClient } from '@quorate/etcd/api';

type Txn = Parameters<EtcdClient['txn']>;

/**
 * What happens to one transaction. `apply-and-lose` reaches etcd but loses the response, `lose` never reaches etcd, and
 * an AppError is thrown without sending anything.
 */
export type TxnFault = 'pass' | 'apply-and-lose' | 'lose' | AppError;

/**
 * Wraps a real etcd client to inject faults into transactions, for tests.
 * @param faults - One fault per transaction, in order. Later transactions pass through.
 * @param beforeTimeout - Runs before a lost transaction fails with `TIMEOUT`, with the number of calls so far.
 */
export const createLossyEtcd = (
  etcd: EtcdClient,
  faults: readonly TxnFault[],
  beforeTimeout: (call: number) => Promise<void> = async () => undefined,
) => {
  let calls = 0;
  const txn = async (...[transaction, options]: Txn) => {
    const fault = faults[calls] ?? 'pass';
    calls += 1;
    if (fault instanceof AppError) throw fault;
    if (fault === 'pass') return etcd.txn(transaction, options);
    if (fault === 'apply-and-lose') await etcd.txn(transaction, options);
    await beforeTimeout(calls);
    throw new AppError('TIMEOUT', { message: 'the answer was lost' });
  };
  return { etcd: { ...etcd, txn }, calls: () => calls };
};
