/**
 * Names the schemas of compute resources in the OpenAPI document. Client generators create one type for each named
 * schema, but a separate anonymous type for every occurrence of an inline schema.
 */
import { CloudInitSchema } from '@quorate/core/api/cloud-init';
import { ImageDefaultsSchema, ImageSchema, ImageTaskSchema } from '@quorate/core/api/images';
import { JobErrorSchema } from '@quorate/core/api/jobs';
import { LoadBalancerSchema } from '@quorate/core/api/load-balancers';
import { NetworkSchema } from '@quorate/core/api/networks';
import { ResourceSchema } from '@quorate/core/api/resources';
import { SecurityGroupSchema } from '@quorate/core/api/security-groups';
import { DiskRequestSchema, VmDiskInfoSchema } from '@quorate/core/api/vm-disks';
import { NicRequestSchema, VmChangeSchema, VmSchema, VmTaskSchema } from '@quorate/core/api/vms';
import { WarningsSchema } from '@quorate/core/api/warnings';
import { LoadBalancerSpecSchema } from '@quorate/core/compute/load-balancer';
import { BackendCheckSchema } from '@quorate/core/compute/network-state';
import { PlacementRulesInputSchema } from '@quorate/core/compute/placement-rules';
import { SecurityGroupSpecSchema } from '@quorate/core/compute/security-rules';
import { DiskLimitsSchema, ForwardSchema } from '@quorate/core/compute/vm';
import type { z } from 'zod';

type Json = { readonly [key: string]: unknown };
type Direction = 'input' | 'output';

const SecurityRuleSchema = SecurityGroupSpecSchema.shape.inbound.unwrap().unwrap().element;

/** Requests and responses have separate schemas, because a field with a default is optional only in a request. */
const NAMED_SCHEMAS: Readonly<Record<Direction, Readonly<Record<string, z.ZodType>>>> = {
  input: {
    CloudInitRequest: CloudInitSchema,
    DiskRequest: DiskRequestSchema,
    ForwardRequest: ForwardSchema.strict(),
    HealthCheckRequest: BackendCheckSchema,
    ImageDefaultsRequest: ImageDefaultsSchema,
    LoadBalancerSpecRequest: LoadBalancerSpecSchema,
    NicRequest: NicRequestSchema,
    PlacementRequest: PlacementRulesInputSchema,
    PublishedPortRequest: LoadBalancerSpecSchema.shape.published.unwrap().unwrap(),
    SecurityGroupSpecRequest: SecurityGroupSpecSchema,
    SecurityRuleRequest: SecurityRuleSchema,
  },
  output: {
    AddressRange: NetworkSchema.shape.range.unwrap(),
    DiskLimits: DiskLimitsSchema,
    Image: ImageSchema,
    ImageTask: ImageTaskSchema,
    JobError: JobErrorSchema,
    LoadBalancer: LoadBalancerSchema,
    Network: NetworkSchema,
    // Without this name, oapi-codegen generates a wrong type. See findings/oapi-codegen-nullable-array.sh.
    NetworkNode: NetworkSchema.shape.nodes.unwrap().element,
    Resource: ResourceSchema,
    RulePeer: SecurityRuleSchema.shape.peer,
    SecurityGroup: SecurityGroupSchema,
    SecurityRule: SecurityRuleSchema,
    Vm: VmSchema,
    VmChange: VmChangeSchema,
    VmDisk: VmDiskInfoSchema,
    VmNic: VmSchema.shape.nics.element,
    VmTask: VmTaskSchema,
    Warning: WarningsSchema.unwrap().element,
  },
};

/**
 * Replaces every occurrence of a named schema in `paths` with a reference. Schemas are compared by structure, because
 * zod methods such as `strict` and `describe` return copies.
 *
 * @returns The new paths, and the entries for `components.schemas`.
 */
export const extractComponents = (paths: Json, toJsonSchema: (schema: z.ZodType, io: Direction) => Json) => {
  const components = (['input', 'output'] as const).flatMap((io) =>
    Object.entries(NAMED_SCHEMAS[io]).map(([name, schema]) => ({ name, schema: toJsonSchema(schema, io) })),
  );
  const names = new Map(components.map(({ name, schema }) => [describeStructure(schema), name]));
  const replaceChildren = (node: Json): Json =>
    Object.fromEntries(Object.entries(node).map(([key, child]) => [key, replace(child)]));
  const replace = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(replace);
    if (typeof value !== 'object' || value === null) return value;
    const node = value as Json;
    const name = names.get(describeStructure(node));
    if (name === undefined) return replaceChildren(node);
    return { $ref: `#/components/schemas/${name}`, description: node.description, default: node.default };
  };
  return {
    paths: replaceChildren(paths),
    schemas: Object.fromEntries(components.map(({ name, schema }) => [name, replaceChildren(schema)])),
  };
};

const describeStructure = ({ type, properties, required, additionalProperties, oneOf }: Json): string =>
  JSON.stringify([type, properties, required, additionalProperties, oneOf]);
