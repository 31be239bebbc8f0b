/** The API that changes the networks of hosts. The current state is in each host's report. */
import * as z from 'zod';
import { HostNetworkConfigSchema, InterfaceNameSchema } from '../hosts/network/config';
import { NetworkPlanSchema } from '../hosts/network/plan';
import { TrialIdSchema } from '../hosts/network/report';
import { ComputeNameSchema } from '../vms/vm';
import { NamedHostSchema } from './hosts';

export const DEFAULT_TRIAL_SECONDS = 90;

export const TrialSecondsSchema = z
  .number()
  .int()
  .min(15)
  .max(480)
  .default(DEFAULT_TRIAL_SECONDS)
  .describe('Seconds after which a host reverts a change that was not verified.');

export const PlanHostNetworkInputSchema = z.strictObject({
  ...NamedHostSchema.shape,
  config: HostNetworkConfigSchema.describe('All interfaces that Quorate manages on the host.'),
  baseRevision: z.string().max(64).describe('`report.network.revision` of the configuration that was edited.'),
});
export type PlanHostNetworkInput = z.output<typeof PlanHostNetworkInputSchema>;

export const ApplyHostNetworkInputSchema = PlanHostNetworkInputSchema.extend({ timeoutSeconds: TrialSecondsSchema });
export type ApplyHostNetworkInput = z.output<typeof ApplyHostNetworkInputSchema>;

export const HostTrialInputSchema = z.strictObject({
  ...NamedHostSchema.shape,
  id: TrialIdSchema.describe('The ID of the change, which is the ID of its task.'),
});
export type HostTrialInput = z.output<typeof HostTrialInputSchema>;

export const LanInputSchema = z.strictObject({
  bridge: InterfaceNameSchema.default('br0').describe('Name of the bridge on every node.'),
  network: ComputeNameSchema.default('lan').describe('Name of the VM network that uses the bridge.'),
});
export type LanInput = z.output<typeof LanInputSchema>;

export const ConnectLanInputSchema = LanInputSchema.extend({ timeoutSeconds: TrialSecondsSchema });
export type ConnectLanInput = z.output<typeof ConnectLanInputSchema>;

export const LanPlanSchema = z.object({
  /** The changes of the nodes that need the bridge. */
  plans: z.array(NetworkPlanSchema),
  /** The nodes that already have the bridge. */
  connected: z.array(z.string()),
  /** The nodes that cannot get the bridge. No node is changed unless this list is empty. */
  blocked: z.array(z.object({ host: z.string(), reason: z.string() })),
  createsNetwork: z.boolean(),
});
export type LanPlan = z.infer<typeof LanPlanSchema>;
