/** The API of host management. A host is the server of a replica, a node or both, and has their name. */
import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { PackageUpdateSchema } from '../hosts/updates';
import { HostReportSchema } from './host-service';

export const NamedHostSchema = z.object({ name: MemberNameSchema });

export const HostSchema = z.object({
  name: z.string(),
  isReplica: z.boolean(),
  isNode: z.boolean(),
  isOnline: z.boolean(),
  quorateVersion: z.string().nullable().describe("The version that the host's replica or agent runs, if it is known."),
  problem: z.string().nullable().describe('Why Quorate cannot manage the host now, or null if it can.'),
  report: HostReportSchema.nullable().describe('The last report of the host. It is outdated if `problem` is set.'),
});
export type Host = z.infer<typeof HostSchema>;

export const ListHostsOutputSchema = z.object({ items: z.array(HostSchema) });
export type ListHostsOutput = z.infer<typeof ListHostsOutputSchema>;

export const ListHostUpdatesOutputSchema = z.object({ name: z.string(), packages: z.array(PackageUpdateSchema) });
export type ListHostUpdatesOutput = z.infer<typeof ListHostUpdatesOutputSchema>;
