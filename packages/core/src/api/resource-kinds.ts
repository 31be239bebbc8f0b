/** The table of all kinds of resources. Manifests, stored records, a project's contents and clients derive from it. */
import { deviceKind } from './devices';
import { imageKind } from './images';
import { loadBalancerKind } from './load-balancers';
import { networkKind } from './networks';
import { nodeKind } from './nodes';
import { poolKind } from './pools';
import { projectKind } from './projects';
import type { ResourceKind } from './resources';
import { securityGroupKind } from './security-groups';
import { vmBackupPolicyKind } from './vm-backup-policies';
import { vmKind } from './vms';

/**
 * The kinds by the name of their tRPC router, in the order in which a manifest creates them. A kind refers only to the
 * kinds before it.
 */
export const RESOURCE_KINDS = {
  nodes: nodeKind,
  pools: poolKind,
  projects: projectKind,
  devices: deviceKind,
  networks: networkKind,
  securityGroups: securityGroupKind,
  images: imageKind,
  vms: vmKind,
  loadBalancers: loadBalancerKind,
  vmBackupPolicies: vmBackupPolicyKind,
} as const satisfies Record<string, ResourceKind>;

export type ResourceRouterName = keyof typeof RESOURCE_KINDS;
export type KnownKind = (typeof RESOURCE_KINDS)[ResourceRouterName];
