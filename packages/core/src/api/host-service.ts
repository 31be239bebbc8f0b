/** The protocol of the host service, which runs as root on each host and offers only the operations listed here. */
import * as z from 'zod';
import { hostCall } from '../hosts/call';
import { DeviceIdentitySchema, deviceCalls, MAX_HOST_DEVICES } from '../hosts/devices';
import { DisksReportSchema, diskCalls } from '../hosts/disks';
import { HostNetworkReportSchema, networkCalls } from '../hosts/network/report';
import { HostSystemSchema, systemCalls } from '../hosts/system';
import { HostUpdatesSchema, updateCalls } from '../hosts/updates';
import { nodeCall } from '../nodes/link';
import { CephMembershipSchema, cephCalls } from '../storage/ceph';

/**
 * What a host reports about itself. The leader stores a report whenever it changes, so a report must not contain values
 * that change all the time, such as temperatures or counters.
 */
export const HostReportSchema = z.object({
  /** Absent unless the host runs replicated storage. */
  ceph: CephMembershipSchema.optional(),
  /** The PCI and USB hardware. */
  devices: z.array(DeviceIdentitySchema).max(MAX_HOST_DEVICES).optional(),
  disks: DisksReportSchema,
  network: HostNetworkReportSchema,
  system: HostSystemSchema,
  updates: HostUpdatesSchema,
});
export type HostReport = z.infer<typeof HostReportSchema>;

export const HOST_CALLS = {
  observe: hostCall(z.strictObject({}), HostReportSchema, 60_000),
  ...cephCalls,
  ...deviceCalls,
  ...diskCalls,
  ...networkCalls,
  ...systemCalls,
  ...updateCalls,
};
export type HostCallName = keyof typeof HOST_CALLS;
export type HostCallInput<Name extends HostCallName> = z.input<(typeof HOST_CALLS)[Name]['input']>;
export type HostCallOutput<Name extends HostCallName> = z.output<(typeof HOST_CALLS)[Name]['output']>;

/** A call on its way to a host service. Only the service validates `input`. */
export const HostRequestSchema = z.object({ name: z.string().max(64), input: z.unknown() });
export type HostRequest = z.infer<typeof HostRequestSchema>;

/** The route of the replica listener that passes a call to the host service of that replica. */
export const HOST_RELAY_PATH = '/v1/replica/host-service';
/** `host` names the intended replica, because another one may have taken over its address. */
export const HostRelayRequestSchema = HostRequestSchema.extend({ host: z.string().max(256) });
export type HostRelayRequest = z.infer<typeof HostRelayRequestSchema>;
export const HostRelayResponseSchema = z.object({ output: z.unknown() });

/** The call that an agent passes to the host service of its node. */
export const hostRelayCall = nodeCall('host.call', HostRequestSchema, HostRelayResponseSchema);
