import {
  DEFAULT_POLICY_RETENTION,
  type PolicyRun,
  type VmBackupPolicy,
  type VmBackupPolicySpec,
} from '@quorate/core/api/vm-backup-policies';
import { AppError } from '@quorate/core/errors/app-error';
import { compileSelector } from '@quorate/core/resources/label-selector';
import { toCoveragePage } from '../../modules/compute/backup-policies/coverage';
import type { ApiServices } from '../../platform/rpc/services';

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

/**
 * Creates an in-memory service for VM backup policies. The destination check fails for the pool `shared`.
 * `hasSampleData` adds a policy whose last run had a failure.
 */
export const fakeVmBackupPolicies = (hasSampleData = false): ApiServices['vmBackupPolicies'] => {
  const policies = new Map<string, VmBackupPolicy>();
  const get = (name: string): VmBackupPolicy => {
    const policy = policies.get(name);
    if (policy === undefined) throw new AppError('NOT_FOUND', { message: `VM backup policy ${name} does not exist` });
    return policy;
  };
  const save = (name: string, spec: VmBackupPolicySpec, lastRun: PolicyRun | null): VmBackupPolicy => {
    if (spec.destination.pool === 'shared') throw new AppError('POOL_UNUSABLE', { message: '/mnt/vms is not mounted' });
    const vms = selectVms(spec.selector);
    policies.set(name, {
      metadata: { name, project: 'default', labels: {}, description: '', generation: 1, resourceVersion: '1' },
      spec,
      status: { vms, vmCount: vms.length, nextRunAt: spec.isPaused ? null : inHours(16), lastRun },
    });
    return get(name);
  };
  const run = { jobId: JOB_ID, startedAt: inHours(-8), succeeded: 1, failed: 0, pending: 0, failures: [] };
  const failures = [{ vm: 'db1', jobId: JOB_ID, message: 'node quorate-0 is unreachable' }];
  if (hasSampleData) save('nightly', SAMPLE_SPEC, { ...run, failed: 1, failures });
  return {
    list: async () => ({ policies: [...policies.values()] }),
    get: async (name) => get(name),
    create: async ({ name, spec }) => save(name, spec, null),
    update: async ({ name, spec }) => save(name, Object.assign(get(name).spec, spec), get(name).status.lastRun),
    remove: async (name) => {
      policies.delete(get(name).metadata.name);
      return { name };
    },
    run: async (name) => {
      save(name, get(name).spec, { ...run, startedAt: inHours(0), succeeded: get(name).status.vmCount });
      return { name, jobId: JOB_ID };
    },
    coverage: async (input) => {
      const active = [...policies.values()].filter(({ spec }) => !spec.isPaused);
      const rows = (hasSampleData ? selectVms(input.selector) : []).map((name) => ({
        name,
        lastBackupAt: name === 'web1' ? run.startedAt : null,
        policies: active.filter(({ status }) => status.vms.includes(name)).map(({ metadata }) => metadata.name),
        schedules: [],
      }));
      return toCoveragePage(rows, input);
    },
  };
};
