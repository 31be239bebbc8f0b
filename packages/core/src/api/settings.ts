/**
 * API schemas for the effective configuration of the responding replica, which includes the cluster settings.
 * `cluster-settings.ts` has the schemas for changing those.
 */
import * as z from 'zod';

export const SettingSchema = z.object({
  /** The dotted configuration key, such as etcd.peer_url. */
  key: z.string(),
  /** The value as it would be written in the file, "(hidden)" for a secret, or null if the key is not set. */
  value: z.string().nullable(),
  isDefault: z.boolean(),
  description: z.string(),
});
export type Setting = z.infer<typeof SettingSchema>;

export const SettingsOutputSchema = z.object({
  replica: z.string(),
  /** The path of the configuration file, or null if the replica runs without one. */
  configFile: z.string().nullable(),
  dataDir: z.string(),
  versions: z.object({ quorate: z.string(), etcd: z.string(), node: z.string() }),
  timers: z.object({ heartbeatMs: z.number(), electionMs: z.number() }),
  startedAt: z.string(),
  settings: z.array(SettingSchema),
});
export type SettingsOutput = z.infer<typeof SettingsOutputSchema>;
