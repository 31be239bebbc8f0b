/**
 * Derives the list of configuration keys from the schema. The list is used for environment variables and flags,
 * redaction, typo suggestions and the generated reference.
 */
import { ConfigSchema } from '@quorate/core/config/schema';
import { lazy } from '@quorate/kit/lazy';
import * as z from 'zod';

export type ConfigKeyType = 'text' | 'duration' | 'number' | 'boolean' | 'choice' | 'map';

/** The description of one configuration key. */
export type ConfigKey = {
  /** The dotted key, such as `etcd.peer_url`. */
  readonly key: string;
  readonly type: ConfigKeyType;
  /** The allowed values of a choice or of a map's entries. Empty for other types. */
  readonly choices: readonly string[];
  /** The default value, or undefined if there is none. */
  readonly defaultValue: string | number | boolean | undefined;
  readonly description: string;
  readonly isSecret: boolean;
  /** True if the key must be set whenever its group is present. */
  readonly isRequired: boolean;
  /** True for a number that can have a fraction. */
  readonly isDecimal: boolean;
  readonly minimum: number | undefined;
  readonly maximum: number | undefined;
};

/** A section of the configuration that contains other keys, such as `etcd`. */
export type ConfigGroup = { readonly key: string; readonly description: string };

/** The JSON Schema of one key. `secret` and `duration` come from `.meta()` in the zod schema. */
const NodeSchema = z.looseObject({
  type: z.enum(['object', 'string', 'integer', 'number', 'boolean']),
  properties: z.record(z.string(), z.unknown()).optional(),
  /** For a map, the schema of its values. False for a group of keys. */
  additionalProperties: z
    .union([z.literal(false), z.looseObject({ enum: z.array(z.string()).default([]) })])
    .optional(),
  required: z.array(z.string()).default([]),
  enum: z.array(z.string()).default([]),
  default: z.unknown().optional(),
  description: z.string().default(''),
  secret: z.boolean().default(false),
  duration: z.boolean().default(false),
  minimum: z.number().optional(),
  maximum: z.number().optional(),
});
type Node = z.output<typeof NodeSchema>;

/** Returns all groups (such as "etcd" and "listeners.public") and keys, in schema order. */
export const listConfigKeys = lazy(
  (): { readonly keys: readonly ConfigKey[]; readonly groups: readonly ConfigGroup[] } => {
    const keys: ConfigKey[] = [];
    const groups: ConfigGroup[] = [];
    const visit = (node: Node, path: string): void => {
      for (const [name, value] of Object.entries(node.properties ?? {})) {
        const child = NodeSchema.parse(value);
        const key = path === '' ? name : `${path}.${name}`;
        if (child.type !== 'object' || isMap(child)) {
          keys.push(toConfigKey(key, child, node.required.includes(name)));
          continue;
        }
        groups.push({ key, description: child.description });
        visit(child, key);
      }
    };
    visit(NodeSchema.parse(z.toJSONSchema(ConfigSchema, { io: 'input' })), '');
    return { keys, groups };
  },
);

/** Returns the environment variable for a key, such as `QUORATE_ETCD__PEER_URL` for `etcd.peer_url`. */
export const toEnvVariable = (key: string): string => `QUORATE_${key.toUpperCase().replaceAll('.', '__')}`;

const DefaultValueSchema = z.union([z.string(), z.number(), z.boolean()]).optional();

const toConfigKey = (key: string, node: Node, isRequired: boolean): ConfigKey => ({
  key,
  type: getKeyType(node),
  choices: isMap(node) ? node.additionalProperties.enum : node.enum,
  defaultValue: DefaultValueSchema.parse(node.default),
  description: node.description,
  isSecret: node.secret,
  isRequired,
  isDecimal: node.type === 'number',
  minimum: toExplicitBound(node.minimum),
  maximum: toExplicitBound(node.maximum),
});

type MapNode = Node & { readonly additionalProperties: { readonly enum: string[] } };

const isMap = (node: Node): node is MapNode => typeof node.additionalProperties === 'object';

const getKeyType = (node: Node): ConfigKeyType => {
  if (isMap(node)) return 'map';
  if (node.duration) return 'duration';
  if (node.enum.length > 0) return 'choice';
  if (node.type === 'boolean') return 'boolean';
  return node.type === 'string' ? 'text' : 'number';
};

/** Drops the implicit safe-integer limits, which are not worth showing. */
const toExplicitBound = (bound: number | undefined): number | undefined =>
  bound !== undefined && Math.abs(bound) < Number.MAX_SAFE_INTEGER ? bound : undefined;
