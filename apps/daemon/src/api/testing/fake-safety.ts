import { ListVmsInputSchema } from '@quorate/core/api/vms';
import { findOutage } from '@quorate/core/safety/outage';
import { createSafetyService } from '../../modules/vms/safety/service';
import { ALL_PROJECTS } from '../../platform/rpc/project-scope';
import type { ApiServices } from '../../platform/rpc/services';
import { fakeNodes } from './fake-nodes';
import { fakePools } from './fake-storage';
import { fakeVmBackupPolicies } from './fake-vm-backup-policies';
import { fakeVms } from './fake-vms';

type Sources = Pick<ApiServices, 'nodes' | 'pools' | 'vmBackupPolicies' | 'vms'>;

const createEmptySources = (): Sources => ({
  nodes: fakeNodes(),
  pools: fakePools(),
  vmBackupPolicies: fakeVmBackupPolicies(),
  vms: fakeVms(),
});

/** Creates the real safety service over other services. An HA VM restarts on the first other node that is ready. */
export const fakeSafety = (getServices = createEmptySources): ApiServices['safety'] =>
  createSafetyService({
    readCoverage: async (signal) =>
      (await getServices().vmBackupPolicies.coverage({ selector: '', limit: 200, projects: ALL_PROJECTS }, signal)).vms,
    predictFailovers: async (_, signal) => {
      const services = getServices();
      const vms = (await services.vms.list(ListVmsInputSchema.parse({}), signal)).items;
      const nodes = (await services.nodes.list(signal)).items;
      const hasSharedPool = (await services.pools.list(signal)).items.some(({ spec }) => spec.shared);
      const findTarget = (failed: string) =>
        nodes.find(({ metadata, status }) => metadata.name !== failed && status.state === 'ready')?.metadata.name;
      return {
        hasSharedPool,
        nodes: nodes.map(({ metadata, status }) => ({ name: metadata.name, isAlive: status.state !== 'not-ready' })),
        vms: vms.map(({ metadata, spec, status: { node, state, isStale } }) => {
          const target = findTarget(node);
          const isRunning = spec.powerState === 'running';
          return {
            name: metadata.fullName,
            project: metadata.project,
            node,
            isRunning,
            outage: findOutage({ isRunning, state, isNodeAlive: !isStale }, Date.now()),
            ha: spec.ha,
            needsHa: spec.needsHa,
            hasSharedDisks: spec.disks.every(({ pool }) => pool !== 'local'),
            failover: target === undefined ? { kind: 'no-target', problem: null } : { kind: 'restart', node: target },
          };
        }),
      };
    },
  });
