/**
 * The protocol with which Ceph confirms that a host may run its HA VMs. See apps/daemon/src/modules/vms/ha/DESIGN.md.
 */
import * as z from 'zod';
import { nodeCall } from '../nodes/link';
import { PoolLocationSchema } from './vm';

/** How long a confirmation lets a guest run, counted from its request. */
export const CONFIRMATION_MS = 8_000;
/** The interval between the requests for a confirmation, to etcd and to Ceph. */
export const CONFIRM_EVERY_MS = 1_000;

/** Names a host's heartbeat object. `owner` is the ID of the host's agent. */
export const ArbiterSchema = z.object({ pool: PoolLocationSchema, owner: z.string().regex(/^[\w-]{1,64}$/) });
export type Arbiter = z.infer<typeof ArbiterSchema>;

const RunsSchema = z.array(z.string().regex(/^[\w-]{1,80}$/)).max(10_000);

/** The calls with which a replica reads and changes the heartbeat object of another host. Both throw `POOL_UNUSABLE`. */
export const arbiterCalls = {
  /**
   * A missing object has the version "0" and an overhang of 0. `overhangMs` is how much longer the last heartbeat's
   * confirmation lasts than the host's last confirmation from etcd, or null if the host had none.
   */
  read: nodeCall(
    'arbiter.read',
    ArbiterSchema,
    z.object({ version: z.string().max(40), overhangMs: z.number().nullable(), revokedRuns: RunsSchema }),
  ),
  /** Adds processes to `revokedRuns`. If `version` is given and the object has another one, nothing changes. */
  revoke: nodeCall(
    'arbiter.revoke',
    ArbiterSchema.extend({ runs: RunsSchema, version: z.string().max(40).nullable() }),
    z.object({ isRevoked: z.boolean() }),
  ),
};
