import { SETTINGS_NAME, type UpdateSettings } from '@quorate/core/api/cluster-settings';
import type { Consequence } from '@quorate/core/api/consequences';
import {
  getSettingUnit,
  isAccessSetting,
  isSecretSetting,
  isSettingKey,
  SECRET_SETTING_KEYS,
  SETTING_GROUPS,
  SETTING_KEYS,
  settingSecretContext,
} from '@quorate/core/config/cluster-settings';
import type { ManifestSpec } from '@quorate/core/manifests/documents';
import { parseSettingValues } from '../../../config/apply-settings';
import { planSettingsUpdate, type SettingsContent } from '../../settings/plan-update';
import { createSettingsStore } from '../../settings/store';
import type { Described, KindHandler, PlanContext, ResourceChange } from '../kind-handler';

type Spec = ManifestSpec<'ClusterSettings'>;

const readSettings = async ({ etcd, signal }: Pick<PlanContext, 'etcd' | 'signal'>): Promise<SettingsContent> =>
  (await createSettingsStore(etcd).read(signal)).record ?? { values: {}, secrets: {} };

/** An omitted key returns to its default. An omitted secret is kept, unless its whole group is omitted. */
const toUpdate = (spec: Spec): Pick<UpdateSettings, 'set' | 'unset'> => {
  const units = Object.keys(spec).map(getSettingUnit);
  const keys = SETTING_KEYS.filter((key) => spec[key] === undefined && !isSecretSetting(key));
  return { set: spec, unset: [...keys, ...SETTING_GROUPS.filter((group) => !units.includes(group))] };
};

const updateSettings = ({ spec }: Described<'ClusterSettings'>) => [
  { procedure: 'settings.update', input: toUpdate(spec) },
];

const GROUP_LOSSES: Readonly<Record<string, string>> = {
  'access.oidc': 'turns off single sign-on',
  virtual_ip: 'removes the virtual IP',
} satisfies Record<(typeof SETTING_GROUPS)[number], string>;

/** Lists the omitted settings that decide who can sign in, or where clients reach the cluster. */
const listResets = ({ current, desired }: ResourceChange<'ClusterSettings'>): Consequence[] => {
  const given = Object.keys(desired?.spec ?? current.spec);
  const givenUnits = given.map(getSettingUnit);
  const subjects = Object.keys(current.spec)
    .filter((key) => !given.includes(key) && (isAccessSetting(key) || getSettingUnit(key) !== key))
    .map((key) => (givenUnits.includes(getSettingUnit(key)) ? key : getSettingUnit(key)));
  return [...new Set(subjects)].map((subject) => ({
    type: 'setting-reset',
    subject,
    message: `The manifest omits ${subject}, which ${GROUP_LOSSES[subject] ?? 'resets it to its default'}.`,
  }));
};

/** The manifest handler for the cluster settings, which always exist and are never deleted. */
export const clusterSettingsHandler: KindHandler<'ClusterSettings'> = {
  readProcedure: 'settings.list',
  secretFields: SECRET_SETTING_KEYS,
  list: async (context) => {
    const spec = Object.fromEntries(
      Object.entries((await readSettings(context)).values).filter(([key]) => isSettingKey(key)),
    );
    return [{ name: SETTINGS_NAME, labels: {}, description: '', spec, isImplicit: Object.keys(spec).length === 0 }];
  },
  resolve: async ({ name, spec }, context) => {
    const given = parseSettingValues(spec);
    // A comparison with the stored secrets would let other callers test guesses.
    if (!(await context.isAllowed('settings.update', name))) return given;
    const before = await readSettings(context);
    planSettingsUpdate(context, before, toUpdate(given));
    const issuerKey = 'access.oidc.issuer';
    const isStored = (key: string, secret: unknown): boolean => {
      const ciphertext = before.secrets[key];
      const hasNewIssuer = getSettingUnit(key) === 'access.oidc' && given[issuerKey] !== before.values[issuerKey];
      if (ciphertext === undefined || hasNewIssuer) return false;
      try {
        return context.clusterKey()?.cipher.decrypt(ciphertext, settingSecretContext(key)).toString() === secret;
      } catch {
        return false;
      }
    };
    return Object.fromEntries(Object.entries(given).filter(([key, value]) => !isStored(key, value)));
  },
  listConsequences: listResets,
  create: updateSettings,
  update: updateSettings,
  remove: () => [],
};
