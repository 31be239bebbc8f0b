import {
  DEFAULT_POLICY_RETENTION,
  type PolicyRun,
  type VmBackupPolicySpec,
  vmBackupPolicyKind,
} from '@quorate/core/api/vm-backup-policies';
import { AppError } from '@quorate/core/errors/app-error';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { toCoveragePage } from '../../modules/vm-backups/policies/coverage';
import type { ApiServices } from '../../platform/rpc/services';
import { buildResource, createFakeResources } from './fake-resources';

const JOB_ID = 'job000000001';
const HOUR_MS = 3_600_000;
const VM_LABELS = { db1: { env: 'prod' }, logs: { env: 'test' }, old: {}, web1: { env: 'prod' } };
const SAMPLE_SPEC: VmBackupPolicySpec = {
  selector: 'env=prod',
  schedule: { cron: '0 3 * * *', zone: 'Europe/Berlin' },
  destination: { to: 'object-store' },
  retention: DEFAULT_POLICY_RETENTION,
  verify: true,
  isPaused: false,
};

const selectVms = (selector?: string): string[] =>
  Object.entries(VM_LABELS).flatMap(([name, labels]) => (compileSelector(selector)(labels) ? [name] : []));
const inHours = (hours: number): string => new Date(Date.now() + hours * HOUR_MS).toISOString();

const describe = (spec: VmBackupPolicySpec, lastRun: PolicyRun | null) => {
  if (spec.destination.pool === 'shared') throw new AppError('POOL_UNUSABLE', { message: '/mnt/vms is not mounted' });
  const vms = selectVms(spec.selector);
  return { spec, status: { vms, vmCount: vms.length, nextRunAt: spec.isPaused ? null : inHours(16), lastRun } };
};

/**
 * Creates an in-memory service for VM backup policies. The destination check fails for the pool `shared`.
 * `hasSampleData` adds a policy whose last run had a failure.
 */
export const fakeVmBackupPolicies = (hasSampleData = false): ApiServices['vmBackupPolicies'] => {
  const run = { jobId: JOB_ID, startedAt: inHours(-8), succeeded: 1, failed: 0, pending: 0, failures: [] };
  const failures = [{ vm: 'db1', jobId: JOB_ID, message: 'node quorate-0 is unreachable' }];
  const nightly = buildResource(
    vmBackupPolicyKind,
    { name: 'nightly' },
    describe(SAMPLE_SPEC, { ...run, failed: 1, failures }),
  );
  const policies = createFakeResources(vmBackupPolicyKind, {
    initial: hasSampleData ? [nightly] : [],
    describe: ({ spec }, current) => describe(spec, current?.status.lastRun ?? null),
  });
  return {
    ...policies.service,
    run: async (name) => {
      const policy = policies.get(name);
      const lastRun = { ...run, startedAt: inHours(0), succeeded: policy.status.vmCount };
      policies.set(name, { ...policy, status: { ...policy.status, lastRun } });
      return { name, jobId: JOB_ID };
    },
    coverage: async (input) => {
      const active = policies.all().filter(({ spec }) => !spec.isPaused);
      const rows = (hasSampleData ? selectVms(input.selector) : []).map((name) => ({
        name,
        lastBackupAt: name === 'web1' ? run.startedAt : null,
        gap: name === 'web1' ? null : ('missing' as const),
        policies: active.filter(({ status }) => status.vms.includes(name)).map(({ metadata }) => metadata.fullName),
        schedules: [],
      }));
      return toCoveragePage(rows, input);
    },
  };
};
