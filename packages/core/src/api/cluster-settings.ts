/** API schemas for the settings that are stored in the cluster and apply to every replica. */
import * as z from 'zod';
import {
  isSecretSetting,
  SETTING_GROUPS,
  SETTING_KEYS,
  type SettingKey,
  SettingValueSchema,
} from '../config/cluster-settings';

/** The name of the only `ClusterSettings` document. */
export const SETTINGS_NAME = 'cluster';
/** What the API shows in place of a secret. */
export const HIDDEN_VALUE = '(hidden)';

const valueSchema = SettingValueSchema.optional();
const secretSchema = z.string().min(1).max(1_024).meta({ secret: true }).optional();

/** Settings by their dotted key. The daemon validates the values with the schema of the configuration. */
export const SettingValuesSchema = z.strictObject(
  Object.fromEntries(SETTING_KEYS.map((key) => [key, isSecretSetting(key) ? secretSchema : valueSchema])) as Record<
    SettingKey,
    typeof valueSchema
  >,
);

export const UpdateSettingsInputSchema = z.strictObject({
  set: SettingValuesSchema.default({}).describe('New values by key. Other settings stay as they are.'),
  unset: z
    .array(z.enum([...SETTING_KEYS, ...SETTING_GROUPS]))
    .max(SETTING_KEYS.length)
    .default([])
    .describe('Keys or groups that return to their defaults. They are removed before `set` is applied.'),
  ifMatch: z.string().max(64).optional().describe('Reject the change unless the settings still have this `etag`.'),
});
export type UpdateSettings = z.output<typeof UpdateSettingsInputSchema>;

export const ClusterSettingSchema = z.object({
  key: z.string(),
  type: z.enum(['text', 'duration', 'number', 'boolean', 'choice', 'map']),
  /** The allowed values of a choice, or of the entries of a map. */
  choices: z.array(z.string()),
  description: z.string(),
  isSecret: z.boolean(),
  /** The value that is stored in the cluster, "(hidden)" for a secret, or null. */
  value: z.string().nullable(),
  defaultValue: z.string().nullable(),
  /** The replicas that use their own value. `source` is a file and line, an environment variable or a flag. */
  overrides: z.array(z.object({ replica: z.string(), source: z.string(), value: z.string().nullable() })),
});
export type ClusterSetting = z.output<typeof ClusterSettingSchema>;

export const ClusterSettingsSchema = z.object({
  settings: z.array(ClusterSettingSchema),
  replicas: z.array(
    z.object({
      name: z.string(),
      /** False until the replica has reported that it received the last change. */
      isCurrent: z.boolean(),
      /** The settings that the replica cannot apply. */
      problems: z.array(z.object({ key: z.string(), reason: z.string() })),
    }),
  ),
  /**
   * The HA lease on the responding replica, in milliseconds. Nodes get `grantedMs`, and a failover waits `longestMs`.
   * They differ from `configuredMs` while a change of `node.lease` is in progress, or while replicas disagree.
   */
  nodeLease: z.object({ configuredMs: z.number(), grantedMs: z.number(), longestMs: z.number() }),
  setBy: z.string().nullable(),
  setAt: z.string().nullable(),
  etag: z.string(),
});
export type ClusterSettings = z.output<typeof ClusterSettingsSchema>;
