/**
 * Defines how VMs, nodes, storage pools, images and networks appear in the resource API. Each view selects its fields,
 * so that private fields of a record, such as a node's key, are never exposed.
 */

import { TINY_IMAGE } from '@quorate/core/api/images';
import { LOCAL_POOL } from '@quorate/core/api/pools';
import type { ApiResourceKind } from '@quorate/core/api/resources';
import { DEFAULT_NETWORK, getDefaultNetwork } from '@quorate/core/compute/network';
import type { Condition } from '@quorate/core/resources/metadata';
import type { ServiceContext } from '../../../platform/context';
import { createResourceApi, type ResourceApi, type ResourceView } from '../../../platform/resources/resource-api';
import type { Resource } from '../../../platform/resources/resource-store';
import { createLoadBalancersStore } from '../definitions/load-balancer';
import { createNetworksStore, getNetworkSpec } from '../definitions/network';
import type { NodeRecord, NodesStore } from '../definitions/node';
import { createPoolsStore, type ImageRecord, imageResource, poolResource } from '../definitions/pool';
import { createProjectsStore } from '../definitions/project';
import { createSecurityGroupsStore } from '../definitions/security-group';
import { createVmsStore } from '../definitions/vm';
import { createPoliciesStore, toPolicyRun } from '../definitions/vm-backup-policy';
import { tinyImage } from '../pools/ready-image';
import { getLastFenceBefore, isConfirmed } from '../vms/state/confirm-restored-records';
import { getConditions } from '../vms/state/queries';

type RegistryContext = Pick<ServiceContext, 'etcd' | 'generation' | 'resources'>;
type Readiness = Omit<Condition, 'type'>;

/** Built-in resources have no creation time, so their condition starts at the Unix epoch. */
const BUILT_IN: Readiness = { status: 'true', reason: 'BuiltIn', message: '', since: new Date(0).toISOString() };

/** Builds a status that follows from the record alone and is therefore not stored. */
const deriveStatus = (
  observedGeneration: number,
  report: ResourceView['status']['report'],
  ready: Readiness,
): ResourceView['status'] => ({
  report,
  reportedAtMs: null,
  observedGeneration,
  conditions: [{ type: 'Ready', ...ready }],
});

const toNodeView = ({ value, metadata }: Resource<NodeRecord>): ResourceView => {
  const { facts, isAlive, isDrained, isCordoned = false, publicKeyPem, sinceMs } = value;
  const since = new Date(sinceMs).toISOString();
  const ready: Readiness = isAlive
    ? { status: 'true', reason: 'HeartbeatReceived', message: '', since }
    : { status: 'false', reason: 'HeartbeatMissed', message: 'The node does not send heartbeats.', since };
  return {
    spec: { isDrained, isCordoned },
    status: deriveStatus(metadata.generation, { ...facts, isReplica: publicKeyPem === null }, ready),
  };
};

/** The record does not say whether its job is still running, so the messages also hold for a job that has failed. */
const getImageReadiness = ({ phase, jobId, createdAt: since }: ImageRecord): Readiness => {
  if (phase === 'ready') return { status: 'true', reason: 'Imported', message: '', since };
  return phase === 'importing'
    ? { status: 'false', reason: 'NotImported', message: `The import (job ${jobId}) has not completed.`, since }
    : { status: 'false', reason: 'Deleting', message: `The deletion (job ${jobId}) has not completed.`, since };
};

const getTinyImageView = (): ResourceView => {
  const { sha256, format, sizeBytes, virtualBytes } = tinyImage();
  return {
    spec: { sha256, file: null, url: null },
    status: deriveStatus(1, { format, sizeBytes, virtualBytes }, BUILT_IN),
  };
};

/** The local pool exists on all nodes, which `nodes: null` expresses. Without a record, it has no stored status. */
const getLocalPoolView = (): ResourceView => ({
  spec: { type: 'dir', path: null, nodes: null, isShared: false },
  status: { report: null, reportedAtMs: null, observedGeneration: 0, conditions: [] },
});

