/** The dependencies and the stored data that the files of host replacement share. */

import { OldNetworkSchema } from '@quorate/core/hosts/network/takeover';
import * as z from 'zod';
import type { ServiceContext } from '../../../platform/context';
import type { WithCertificateStores } from '../../certificates/stores';
import type { ClusterModule } from '../../cluster/module';
import type { WithClusterStores } from '../../cluster/stores';
import type { HostCalls } from '../../nodes/host-service/calls';
import type { ListClusterHosts } from '../../nodes/host-service/cluster-hosts';
import type { PublishProblems } from '../../resources/definitions/problems';
import type { StorageModule } from '../../storage/module';
import type { StorageGuards } from '../../storage/replicated/guards';
import type { VmsModule } from '../../vms/module';
import type { Inventory } from '../inventory/service';
import type { HostNetworksService } from '../network/service';
import type { NodeOperations } from '../nodes/service';

export type ReplacementContext = WithCertificateStores &
  WithClusterStores &
  Pick<ServiceContext, 'clock' | 'failpoint' | 'gate' | 'observer' | 'operations'>;

export type ReplacementServices = {
  readonly calls: HostCalls;
  readonly cluster: Pick<ClusterModule, 'join' | 'membership'>;
  readonly ha: VmsModule['services']['ha'];
  readonly nodes: NodeOperations['api'];
  readonly publishProblems: PublishProblems;
  readonly nodeReplacement: NodeOperations['replacement'];
  readonly pools: StorageModule['services']['pools'];
  readonly inventory: Inventory;
  readonly listHosts: ListClusterHosts;
  readonly networks: HostNetworksService;
  readonly storageGuards: Pick<StorageGuards, 'listReplacementWarnings'>;
};

export type ReplacementDeps = ReplacementContext & ReplacementServices;

// @stored operations/host.replace
export const ReplacementSchema = z.object({
  name: z.string(),
  replica: z.enum(['voter', 'standby']).nullable(),
  isNode: z.boolean(),
  /** The old host's etcd member. No other member is ever removed. */
  memberId: z.string().nullable(),
  /** True if the old host stored VM backups, which the new host may have on a surviving disk. */
  hadBackups: z.boolean(),
  /** Copied from the report of the old host, which the new host overwrites. Removed once it is taken over. */
  network: OldNetworkSchema.optional(),
  /** What the request `finish` has chosen. Null until then. */
  setUp: z
    .object({
      by: z.string(),
      networkTaskId: z.string().nullable(),
      restoreVms: z.boolean(),
      fallbackPool: z.string().optional(),
    })
    .nullable(),
  /** True once the new node was uncordoned. A later run only restores VMs, and must not end a maintenance. */
  isInService: z.boolean(),
});
export type Replacement = z.infer<typeof ReplacementSchema>;
