// Derives the text fields of each route from its input schema, and builds valid input. The project tests use this, so
// that they cover a new route or field without being changed.

import * as z from 'zod';
import type { ProcedureDeclaration } from '../../platform/rpc/introspect';

type Schema = z.core.JSONSchema.JSONSchema;
/** The property names from the input to a field. Arrays add no name. */
export type FieldPath = readonly string[];

/** Fields that refer to another resource. The services resolve them in the project of the resource that holds them. */
export const REFERENCE_FIELDS = ['bootIso', 'file', 'image', 'iso', 'network', 'secondIso', 'spread'];

/**
 * Text fields that were reviewed, and that cannot name a resource of another project. An entry is the end of a path.
 */
const NEUTRAL_FIELDS = [
  // Free text, versions and positions.
  ...['confirm', 'cursor', 'description', 'lastEventId', 'resourceVersion', 'search', 'sha256', 'sha512', 'wait'],
  'acceptConsequences',
  // These IDs are only compared with that of the named VM.
  ...['expectedId', 'replaces'],
  ...['schedule.cron', 'schedule.zone', 'labels.*', 'vms.protect.zone'],
  // This key is only compared with that of the named image.
  'upload.resumeKey',
  // Time ranges.
  ...['history.vm.span', 'history.vm.until'],
  // Sizes.
  ...['memory', 'diskSize', 'size', 'bytesPerSecond'],
  // The fields of a response that a client can send back. They are ignored, or compared with the resource in `name`.
  ...['create.status', 'create.warnings', 'update.status', 'update.warnings', 'update.metadata.name'],
  ...['planCreate.status', 'planCreate.warnings'],
  ...['update.metadata.project', 'metadata.id', 'metadata.fullName', 'metadata.generation', 'metadata.createdAt'],
  ...['metadata.createdBy', 'metadata.isBuiltIn'],
  // The cluster's resources. The project's limits decide which pools it may use.
  ...['node', 'safety.get.host', 'pool', 'requiredNodeSelectors', 'preferredNodeSelectors'],
  // VLAN IDs. The project's limits decide which of them it may use.
  'trunks',
  // A device belongs to the cluster, and its grants decide which projects may use it.
  'devices.name',
  // These are evaluated within one VM or one project.
  ...['snapshot', 'selector', 'requiredAntiAffinity', 'preferredAntiAffinity', 'peer.name'],
  ...['vms.planProtection.policy', 'vms.protect.policy', 'vms.protect.confirmed.name'],
  // A local name in the project of the named VM.
  'vms.planAction.action.as',
  // Paths in the file systems of the named backup.
  ...['vmBackups.browse.path', 'vmBackups.download.path'],
  // The caller's own keys, and settings for the guest.
  ...['sshKeys.create.name', 'sshKeys.delete.name', 'publicKey', 'user', 'password', 'sshKeys', 'userData'],
  ...['userDataBase64', 'networkConfig', 'httpPath'],
  // Identifiers that only the guest sees.
  ...['serial', 'smbiosUuid', 'wwn'],
  // Addresses. The rules in `modules/projects` restrict the dangerous ones.
  ...['address', 'allowedSources', 'bridge', 'cidr', 'dns', 'gateway', 'mac', 'ports', 'range.first', 'range.last'],
  ...['searchDomains', 'images.create.spec.url', 'rules.allow', 'rules.deny', 'allowedAddresses'],
];

/** Returns true if a field cannot name a resource of another project. */
export const isNeutralField = (procedure: string, path: FieldPath): boolean =>
  NEUTRAL_FIELDS.some((suffix) => ['', procedure, ...path].join('.').endsWith(`.${suffix}`));

/** Returns the JSON Schema of a route's input. */
export const getInputSchema = ({ inputs: [input] }: Pick<ProcedureDeclaration, 'inputs'>): Schema =>
  input instanceof z.ZodType ? z.toJSONSchema(input, { io: 'input', unrepresentable: 'any' }) : { type: 'object' };

const getBranches = (schema: Schema) => schema.anyOf ?? schema.oneOf ?? schema.allOf;

/** Lists the fields that accept arbitrary text. The values of a record have the name `*`. */
export const listTextFields = (schema: Schema, path: FieldPath = []): FieldPath[] => {
  const branches = getBranches(schema)?.flatMap((branch) => listTextFields(branch, path));
  if (branches !== undefined) return [...new Map(branches.map((entry) => [entry.join(), entry])).values()];
  if (schema.type === 'array') return listTextFields((schema.items ?? {}) as Schema, path);
  if (schema.type === 'object')
    return Object.entries(schema.properties ?? { '*': schema.additionalProperties }).flatMap(([name, field]) =>
      typeof field === 'object' ? listTextFields(field, [...path, name]) : [],
    );
  return [schema.type ?? 'string'].flat().includes('string') && (schema.enum ?? schema.const) === undefined
    ? [path]
    : [];
};

/** Builds the smallest input that has the required fields and the field `focus`. `getText` supplies each text. */
export const buildInput = (root: Schema, focus: FieldPath, getText: (path: FieldPath) => string) => {
  const leadsToFocus = (path: FieldPath): boolean => path.every((name, index) => name === focus[index]);
  const build = (schema: Schema, path: FieldPath): unknown => {
    const branches = getBranches(schema);
    if (branches !== undefined)
      return build(
        branches.find((branch) => listTextFields(branch, path).some(leadsToFocus)) ?? branches[0] ?? {},
        path,
      );
    if (schema.type === 'array') return [build(schema.items as Schema, path)];
    if (schema.type === 'boolean') return false;
    if (schema.type === 'integer' || schema.type === 'number') return schema.minimum ?? 1;
    if (schema.type !== 'object') return schema.const ?? schema.enum?.[0] ?? getText(path);
    return Object.fromEntries(
      Object.entries(schema.properties ?? {})
        .filter(([name]) => schema.required?.includes(name) || leadsToFocus([...path, name]))
        .map(([name, field]) => [name, build(field as Schema, [...path, name])]),
    );
  };
  return build(root, []) as Record<string, unknown>;
};
