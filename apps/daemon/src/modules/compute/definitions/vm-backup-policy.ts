/** Stores VM backup policies as resources. The report in a policy's status describes the policy's latest run. */
import { type PolicyRun, PolicyRunSchema, VmBackupPolicySpecSchema } from '@quorate/core/api/vm-backup-policies';
import { z } from 'zod';
import {
  type Resource,
  type ResourceDefinition,
  type Resources,
  StoredMetadataSchema,
} from '../../../platform/resources/resource-store';
import { createCodec } from '../../../platform/store/records';

const PolicyRecordSchema = z.object({
  v: z.literal(1),
  metadata: StoredMetadataSchema,
  name: z.string(),
  spec: VmBackupPolicySpecSchema,
  /** When the policy was created or resumed, or got its selector or schedule. No backup was due before this time. */
  activeSinceMs: z.number(),
  /** Identifies a retry of the request that last saved the policy. It is derived from the idempotency key. */
  requestId: z.string(),
});
export type PolicyRecord = z.infer<typeof PolicyRecordSchema>;
export type PolicyResource = Resource<PolicyRecord>;
export const vmBackupPolicyCodec = createCodec(PolicyRecordSchema);

const RunReportSchema = PolicyRunSchema.omit({ pending: true }).extend({ pendingJobIds: z.array(z.string()) });
export type RunReport = z.infer<typeof RunReportSchema>;

/** Converts a stored run to its API representation. */
export const toPolicyRun = ({ pendingJobIds, ...run }: RunReport): PolicyRun => ({
  ...run,
  pending: pendingJobIds.length,
});

const policyResource: ResourceDefinition<PolicyRecord, RunReport, never> = {
  kind: 'vm-backup-policies',
  schema: PolicyRecordSchema,
  reportSchema: RunReportSchema,
  getName: ({ name }) => name,
  getSpec: ({ spec }) => spec,
  indexes: {},
};

/** Returns the store of VM backup policies. */
export const createPoliciesStore = (resources: Resources) => resources.of(policyResource);
export type PoliciesStore = ReturnType<typeof createPoliciesStore>;

/** Returns the name of the schedule that runs a policy. */
export const getScheduleName = (policy: string): string => `vm-backup-policy.${policy}`;
