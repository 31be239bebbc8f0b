/** Combines the stored settings and the reports of the replicas, for the API and the health checks. */
import { type ClusterSetting, HIDDEN_VALUE } from '@quorate/core/api/cluster-settings';
import {
  formatSettingValue,
  getSettingUnit,
  SETTING_KEYS,
  type SettingsRecord,
} from '@quorate/core/config/cluster-settings';
import type { SettingsProblems } from '@quorate/core/health/health-view';
import { listConfigKeys } from '../../config/config-keys';
import type { SettingsReport } from './store';

/** Hosts can have different interfaces, and can read the client secret and the CA from files instead. */
const HOST_SPECIFIC_KEYS = ['virtual_ip.interface', 'access.oidc.client_secret', 'access.oidc.ca_certificate'];

/** Lists every cluster setting with its stored value and its overrides. Secrets are hidden. */
export const describeClusterSettings = (
  record: SettingsRecord | null,
  reports: readonly SettingsReport[],
): ClusterSetting[] =>
  SETTING_KEYS.flatMap((name) => listConfigKeys().keys.filter(({ key }) => key === name)).map(
    ({ key, type, choices, description, isSecret, defaultValue }) => {
      const value = record?.secrets[key] === undefined ? record?.values[key] : HIDDEN_VALUE;
      return {
        key,
        type,
        choices: [...choices],
        description,
        isSecret,
        value: value === undefined ? null : formatSettingValue(value),
        defaultValue: defaultValue === undefined ? null : String(defaultValue),
        overrides: reports.flatMap(({ name, overrides, values }) => {
          const source = overrides[key];
          return source === undefined ? [] : [{ replica: name, source, value: values[key] ?? null }];
        }),
      };
    },
  );

/**
 * Returns the facts of the health checks. The first report is that of this replica. A replica that has not received the
 * same edit yet is not compared, and a group is reported once, with its first key that differs.
 */
export const findSettingsProblems = (reports: readonly SettingsReport[]): SettingsProblems => {
  const current = reports
    .filter(({ edit }) => edit === reports[0]?.edit)
    .toSorted((a, b) => a.name.localeCompare(b.name));
  const differing = SETTING_KEYS.filter(
    (key) =>
      !HOST_SPECIFIC_KEYS.includes(key) &&
      current.some(({ overrides }) => key in overrides) &&
      new Set(current.map(({ values }) => values[key])).size > 1,
  );
  const units = differing.map(getSettingUnit);
  return {
    SETTINGS_DIFFER: differing
      .filter((key, index) => units.indexOf(getSettingUnit(key)) === index)
      .map((key) => ({
        key,
        replicas: current.map(({ name, values, overrides }) => ({
          name,
          value: values[key] ?? null,
          source: overrides[key] ?? null,
        })),
      })),
    SETTINGS_NOT_APPLIED: current.flatMap(({ name, problems }) => (problems.length === 0 ? [] : [{ name, problems }])),
  };
};
