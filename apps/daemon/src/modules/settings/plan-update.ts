/** Validates a change of the cluster settings, for the API and for the plans of manifests. */
import { missingScopeError } from '@quorate/core/access/role';
import type { UpdateSettings } from '@quorate/core/api/cluster-settings';
import {
  formatSettingValue,
  getSettingUnit,
  isSecretSetting,
  SCOPED_SETTING_KEYS,
  type SettingsRecord,
  SettingValueSchema,
  type SettingValues,
  settingSecretContext,
} from '@quorate/core/config/cluster-settings';
import { AppError } from '@quorate/core/errors/app-error';
import type { ClusterKey } from '@quorate/pki/secret-cipher';
import { checkSettings, parseSettingValues, type SettingProblem } from '../../config/apply-settings';
import type { Actor } from '../../platform/rpc/actor';

export type SettingsContent = Pick<SettingsRecord, 'values' | 'secrets'>;
type PlanDeps = { readonly actor: Pick<Actor, 'name' | 'scopes'>; readonly clusterKey: () => ClusterKey | null };

/** Stands for a stored secret during validation, so that a secret that cannot be decrypted blocks no other change. */
const STORED_SECRET = 'the stored secret value';
const CLIENT_SECRET = 'access.oidc.client_secret';
const ISSUER = 'access.oidc.issuer';

/**
 * Returns the settings after a change, and the keys whose values it changes.
 *
 * @throws AppError `INVALID_INPUT` with all problems in `data.issues`, `FORBIDDEN` if a token with scopes changes
 *   a key that is not in `SCOPED_SETTING_KEYS`, or `CLUSTER_KEY_MISSING`.
 */
export const planSettingsUpdate = (
  { actor, clusterKey }: PlanDeps,
  before: SettingsContent,
  { set, unset }: Pick<UpdateSettings, 'set' | 'unset'>,
): SettingsContent & { readonly changedKeys: string[] } => {
  const given = parseSettingValues(set);
  const removed: readonly string[] = unset;
  const isKept = ([key]: [string, unknown]) => !removed.includes(key) && !removed.includes(getSettingUnit(key));
  const values = Object.fromEntries([
    ...Object.entries(before.values).filter(isKept),
    ...Object.entries(given).filter(([key]) => !isSecretSetting(key)),
  ]);
  const secrets = Object.fromEntries(Object.entries(before.secrets).filter(isKept));
  const placeholders = Object.fromEntries(Object.keys(secrets).map((key) => [key, STORED_SECRET]));
  const problems = checkSettings({ ...values, ...placeholders, ...given });
  if (problems.length === 0) problems.push(...checkSizes(values));
  if (CLIENT_SECRET in secrets && !(CLIENT_SECRET in given) && values[ISSUER] !== before.values[ISSUER])
    problems.push({ key: CLIENT_SECRET, reason: `must be set again or unset when ${ISSUER} changes` });
  if (problems.length > 0) throw invalidSettingsError(problems);

  for (const [key, secret] of Object.entries(given).filter(([name]) => isSecretSetting(name)))
    secrets[key] = requireKey(clusterKey).cipher.encrypt(String(secret), settingSecretContext(key));
  const changedKeys = listChangedKeys({ ...before.values, ...before.secrets }, { ...values, ...secrets });
  const closedKey = changedKeys.find((key) => !SCOPED_SETTING_KEYS.includes(key));
  if (actor.scopes !== null && closedKey !== undefined)
    throw missingScopeError(actor, 'unscoped', `changing ${closedKey}`);
  return { values, secrets, changedKeys };
};

/** Returns the keys that have different values, or a value in only one of the two sets. */
export const listChangedKeys = (before: SettingValues, after: SettingValues): string[] =>
  Object.keys({ ...before, ...after }).filter(
    (key) => key in before !== key in after || formatSettingValue(before[key]) !== formatSettingValue(after[key]),
  );

export const invalidSettingsError = (problems: readonly SettingProblem[]): AppError =>
  new AppError('INVALID_INPUT', {
    message: problems.map(({ key, reason }) => `${key} ${reason}`).join('; '),
    hint: 'No setting was changed. The configuration reference describes each key.',
    data: { issues: problems.map(({ key, reason }) => ({ path: key, message: reason })) },
  });

/** A map that was given as text has not passed the limits of the request's schema. */
const checkSizes = (values: SettingValues): SettingProblem[] =>
  Object.entries(values).flatMap(([key, value]) =>
    SettingValueSchema.safeParse(value).success ? [] : [{ key, reason: 'has too many entries' }],
  );

const requireKey = (clusterKey: PlanDeps['clusterKey']): ClusterKey => {
  const key = clusterKey();
  if (key !== null) return key;
  throw new AppError('CLUSTER_KEY_MISSING', {
    message: 'no setting was changed, because this host does not have the cluster key to encrypt secrets',
  });
};
