/** Stores VM backup policies as resources. The report in a policy's status describes the policy's latest run. */
import { type PolicyRun, PolicyRunSchema, vmBackupPolicyKind } from '@quorate/core/api/vm-backup-policies';
import * as z from 'zod';
import { ProjectRecordSchema, type Resource, type Resources } from '../../../platform/resources/resource-store';
import type { KindDefinition } from './standard';

const PolicyRecordSchema = ProjectRecordSchema.extend({
  spec: vmBackupPolicyKind.responseSpec,
  /** When the policy was created or resumed, or got its selector or schedule. No backup was due before this time. */
  activeSinceMs: z.number(),
});
export type PolicyRecord = z.infer<typeof PolicyRecordSchema>;
export type PolicyResource = Resource<PolicyRecord>;

const RunReportSchema = PolicyRunSchema.omit({ pending: true }).extend({ pendingJobIds: z.array(z.string()) });
export type RunReport = z.infer<typeof RunReportSchema>;

/** Converts a stored run to its API representation. */
export const toPolicyRun = ({ pendingJobIds, ...run }: RunReport): PolicyRun => ({
  ...run,
  pending: pendingJobIds.length,
});

export const policyResource: KindDefinition<typeof vmBackupPolicyKind, PolicyRecord, RunReport> = {
  kind: vmBackupPolicyKind,
  schema: PolicyRecordSchema,
  reportSchema: RunReportSchema,
  getIdentity: (record) => record,
  getSpec: ({ spec }) => spec,
  indexes: {},
};

export const createPoliciesStore = (resources: Resources) => resources.of(policyResource);
export type PoliciesStore = ReturnType<typeof createPoliciesStore>;

/** Returns the name of the schedule that runs a policy. */
export const getScheduleName = (policy: string): string => `vm-backup-policy.${policy}`;
