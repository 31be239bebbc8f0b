import { compareValues } from '@quorate/core/manifests/compare';
import { createTicks } from '@quorate/core/schedules/ticks';
import { createPoliciesStore } from '../../compute/definitions/vm-backup-policy';
import { describeMetadata, fieldError, type KindHandler } from '../kind-handler';
import { atField, referTo } from './references';

/** The manifest handler for VM backup policies. */
export const backupPolicyHandler: KindHandler<'BackupPolicy'> = {
  readProcedure: 'vmBackupPolicies.get',
  labelProcedure: 'resources.vmBackupPolicies.update',
  uses: ['Node', 'StoragePool'],
  list: async ({ resources, signal }) =>
    (await createPoliciesStore(resources).read(signal))
      .all()
      .map((policy) => ({ ...describeMetadata(policy), spec: policy.value.spec })),
  resolve: ({ spec }, { clock }) => {
    const nextRunMs = atField(['spec', 'schedule'], () => createTicks(spec.schedule, clock.now()).next(clock.now()));
    if (nextRunMs === null) throw fieldError(['spec', 'schedule', 'cron'], 'does not match any date');
    return spec;
  },
  references: ({ spec: { destination } }) => [
    ...referTo('Node', destination.node, ['spec', 'destination', 'node']),
    ...referTo('StoragePool', destination.pool, ['spec', 'destination', 'pool']),
  ],
  // With a shorter retention, the policy's next run deletes backups.
  compare: ({ spec, current }) =>
    compareValues(current.spec, spec, ['spec']).map((change) =>
      change.path[1] === 'retention' && Number(change.to) < Number(change.from)
        ? { ...change, destroysData: true }
        : change,
    ),
  create: (policy) => [{ procedure: 'vmBackupPolicies.create', input: policy }],
  update: ({ name, spec, changes }) => {
    const changed = Object.entries(spec).filter(([field]) => changes.some(({ path }) => path[1] === field));
    const destroysData = changes.some((change) => change.destroysData);
    return [{ procedure: 'vmBackupPolicies.update', input: { name, spec: Object.fromEntries(changed) }, destroysData }];
  },
  remove: ({ name }) => [{ procedure: 'vmBackupPolicies.delete', input: { name } }],
};
