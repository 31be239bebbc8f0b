import { createVmsStore } from '../definitions/vm';
import { createPoliciesStore } from '../definitions/vm-backup-policy';
import { defineVmJobKind, failOnFinalError } from '../vm-job';
import { type CoverageRequest, getCoverage } from './coverage';
import type { PoliciesContext, PoliciesDeps, PoliciesServiceDeps } from './deps';
import { createPolicies } from './policies';
import { POLICY_RUN_KIND, PolicyRunPayloadSchema, runPolicy, startRunTracker } from './runs';

/** Starts the service for VM backup policies, and returns its API and its job kind. See DESIGN.md. */
export const startVmBackupPoliciesService = (context: PoliciesContext, services: PoliciesServiceDeps) => {
  const { resources } = context;
  const deps: PoliciesDeps = {
    ...context,
    ...services,
    store: createPoliciesStore(resources),
    vms: createVmsStore(resources),
  };
  startRunTracker(deps);
  return {
    api: {
      ...createPolicies(deps),
      coverage: (input: CoverageRequest, signal: AbortSignal) => getCoverage(deps, input, signal),
    },
    kind: defineVmJobKind({
      kind: POLICY_RUN_KIND,
      schema: PolicyRunPayloadSchema,
      run: (payload, run) => failOnFinalError(run, runPolicy(deps, payload, run)),
      undo: null,
    }),
  };
};
export type VmBackupPoliciesService = ReturnType<typeof startVmBackupPoliciesService>;
