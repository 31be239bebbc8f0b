/** The record of the latest host operation. It holds all of the operation's state, so any leader can continue it. */
import {
  HostFailureSchema,
  type HostOperation,
  HostOperationKindSchema,
  HostProgressSchema,
  HostStepSchema,
} from '@quorate/core/api/host-operations';
import { DowntimeConsentSchema } from '@quorate/core/vms/downtime';
import { z } from 'zod';
import { keys } from '../../../platform/store/keys';
import { createRecords, type RecordsEtcd } from '../../../platform/store/records';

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
  step: HostStepSchema,
  /** The start of the step's timeout. A step moves it forward while it waits for work that makes progress. */
  stepAtMs: z.number(),
  detail: z.string().nullable(),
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

// @stored etcd/hosts/operation
export const OperationRecordSchema = z.object({
  v: z.literal(1),
  id: z.string(),
  kind: HostOperationKindSchema,
  /** The version of Quorate that an upgrade installs. */
  version: z.string().optional(),
  /** The hosts on which an upgrade does not run apt, because they have that version already. */
  installedOn: z.array(z.string()).optional(),
  hosts: z.array(HostProgressSchema),
  /** Null once the operation has ended. */
  visit: VisitSchema.nullable(),
  confirmed: z.array(DowntimeConsentSchema),
  allowQuorumLoss: z.boolean(),
  /** Increases when the operation is resumed, so that the host starts new runs of apt. */
  attempt: z.number().int(),
  failure: HostFailureSchema.nullable(),
  isCanceled: z.boolean(),
  reason: z.string().nullable(),
  startedBy: z.string(),
  startedAtMs: z.number(),
  endedAtMs: z.number().nullable(),
});
export type OperationRecord = z.infer<typeof OperationRecordSchema>;

const FIRST_STEPS = { maintenance: 'check', reboot: 'check', update: 'download', upgrade: 'install-quorate' } as const;

export const createOperationStore = (etcd: RecordsEtcd) =>
  createRecords(etcd, { schema: OperationRecordSchema, prefix: keys.hostOperation, getKey: () => keys.hostOperation });

/** Returns true for an upgrade that may restart a replica at any moment. One that has failed does not. */
export const isRunningUpgrade = (record: OperationRecord | null | undefined): boolean =>
  record?.kind === 'upgrade' && getState(record) === 'running';

/** Returns the name of the host that the operation is working on, or an empty string after its end. */
export const getCurrentHost = ({ hosts }: OperationRecord): string =>
  hosts.find(({ state }) => state === 'current')?.name ?? '';

export const isAtLastHost = ({ hosts }: OperationRecord): boolean => hosts.every(({ state }) => state !== 'pending');

/** Moves the operation to its next pending host, or ends it. The current host must have got another state. */
export const toNextHost = (record: OperationRecord, nowMs: number): OperationRecord => {
  const next = record.isCanceled ? undefined : record.hosts.find(({ state }) => state === 'pending');
  const hosts = record.hosts.map((host) => {
    if (host === next) return { ...host, state: 'current' as const };
    return record.isCanceled && host.state === 'pending' ? { ...host, state: 'canceled' as const } : host;
  });
  if (next === undefined) return { ...record, hosts, visit: null, endedAtMs: nowMs };
  const needsBackup = record.kind === 'upgrade' && hosts.every(({ state }) => state !== 'done');
  const step = needsBackup ? 'back-up' : FIRST_STEPS[record.kind];
  const initial = { detail: null, before: null, vms: [], drainRounds: 0, bootId: null, isVerified: false };
  return { ...record, hosts, visit: { ...initial, step, stepAtMs: nowMs } };
};

/** Converts the record to its API representation. */
export const describeOperation = (record: OperationRecord): HostOperation => {
  const { id, kind, hosts, visit, failure, reason, startedBy, startedAtMs, endedAtMs } = record;
  return {
    ...{ id, kind, state: getState(record), hosts, step: visit?.step ?? null, detail: visit?.detail ?? null },
    ...{ failure, isCanceling: record.isCanceled && visit !== null, reason, startedBy },
    startedAt: new Date(startedAtMs).toISOString(),
    endedAt: endedAtMs === null ? null : new Date(endedAtMs).toISOString(),
  };
};

const getState = ({ visit, failure, isCanceled }: OperationRecord): HostOperation['state'] => {
  if (visit === null) return isCanceled ? 'canceled' : 'done';
  if (failure !== null) return 'failed';
  return visit.step === 'hold' ? 'holding' : 'running';
};
