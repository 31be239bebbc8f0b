/** The settings with which a node connects to a Ceph cluster, and the messages that carry them. */
import * as z from 'zod';
import { agentRequest, nodeCall } from '../nodes/link';
import { ComputeNameSchema, PoolLocationSchema } from '../vms/vm';

/** A Ceph pool, optionally followed by a slash and an RBD namespace. */
export const RbdPathSchema = z
  .string()
  .regex(/^\w[\w.-]{0,63}(\/\w[\w.-]{0,63})?$/, 'must be the name of a Ceph pool, or POOL/NAMESPACE');

/** Nodes write these values into a Ceph configuration file, so the patterns exclude that file's syntax. */
export const CephConnectionSchema = z.object({
  monitors: z
    .array(
      z
        .string()
        .regex(
          /^([a-zA-Z0-9][a-zA-Z0-9.-]{0,252}|\[[0-9a-fA-F:]{2,45}\])(:\d{1,5})?$/,
          'must be HOST or HOST:PORT, with an IPv6 address in brackets',
        ),
    )
    .min(1, 'must list at least one monitor')
    .max(16)
    .describe('Addresses of the Ceph monitors.'),
  user: z
    .string()
    .regex(/^(?!client\.)\w[\w.-]{0,63}$/, 'must be the name of a Ceph user, without "client."')
    .describe('Name of the Ceph user, without "client.".'),
  secret: z
    .string()
    .regex(/^[A-Za-z0-9+/]{38,128}={0,2}$/, 'must be a cephx key, as "ceph auth get-key" prints it')
    .describe('The cephx key of the user. It is stored encrypted and never returned.'),
});
export type CephConnection = z.infer<typeof CephConnectionSchema>;

/** The IPv4 addresses of a Ceph cluster's daemons, and all ports on which any of them listens. */
export const CephDaemonsSchema = z.object({
  hosts: z.array(z.ipv4()).max(4_096),
  ports: z.array(z.number().int().min(1).max(65_535)).max(4_096),
});
export type CephDaemons = z.infer<typeof CephDaemonsSchema>;

/** Asks the monitors of a pool where Ceph's daemons listen. Throws `POOL_UNUSABLE`. */
export const cephDaemonsCall = nodeCall('pool.ceph-daemons', z.object({ pool: PoolLocationSchema }), CephDaemonsSchema);

/** Reads whether the Ceph cluster of a pool has recovered. Throws `POOL_UNUSABLE`. */
export const cephRecoveryCall = nodeCall(
  'pool.ceph-recovery',
  z.object({ pool: PoolLocationSchema }),
  z.object({
    absentMonitors: z.number().int(),
    /** The share of placement groups that have all their copies. Null if no manager runs, or there are none. */
    cleanPercent: z.number().int().nullable(),
    isCopying: z.boolean(),
  }),
);
export type CephRecovery = z.infer<typeof cephRecoveryCall.output>;

/** Lists the Ceph users of the running VMs that have a volume in a pool. Throws if one of their processes does not respond. */
export const cephUsersCall = nodeCall(
  'pool.ceph-users',
  z.object({ pool: ComputeNameSchema }),
  z.object({ users: z.array(z.string()) }),
);

/** Returns the context with which a pool's key is encrypted. */
export const cephSecretContext = (pool: string): string => `ceph/${pool}`;

/**
 * Tests that a node can use an RBD pool with these settings, without storing them. Returns the ID of the Ceph cluster.
 * Throws `POOL_UNUSABLE`.
 */
export const testRbdPoolCall = nodeCall(
  'pool.test-rbd',
  z.object({ pool: PoolLocationSchema, connection: CephConnectionSchema }),
  z.object({ fsid: z.guid(), daemons: CephDaemonsSchema }),
);

/** Returns the settings of an RBD pool to one of the pool's nodes. Throws `NOT_FOUND` for any other node. */
export const cephConnectionRequest = agentRequest(
  'pool.ceph-connection',
  z.object({ pool: ComputeNameSchema }),
  CephConnectionSchema,
);
