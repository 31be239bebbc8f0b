/** The definitions of all kinds of resources, for code that handles every kind. */
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { ResourceDefinition, ResourceRecord } from '../../../platform/resources/resource-store';
import { loadBalancerResource } from './load-balancer';
import { networkResource } from './network';
import { nodeResource } from './node';
import { imageResource, poolResource } from './pool';
import { defineStandardResource } from './standard';
import { vmResource } from './vm';
import { policyResource } from './vm-backup-policy';

export type AnyDefinition = ResourceDefinition<ResourceRecord, unknown, never>;

/** The kinds that store more than a spec. The other kinds have the standard record. */
const CUSTOM_DEFINITIONS = [
  imageResource,
  loadBalancerResource,
  networkResource,
  nodeResource,
  policyResource,
  poolResource,
  vmResource,
];

export const RESOURCE_DEFINITIONS = Object.values(RESOURCE_KINDS).map(
  (kind) => CUSTOM_DEFINITIONS.find((definition) => definition.kind === kind) ?? defineStandardResource(kind),
) as unknown as readonly AnyDefinition[];
