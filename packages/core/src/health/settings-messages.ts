/** The messages of the health checks about the cluster settings. Part of `message-catalog.ts`. */
import { formatList } from './format-list';
import type { HealthCheck } from './health-check';

export type SettingsFacts = {
  /** `source` is where a replica overrides the setting, or null if it uses the cluster's value. */
  SETTINGS_DIFFER: {
    readonly key: string;
    readonly replicas: readonly {
      readonly name: string;
      readonly value: string | null;
      readonly source: string | null;
    }[];
  };
  SETTINGS_NOT_APPLIED: {
    readonly name: string;
    readonly problems: readonly { readonly key: string; readonly reason: string }[];
  };
};
/** The facts of each failing check, by its code. */
export type SettingsProblems = { readonly [Code in keyof SettingsFacts]: readonly SettingsFacts[Code][] };

export const settingsMessages = {
  SETTINGS_DIFFER: ({ key, replicas }) => ({
    severity: 'warning',
    title: `The replicas disagree about the setting ${key}.`,
    impact: 'The behavior of the cluster depends on which replica handles a request.',
    evidence: replicas
      .map(({ name, value, source }) => `${name}: ${value ?? 'not set'}${source === null ? '' : ` (${source})`}`)
      .join('; '),
    remedy: `Store the value in the cluster, on the Settings page or with "quorate settings set". Then remove it from the configuration of ${formatList(replicas.flatMap(({ name, source }) => (source === null ? [] : [name])))}, and restart one replica at a time.`,
    subject: key,
  }),
  SETTINGS_NOT_APPLIED: ({ name, problems }) => ({
    severity: 'warning',
    title: `${name} cannot apply a cluster setting.`,
    impact: 'The replica runs without the setting, or with its last readable settings.',
    evidence: problems.map(({ key, reason }) => `${key}: ${reason}`).join('; '),
    remedy: `Change the setting on the Settings page or with "quorate settings set", or correct the configuration of ${name}.`,
    subject: name,
  }),
} satisfies { [Code in keyof SettingsFacts]: (facts: SettingsFacts[Code]) => Omit<HealthCheck, 'code'> };
