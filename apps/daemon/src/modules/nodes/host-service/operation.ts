/** The stored data of a maintenance, a reboot, an update or an upgrade of hosts. See ../../hosts/DESIGN.md. */

import { HostOperationKindSchema, HostProgressSchema, type HostStep } from '@quorate/core/api/host-operations';
import { DowntimeConsentSchema } from '@quorate/core/vms/downtime';
import * as z from 'zod';
import type { OperationRecord } from '../../../platform/operations/store';

/** A VM that ran on the host before the drain. `attempts` counts the requests that were sent to return it. */
const DisplacedVmSchema = z.object({
  id: z.string(),
  name: z.string(),
  wasStopped: z.boolean(),
  attempts: z.number().int(),
});
export type DisplacedVm = z.infer<typeof DisplacedVmSchema>;

/** The progress on the host whose state is `current`. */
const VisitSchema = z.object({
  /** The host's state before the operation changed it. Null until the safety check has passed. */
  before: z
    .object({
      scheduling: z.enum(['schedulable', 'cordoned', 'drained']),
      /** The maintenance mode that a user had started for the replica. */
      maintenance: z.object({ until: z.string(), reason: z.string() }).nullable(),
      accel: z.string().nullable(),
      workingPools: z.array(z.string()),
      /** The host's daemons of replicated storage that were up, such as "osd.2". */
      cephDaemons: z.array(z.string()).optional(),
      /** True for a storage host if Ceph did not report the state of its data. */
      isCephUnknown: z.boolean().optional(),
    })
    .nullable(),
  vms: z.array(DisplacedVmSchema),
  drainRounds: z.number().int(),
  /** The boot that the step `reboot` ends. */
  bootId: z.string().nullable(),
  isVerified: z.boolean(),
  /** The job that `back-up` waits for. */
  backupJobId: z.string().optional(),
  /** The only replica that may restart in `restart-replicas`. */
  restarting: z.string().optional(),
});
export type Visit = z.infer<typeof VisitSchema>;

// @stored operations/host
export const HostOperationDataSchema = z.object({
  kind: HostOperationKindSchema,
  /** The version of Quorate that an upgrade installs. */
  version: z.string().optional(),
  /** The hosts on which an upgrade does not run apt, because they have that version already. */
  installedOn: z.array(z.string()).optional(),
  hosts: z.array(HostProgressSchema),
  visit: VisitSchema,
  confirmed: z.array(DowntimeConsentSchema),
  allowQuorumLoss: z.boolean(),
  reason: z.string().nullable(),
});
export type HostOperationData = z.infer<typeof HostOperationDataSchema>;

const OUT_OF_SERVICE_STEPS: readonly string[] = [
  'drain',
  'prepare',
  'hold',
  'install',
  'reboot',
  'verify',
] satisfies HostStep[];

/** Returns the name of the host that the operation is working on, or an empty string after its end. */
export const getCurrentHost = ({ hosts }: Pick<HostOperationData, 'hosts'>): string =>
  hosts.find(({ state }) => state === 'current')?.name ?? '';

export const isAtLastHost = ({ hosts }: HostOperationData): boolean => hosts.every(({ state }) => state !== 'pending');

/** Returns the host that one of the open operations has taken out of service, unless that operation has stopped. */
export const findHostOutOfService = (open: readonly OperationRecord[]): string | null => {
  const found = open.find(
    ({ kind, state, step }) =>
      HostOperationKindSchema.options.some((hostKind) => kind === `host.${hostKind}`) &&
      state !== 'stopped' &&
      OUT_OF_SERVICE_STEPS.includes(step),
  );
  return found === undefined ? null : getCurrentHost(HostOperationDataSchema.parse(found.data));
};
