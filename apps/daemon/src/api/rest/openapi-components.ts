/**
 * Names the schemas of compute resources in the OpenAPI document. Client generators create one type for each named
 * schema, but a separate anonymous type for every occurrence of an inline schema.
 */
import { ImageTaskSchema, imageKind } from '@quorate/core/api/images';
import { networkKind } from '@quorate/core/api/networks';
import { UpdateMetadataSchema } from '@quorate/core/api/resources';
import { VmDiskInfoSchema } from '@quorate/core/api/vm-disks';
import { NicRequestSchema, VmRequestSpecSchema } from '@quorate/core/api/vm-spec';
import { VmChangeSchema, VmTaskSchema, vmKind } from '@quorate/core/api/vms';
import { WarningsSchema } from '@quorate/core/api/warnings';
import { JobErrorSchema } from '@quorate/core/jobs/job-error-schema';
import { LoadBalancerSpecSchema } from '@quorate/core/networks/load-balancer';
import { NetworkRulesSchema } from '@quorate/core/networks/network-rules';
import { BackendCheckSchema } from '@quorate/core/networks/network-state';
import { SecurityGroupSpecSchema } from '@quorate/core/networks/security-rules';
import { ConditionSchema } from '@quorate/core/resources/metadata';
import { ForwardSchema } from '@quorate/core/vms/forward';
import { PlacementRulesInputSchema } from '@quorate/core/vms/placement-rules';
import { DiskLimitsSchema } from '@quorate/core/vms/vm';
import type * as z from 'zod';
import { listResourceKinds, restOperations } from './operations';

type Json = { readonly [key: string]: unknown };
type Direction = 'input' | 'output';
/** Requests and responses have separate schemas, because a field with a default is optional only in a request. */
type NamedSchemas = Readonly<Record<Direction, Readonly<Record<string, z.ZodType | undefined>>>>;

const SecurityRuleSchema = SecurityGroupSpecSchema.shape.inbound.unwrap().unwrap().element;
const DiskSpecSchema = VmRequestSpecSchema.shape.disks.unwrap().element;

/** The schemas that are nested in a spec or a status, or that belong to no kind. A name here is optional. */
const OTHER_SCHEMAS: NamedSchemas = {
  input: {
    CloudInitRequest: VmRequestSpecSchema.shape.cloudInit.unwrap(),
    DiskLimitsRequest: DiskSpecSchema.shape.limits.unwrap(),
    DiskRequest: DiskSpecSchema,
    ForwardRequest: ForwardSchema.strict(),
    HealthCheckRequest: BackendCheckSchema,
    ImageDefaultsRequest: imageKind.spec.shape.defaults.unwrap(),
    MetadataUpdate: UpdateMetadataSchema,
    NetworkRulesRequest: networkKind.spec.unwrap().shape.rules.unwrap(),
    NicRequest: VmRequestSpecSchema.shape.nics.unwrap().element,
    NicUpdate: NicRequestSchema,
    PlacementRequest: PlacementRulesInputSchema,
    PublishedPortRequest: LoadBalancerSpecSchema.shape.published.unwrap().unwrap(),
    SecurityRuleRequest: SecurityRuleSchema,
    VmDeviceRequest: VmRequestSpecSchema.shape.devices.unwrap().element,
  },
  output: {
    AddressRange: networkKind.responseSpec.shape.range.unwrap(),
    Condition: ConditionSchema,
    DiskLimits: DiskLimitsSchema,
    ImageTask: ImageTaskSchema,
    JobError: JobErrorSchema,
    // Without this name, oapi-codegen generates a wrong type. See findings/oapi-codegen-nullable-array.sh.
    NetworkNode: networkKind.status.nodes.unwrap().element,
    NetworkRules: NetworkRulesSchema,
    RulePeer: SecurityRuleSchema.shape.peer,
    SecurityRule: SecurityRuleSchema,
    VmChange: VmChangeSchema,
    VmDevice: vmKind.responseSpec.shape.devices.unwrap().element,
    VmDisk: VmDiskInfoSchema,
    VmNic: vmKind.status.nics.element,
    VmTask: VmTaskSchema,
    Warning: WarningsSchema.unwrap().element,
  },
};

/** Names each kind's resource with its parts, and the parts of the requests that the kind's router serves. */
const listKindSchemas = (): NamedSchemas[] => {
  const inputs = new Map(restOperations().map(({ procedure, input }) => [procedure, input]));
  return listResourceKinds().map(({ typeName, router, scope, names, resourceSchema }) => {
    const { metadata, spec, status } = (resourceSchema as unknown as z.ZodObject).shape;
    const create = inputs.get(`${router}.create`)?.shape;
    const scoped = scope === 'project' ? 'ProjectScoped' : 'ClusterScoped';
    return {
      input: {
        // Kinds share the metadata of a request unless they have their own syntax for names.
        [`${names === undefined ? scoped : typeName}MetadataRequest`]: create?.metadata,
        [`${typeName}SpecRequest`]: create?.spec,
        [`${typeName}SpecUpdate`]: inputs.get(`${router}.update`)?.shape.spec,
        MetadataPatch: inputs.get(`${router}.setMetadata`)?.omit({ name: true }),
      },
      output: {
        [typeName]: resourceSchema,
        [`${scoped}Metadata`]: metadata,
        [`${typeName}Spec`]: spec,
        [`${typeName}Status`]: status,
      },
    };
  });
};

/**
 * Replaces every occurrence of a named schema in `paths` with a reference. Schemas are compared by structure, because
 * zod methods such as `strict` and `describe` return copies. Schemas with the same structure get the first name.
 *
 * @returns The new paths, and the entries for `components.schemas`.
 */
export const extractComponents = (paths: Json, toJsonSchema: (schema: z.ZodType, io: Direction) => Json) => {
  const components = new Map<string, { readonly name: string; readonly schema: Json }>();
  for (const named of [OTHER_SCHEMAS, ...listKindSchemas()])
    for (const io of ['output', 'input'] as const)
      for (const [name, zodSchema] of Object.entries(named[io])) {
        const schema = zodSchema === undefined ? {} : toJsonSchema(zodSchema, io);
        const structure = describeStructure(schema);
        // A schema without fields, such as the spec of a node, would match unrelated schemas.
        const hasFields = Object.keys(schema.properties ?? schema.oneOf ?? {}).length > 0;
        if (hasFields && !components.has(structure)) components.set(structure, { name, schema });
      }
  const replaceChildren = (node: Json): Json =>
    Object.fromEntries(Object.entries(node).map(([key, child]) => [key, replace(child)]));
  const replace = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(replace);
    if (typeof value !== 'object' || value === null) return value;
    const node = value as Json;
    const name = components.get(describeStructure(node))?.name;
    if (name === undefined) return replaceChildren(node);
    return { $ref: `#/components/schemas/${name}`, description: node.description, default: node.default };
  };
  return {
    paths: replaceChildren(paths),
    schemas: Object.fromEntries([...components.values()].map(({ name, schema }) => [name, replaceChildren(schema)])),
  };
};

const describeStructure = ({ type, properties, required, additionalProperties, oneOf }: Json): string =>
  JSON.stringify([type, properties, required, additionalProperties, oneOf]);
