/**
 * Lists the configuration keys that can be stored in the cluster, and defines the stored record. Keys that name a file
 * or a program are never listed, because the API must not read or run anything on a host.
 */
import * as z from 'zod';

export const BALANCING_MODES = ['automatic', 'suggest', 'off'] as const;

/** The cluster settings, in the sections in which the dashboard edits them. */
export const SETTING_SECTIONS = [
  { title: 'Virtual IP', keys: ['virtual_ip.address', 'virtual_ip.interface', 'virtual_ip.load_balanced'] },
  { title: 'Failover', keys: ['node.lease', 'node.heartbeat', 'workers.lease'] },
  { title: 'VM balancing', keys: ['vms.balancing'] },
  {
    title: 'Single sign-on (OIDC)',
    keys: [
      'access.oidc.issuer',
      'access.oidc.client_id',
      'access.oidc.client_secret',
      'access.oidc.label',
      'access.oidc.scopes',
      'access.oidc.role_claim',
      'access.oidc.role_map',
      'access.oidc.default_role',
      'access.oidc.ca_certificate',
      'access.oidc.allow_insecure_issuer',
    ],
  },
  { title: 'Access control', keys: ['access.passkey_domain', 'membership.admission_role'] },
  {
    title: 'VM limits',
    keys: [
      'vms.quota_count',
      'vms.quota_cpus',
      'vms.quota_memory_bytes',
      'vms.quota_disk_bytes',
      'vms.memory_overcommit_ratio',
      'vms.cpu_overcommit_ratio',
    ],
  },
  {
    title: 'Data and jobs',
    keys: [
      'files.backup',
      'files.quota_bytes',
      'files.max_bytes',
      'kv.quota_bytes',
      'maintenance.auto_defragment',
      'workers.http_secret',
    ],
  },
] as const;

export const SETTING_KEYS = SETTING_SECTIONS.flatMap(({ keys }) => [...keys]);
export type SettingKey = (typeof SETTING_KEYS)[number];

/** The settings that are stored encrypted, and that the API never returns. */
export const SECRET_SETTING_KEYS = ['access.oidc.client_secret', 'workers.http_secret'] as const satisfies SettingKey[];

/** The settings that an API token with scopes may change. None of them is a secret or affects who has access. */
export const SCOPED_SETTING_KEYS: readonly string[] = [
  'node.lease',
  'node.heartbeat',
  'workers.lease',
  'vms.balancing',
  'vms.quota_count',
  'vms.quota_cpus',
  'vms.quota_memory_bytes',
  'vms.quota_disk_bytes',
  'vms.memory_overcommit_ratio',
  'vms.cpu_overcommit_ratio',
  'files.backup',
  'files.quota_bytes',
  'files.max_bytes',
  'kv.quota_bytes',
  'maintenance.auto_defragment',
] satisfies SettingKey[];

/**
 * The groups whose keys apply together. A host that configures one key of a group ignores the cluster's whole group, so
 * that a client secret is never sent to an issuer from the other source.
 */
export const SETTING_GROUPS = ['virtual_ip', 'access.oidc'] as const;

export const isSettingKey = (key: string): key is SettingKey => SETTING_KEYS.some((known) => known === key);
export const isSecretSetting = (key: string): boolean => SECRET_SETTING_KEYS.some((secret) => secret === key);

/** Returns the group of a key, or the key itself if it belongs to no group. */
export const getSettingUnit = (key: string): string =>
  SETTING_GROUPS.find((group) => key.startsWith(`${group}.`)) ?? key;

/** Returns true for a key or a group that decides who can sign in or add hosts. */
export const isAccessSetting = (key: string): boolean =>
  key.startsWith('access.') || key === 'membership.admission_role';

/** A value as the configuration file has it. Numbers, booleans and maps (as JSON) can also be given as text. */
export const SettingValueSchema = z.union([
  z.string().max(16_384),
  z.number(),
  z.boolean(),
  z
    .record(z.string().max(256), z.string().max(64))
    .refine((map) => Object.keys(map).length <= 200, 'must have at most 200 entries'),
]);
export type SettingValue = z.output<typeof SettingValueSchema>;
/** Values by dotted key. */
export type SettingValues = Readonly<Record<string, SettingValue>>;

/** The record `settings/cluster`. It is never deleted. Keys of a newer version are kept and ignored. */
// @stored etcd/settings/cluster
export const SettingsRecordSchema = z.object({
  v: z.literal(1),
  values: z.record(z.string(), SettingValueSchema),
  /** The secret settings by key, encrypted with the cluster key. */
  secrets: z.record(z.string(), z.string()),
  /** A random ID of the last edit. A rotation of the cluster key keeps it. */
  edit: z.string(),
  setBy: z.string(),
  setAtMs: z.number().int(),
});
export type SettingsRecord = z.output<typeof SettingsRecordSchema>;

/** Returns the encryption context of a secret setting. */
export const settingSecretContext = (key: string): string => `settings/${key}`;

/** Formats a value as text that `SettingValueSchema` accepts again. The entries of a map are sorted. */
export const formatSettingValue = (value: unknown): string =>
  typeof value === 'object' && value !== null
    ? JSON.stringify(Object.fromEntries(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1))))
    : String(value);
