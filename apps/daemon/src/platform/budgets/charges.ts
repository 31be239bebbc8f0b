/**
 * Charges record what the changes of project members have written to etcd. A charge is written in the same transaction
 * as the change's audit entry, so every replica knows the totals, also after a restart. See DESIGN.md.
 */
import type { Op } from '@quorate/etcd/api';
import { randomHex } from '@quorate/kit/ids';
import { memoizeByObject } from '@quorate/kit/memoize';
import * as z from 'zod';
import { createIndexedCopy } from '../resources/indexed-copy';
import type { Resources } from '../resources/resource-store';
import { keysForKind } from '../store/keys';
import { createCodec, tryDecode } from '../store/records';

const CHARGES = keysForKind('budget-charges');

// @stored etcd/budget-charges
export const ChargeSchema = z.object({
  v: z.literal(1),
  /** The account of a project or of a user. See `write-budgets.ts`. */
  account: z.string(),
  atMs: z.number(),
  /** What counts toward `changeBytes` for an hour. */
  writtenBytes: z.number(),
  /** The part of `writtenBytes` that counts for a day. */
  historyBytes: z.number(),
});
export type Charge = Omit<z.infer<typeof ChargeSchema>, 'v'>;
const codec = createCodec(ChargeSchema);

/** An estimate of the records that one job leaves in etcd, with its log and its event. */
export const JOB_BYTES = 4_096;
/** The minimum for a change, which also bounds the number of audit entries and of charges. */
const MIN_HISTORY_BYTES = 2_048;

/** Returns the amounts of one change. Its audit entry is written twice, because the running mutation has a copy. */
export const measureChange = (entryBytes: number, responseBytes: number) => ({
  writtenBytes: 2 * entryBytes + responseBytes + JOB_BYTES,
  historyBytes: Math.max(MIN_HISTORY_BYTES, entryBytes + responseBytes),
});

/** Returns the operation that stores a charge until `lease` expires. */
export const putCharge = (charge: Charge, lease: bigint): Op & { readonly kind: 'put' } => ({
  kind: 'put',
  key: CHARGES.getKey(randomHex(12)),
  value: codec.encode({ v: 1, ...charge }),
  lease,
});

const getCopy = memoizeByObject((_resources: Resources) =>
  createIndexedCopy<Charge & { name: string; modRevision: bigint }, 'account'>({
    prefix: CHARGES.prefix,
    decode: (kv, name) => {
      const charge = tryDecode(codec, kv);
      return charge && { ...charge, name, modRevision: kv.modRevision };
    },
    indexes: { account: ({ account }) => [account] },
    onChange: () => undefined,
  }),
);

/** Returns a function that lists an account's charges, including all that were acknowledged before the call. */
export const readCharges = async (resources: Resources, signal: AbortSignal) => {
  const copy = getCopy(resources);
  await resources.sync([copy.source], signal);
  return (account: string): readonly Charge[] => copy.find('account', account);
};
