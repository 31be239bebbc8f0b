/** Lets a mutation recognize its own write after later changes have overwritten it. See "Receipts" in DESIGN.md. */
import { tryParseJson } from '@quorate/core/text/json';
import * as z from 'zod';
import { confirmedRead } from '../store/confirmed-read';
import { keys } from '../store/keys';
import type { RecordsEtcd } from '../store/records';
import type { Receipts } from '../store/txn';

// @stored etcd/receipts
export const ReceiptSchema = z.object({ v: z.literal(1), result: z.unknown() });

/** Creates the receipts of one attempt. `lease` is the lease of the mutation's record. */
export const createReceipts = (
  etcd: RecordsEtcd,
  { lease, isRetry }: { readonly lease: bigint; readonly isRetry: boolean },
): Receipts => {
  /** A first attempt reads a receipt only after a conflict, which a concurrent attempt may have caused. */
  const compared = new Set<string>();
  return {
    find: async (id, signal) => {
      if (!isRetry && !compared.has(id)) return undefined;
      const kv = await confirmedRead(etcd, () => etcd.get(keys.receipt(id), { signal }));
      return kv === null ? undefined : ReceiptSchema.parse(tryParseJson(Buffer.from(kv.value).toString())).result;
    },
    absent: (id) => {
      compared.add(id);
      return { kind: 'create-revision', key: keys.receipt(id), equals: 0n };
    },
    put: (id, result) => {
      const value = Buffer.from(JSON.stringify({ v: 1, result }));
      return { kind: 'put', key: keys.receipt(id), value, lease };
    },
  };
};
