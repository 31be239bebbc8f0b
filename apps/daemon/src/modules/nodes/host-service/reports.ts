/** The stored reports of the hosts. They are only copies, so restoring them changes no host. */
import { HostReportSchema } from '@quorate/core/api/host-service';
import * as z from 'zod';
import { keysForKind } from '../../../platform/store/keys';
import { createRecords, type RecordsEtcd } from '../../../platform/store/records';

// @stored etcd/hosts/reports
export const HostRecordSchema = z.object({
  v: z.literal(1),
  name: z.string(),
  /** The last report, or null if the service has never responded. */
  report: HostReportSchema.nullable(),
  /** Why the last attempt to get a report has failed. `isFailure` is false if the service was stopped on purpose. */
  problem: z.object({ message: z.string(), isFailure: z.boolean() }).nullable(),
  /** When the host was first found to have left the cluster. Its report is kept for a time, for a replacement. */
  leftAtMs: z.number().optional(),
});
export type HostRecord = z.infer<typeof HostRecordSchema>;

/** Creates the store of the reports, by host name. */
export const createReportsStore = (etcd: RecordsEtcd) =>
  createRecords(etcd, { schema: HostRecordSchema, ...keysForKind('hosts/reports') });