/** Reduces the pool of each volume to its name, because the location is a host path or the address of a Ceph cluster. */
const withoutPoolLocations = (spec: ResourceView['spec']): ResourceView['spec'] =>
  JSON.parse(JSON.stringify(spec, (key, value) => (key === 'pool' && value?.name ? { name: value.name } : value)));

/** Creates the resource API of each kind. */
export const createResourceRegistry = (
  context: RegistryContext,
  nodes: NodesStore,
): Readonly<Record<ApiResourceKind, ResourceApi>> => {
  const { etcd, resources } = context;
  const vms = createVmsStore(resources);
  const { pools, images } = createPoolsStore(resources);
  return {
    vm: createResourceApi(etcd, {
      kind: 'vm',
      store: vms,
      redact: (vm) => ({ ...vm, spec: withoutPoolLocations(vm.spec) }),
      toView: (vm, status) => ({
        spec: { ...vm.value.spec, powerState: vm.value.desired, node: vm.value.node },
        status: { ...status, conditions: getConditions({ store: vms, nodeRecords: nodes }, vm) },
      }),
      dependency: {
        read: nodes.read,
        subscribe: (listener) =>
          nodes.subscribe(({ name, before, after }) => {
            if (before?.value.isAlive !== after?.value.isAlive)
              for (const vm of vms.cache.find('node', name)) listener(vm);
          }),
      },
      // The revision of a restored record shows which copies of the VM are newer than the record. An update changes
      // that revision, so it must store the bound first.
      prepareUpdate: async (vm, signal) =>
        isConfirmed(context, vm.value)
          ? vm.value
          : { ...vm.value, validUpToFence: String(await getLastFenceBefore(context, vm, signal)) },
    }),
    node: createResourceApi(etcd, { kind: 'node', store: nodes, toView: toNodeView }),
    pool: createResourceApi(etcd, {
      kind: 'pool',
      store: pools,
      toView: ({ value }, status) => ({ spec: poolResource.getSpec(value), status }),
      builtIn: { listNames: () => [LOCAL_POOL], getView: getLocalPoolView },
    }),
    'load-balancer': createResourceApi(etcd, {
      kind: 'load-balancer',
      store: createLoadBalancersStore(resources),
      toView: ({ value }, status) => ({
        spec: value.spec,
        status: { ...status, report: { ...status.report, address: value.address, node: value.owner } },
      }),
    }),
    image: createResourceApi(etcd, {
      kind: 'image',
      store: images,
      toView: ({ value, metadata }) => ({
        spec: imageResource.getSpec(value),
        status: deriveStatus(metadata.generation, value.content, getImageReadiness(value)),
      }),
      builtIn: { listNames: () => [TINY_IMAGE], getView: getTinyImageView },
    }),
    'vm-backup-policy': createResourceApi(etcd, {
      kind: 'vm-backup-policy',
      store: createPoliciesStore(resources),
      toView: ({ value }, status) => ({
        spec: value.spec,
        status: { ...status, report: status.report && toPolicyRun(status.report) },
      }),
    }),
    'security-group': createResourceApi(etcd, {
      kind: 'security-group',
      store: createSecurityGroupsStore(resources),
      toView: ({ value }, status) => ({ spec: value.spec, status }),
    }),
    network: createNetworkApi(context),
  };
};

const createNetworkApi = ({ etcd, resources }: RegistryContext) => {
  const store = createNetworksStore(resources);
  const projects = createProjectsStore(resources);
  return createResourceApi(etcd, {
    kind: 'network',
    redact: (network) => (network.spec.type === 'bridge' ? undefined : network),
    store,
    dependency: {
      read: projects.read,
      subscribe: (listener) => projects.subscribe(({ name }) => listener(getDefaultNetwork(name))),
    },
    toView: ({ value, metadata }, status) => ({
      spec: getNetworkSpec(value),
      status:
        value.type === 'overlay'
          ? deriveStatus(metadata.generation, null, { ...BUILT_IN, reason: 'OverlayNetwork', since: value.createdAt })
          : status,
    }),
    builtIn: {
      listNames: () => store.listBuiltIn().map(({ name }) => name),
      getView: () => ({ spec: getNetworkSpec(DEFAULT_NETWORK), status: deriveStatus(1, null, BUILT_IN) }),
    },
  });
};
