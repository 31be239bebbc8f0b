/**
 * Validates an Ignition configuration. Only mistakes that `ignition-validate` also rejects are fatal, and no message
 * quotes a value. Source: the Ignition configuration specification, versions 3.0 to 3.5.
 */
import { z } from 'zod';
import { asList, asMapping, asText, type Mapping, type Problem } from './problems';

const UNIT_NAME = /\.(service|socket|device|mount|automount|swap|target|path|timer|snapshot|slice|scope)$/;
const SOURCE = /^($|(https?|tftp|s3|gs|arn|data):)/i;

/** Ignition treats null like an absent key. */
const optional = <Shape extends Record<string, z.ZodType>>(shape: Shape) =>
  Object.fromEntries(Object.entries(shape).map(([key, schema]) => [key, schema.nullish()]));
const anyOf = (keys: string) => Object.fromEntries(keys.split(' ').map((key) => [key, z.unknown().optional()]));
const isUnique = (items: readonly unknown[]): boolean => new Set(items).size === items.length;
const listOf = (key: string, shape: Record<string, z.ZodType>) =>
  z
    .array(z.strictObject(shape).nullable())
    .refine((items) => isUnique(items.map((item) => item?.[key])), `has two entries with the same "${key}"`);
const NamesSchema = z.array(z.string().nullable()).refine(isUnique, 'has the same entry twice');

const ResourceSchema = z.strictObject({
  ...optional({ source: z.string().regex(SOURCE, 'must be a URL, such as "data:,text" or "https://…"') }),
  ...anyOf('compression httpHeaders verification'),
});
const NODE = {
  path: z.string().startsWith('/', 'must be an absolute path'),
  ...optional({ overwrite: z.boolean() }),
  ...anyOf('user group'),
};
const ModeSchema = z.int().min(0).max(0o7777, 'must be a file mode as a decimal number, such as 420 for 0644');
const ConfigSchema = z.strictObject({
  ignition: z.strictObject(anyOf('version config timeouts security proxy')),
  ...optional({
    kernelArguments: z.unknown(),
    passwd: z.strictObject(
      optional({
        groups: z.array(z.unknown()),
        users: listOf('name', {
          ...optional({ name: z.string(), passwordHash: z.string(), uid: z.int() }),
          ...optional({ sshAuthorizedKeys: NamesSchema, groups: NamesSchema }),
          ...anyOf('gecos homeDir noCreateHome primaryGroup noUserGroup noLogInit shell shouldExist system'),
        }),
      }),
    ),
    storage: z.strictObject({
      ...optional({
        files: listOf('path', {
          ...NODE,
          ...optional({ mode: ModeSchema, contents: ResourceSchema, append: z.array(ResourceSchema) }),
        }),
        directories: listOf('path', { ...NODE, ...optional({ mode: ModeSchema }) }),
        links: listOf('path', { ...NODE, ...optional({ target: z.string(), hard: z.boolean() }) }),
      }),
      ...anyOf('disks raid filesystems luks'),
    }),
    systemd: z.strictObject(
      optional({
        units: listOf('name', {
          name: z.string().regex(UNIT_NAME, 'must end with the type of the unit, such as ".service"'),
          ...optional({ enabled: z.boolean(), mask: z.boolean(), contents: z.string(), dropins: z.array(z.unknown()) }),
        }),
      }),
    ),
  }),
});

const invalid = (problem: string, isFatal: boolean): Problem => ({
  code: 'IGNITION_INVALID',
  message: `The Ignition configuration ${problem}.`,
  isFatal,
});

/** Returns the problems of a JSON object with the key `ignition`. */
export const checkIgnition = (config: Mapping): Problem[] => {
  // Ignition accepts keys in any case.
  const [, value] = Object.entries(asMapping(config.ignition) ?? {}).find(([key]) => /^version$/i.test(key)) ?? [];
  const version = asText(value);
  if (!/^\d+\.\d+\.\d+([-+].+)?$/.test(version))
    return [invalid('must have a complete version in "ignition.version", such as "3.3.0"', true)];
  if (/^2\.[0-4]\.0$/.test(version))
    return [invalid('has version 2, which Flatcar accepts but Fedora CoreOS rejects. It was not checked', false)];
  if (!/^3\.[0-5]\.0$/.test(version))
    return [invalid('has a version that the guest may reject. Use a version from 3.0.0 to 3.5.0', false)];
  const issues = ConfigSchema.safeParse(config).error?.issues ?? [];
  const unknownKeys = issues.flatMap((issue) => (issue.code === 'unrecognized_keys' ? issue.keys : []));
  // A required key in another case only seems to be missing.
  const isCertain = !unknownKeys.some((key) => /^(name|path)$/i.test(key));
  const problems = issues.map(({ code, path, message }) => {
    const place = path.length === 0 ? 'at the top level' : `in "${path.join('.')}"`;
    return code === 'unrecognized_keys'
      ? invalid(`has an unknown key ${place}, which Ignition may ignore`, false)
      : invalid(`has an invalid value ${place}: ${message.replace(/^Invalid input: /, '')}`, isCertain);
  });
  return problems.length > 0 ? problems : checkEntries(config);
};

/** These rules differ between the versions of the specification, so they cause only warnings. */
const checkEntries = ({ storage, systemd }: Mapping): Problem[] => {
  const { files, directories, links } = asMapping(storage) ?? {};
  const has = (list: unknown, test: (entry: Mapping) => unknown) =>
    asList(list).some((entry) => test(asMapping(entry) ?? {}));
  return [
    [files, directories, links, asMapping(systemd)?.units].flatMap(asList).includes(null) && 'an empty entry',
    has(links, ({ target }) => !target) && 'a link without a "target"',
    has(files, ({ overwrite, contents }) => overwrite && typeof asMapping(contents)?.source !== 'string') &&
      'a file with "overwrite" but without "contents.source"',
  ].flatMap((problem) => (problem ? [invalid(`has ${problem}, which Ignition may reject`, false)] : []));
};

/** Returns true if the configuration gives an account a key or a password, or loads another configuration. */
export const mayIgnitionSetUpLogin = ({ ignition, passwd, storage }: Mapping): boolean => {
  const { merge, append, replace } = asMapping(asMapping(ignition)?.config) ?? {};
  const users = asList(asMapping(passwd)?.users).map(asMapping);
  const paths = asList(asMapping(storage)?.files).map((file) => asText(asMapping(file)?.path));
  return (
    [...asList(merge), ...asList(append), replace].some((resource) => asMapping(resource)?.source) ||
    users.some((user) => user?.passwordHash || asList(user?.sshAuthorizedKeys).length > 0) ||
    paths.some((path) => /authorized_keys|getty@/.test(path))
  );
};
