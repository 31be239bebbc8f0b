import { BmcConnectionSchema } from '@quorate/core/api/host-bmc';
import * as z from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { createRecords, type RecordsEtcd } from '../../../platform/store/records';

// @stored etcd/hosts/bmcs
export const BmcRecordSchema = BmcConnectionSchema.extend({
  v: z.literal(1),
  /** The name of the host. */
  name: z.string(),
  /** The encrypted password. */
  ciphertext: z.string(),
  /** The Redfish resource of the server, or null for IPMI. */
  systemPath: z.string().nullable(),
  /** The identifier that the BMC must report at every use, or null if it has none. */
  hardwareId: z.string().nullable(),
  /** True if the host, and no other one, has reported `hardwareId` too. */
  isVerified: z.boolean(),
  autoPowerCycle: z.boolean(),
  check: z.object({ atMs: z.number(), problem: z.string().nullable() }),
});
export type BmcRecord = z.infer<typeof BmcRecordSchema>;

/** Creates the store of the BMCs, by host name. */
export const createBmcStore = (etcd: RecordsEtcd) =>
  createRecords(etcd, { schema: BmcRecordSchema, ...keysForKind('hosts/bmcs') });
