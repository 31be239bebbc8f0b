import {
  type ClusterSetting,
  type ClusterSettings,
  UpdateSettingsInputSchema,
} from '@quorate/core/api/cluster-settings';
import { getSettingUnit, isSettingKey, SETTING_GROUPS } from '@quorate/core/config/cluster-settings';
import { formatSetting, getSettingField, getSizeUnit } from '@quorate/core/config/setting-labels';
import { useQueryClient } from '@tanstack/react-query';
import { type FieldProps, FormCheckbox, FormSelect, FormText, FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Notice } from '../../ui/notice';
import { fromFieldText, toFieldText } from './setting-fields';

/** The settings of one section, as they were when the dialog was opened. */
export type EditedSection = {
  readonly title: string;
  readonly settings: readonly ClusterSetting[];
};
/** `fields` has the order of the section's settings. `isEnabled` applies to a section that is a group. */
type Draft = { isEnabled: boolean; fields: { text: string; isRemoved: boolean }[] };
type Input = ReturnType<typeof toInput>;

/** The effects that a user must know before saving, by key or group. */
const EFFECTS: Readonly<Record<string, string>> = {
  virtual_ip:
    'The current virtual IP is released immediately. Clients and published load balancers that use it are disconnected.',
  'node.lease':
    'The new delay also applies to running HA VMs. With a shorter delay, a shorter outage of the cluster powers off those whose disks are not in Ceph.',
  'access.oidc': 'The change applies to new sign-ins. Existing sessions stay valid until you revoke them.',
  'access.passkey_domain': 'Passkeys that were created for another domain stop working.',
  'membership.admission_role': 'A user who can add a host can gain administrator access.',
};
const EXAMPLES: Readonly<Record<string, string>> = {
  'virtual_ip.address': '10.0.0.100',
  'virtual_ip.interface': 'auto',
  'access.oidc.issuer': 'https://id.example.com',
  'access.oidc.role_map': '{"admins": "admin", "staff": "viewer"}',
};

const findGroup = ({ settings }: EditedSection) =>
  SETTING_GROUPS.find((group) => group === getSettingUnit(settings[0]?.key ?? ''));

/** Builds a request with only the changed values. An empty field removes a value, but keeps a secret. */
const toInput = (section: EditedSection, { isEnabled, fields }: Draft) => {
  const group = findGroup(section);
  if (group !== undefined && !isEnabled) return { set: {}, unset: [group] };
  const changes = section.settings.flatMap(({ key, value, isSecret }, index) => {
    const text = fields[index]?.text.trim() ?? '';
    if (isSecret && fields[index]?.isRemoved) return [{ key, text: '' }];
    const stored = isSecret ? '' : toFieldText(key, value).trim();
    return text === stored ? [] : [{ key, text: fromFieldText(key, text) ?? text }];
  });
  return {
    set: Object.fromEntries(changes.filter(({ text }) => text !== '').map(({ key, text }) => [key, text])),
    unset: changes.flatMap(({ key, text }) => (text === '' && isSettingKey(key) ? [key] : [])),
  };
};

const checkSizes = ({ settings }: EditedSection, { fields }: Draft) =>
  Object.fromEntries(
    settings.map(({ key }, index) => [
      `fields.${index}.text`,
      fromFieldText(key, fields[index]?.text.trim() ?? '') === null ? 'Enter a size such as 10, 1.5 or 512MiB.' : null,
    ]),
  );

/** Edits the cluster settings of one section. `current` has the live settings. */
export const SettingsDialog = ({
  section,
  current,
  onClose,
}: {
  readonly section: EditedSection;
  readonly current: ClusterSettings;
  readonly onClose: () => void;
}) => {
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const { title, settings } = section;
  const defaultValues: Draft = {
    isEnabled: true,
    fields: settings.map(({ key, value, isSecret }) => ({
      text: isSecret ? '' : toFieldText(key, value),
      isRemoved: false,
    })),
  };
  const { form, control, values } = useApiForm({
    schema: UpdateSettingsInputSchema,
    defaultValues,
    toInput: (draft: Draft) => toInput(section, draft),
    check: (draft) => checkSizes(section, draft),
  });
  const update = useApiMutation({
    run: api.settings.update.mutate,
    onSuccess: onClose,
    onSettled: () => queryClient.invalidateQueries(trpc.settings.pathFilter()),
  });
  const { set, unset } = toInput(section, values);
  const changedUnits = new Set([...Object.keys(set), ...unset].map(getSettingUnit));
  // The request has only the edited values, so other changes matter only within the same setting or group.
  const concurrent = current.settings.filter(
    ({ key, value }) =>
      changedUnits.has(getSettingUnit(key)) && settings.some((own) => own.key === key && own.value !== value),
  );
  const isStored = settings.some(({ value }) => value !== null);
  const isGroup = findGroup(section) !== undefined;
  const effects = isGroup && !isStored ? [] : [...changedUnits].flatMap((unit) => EFFECTS[unit] ?? []);
  return (
    <FormDialog
      form={form}
      title={`Edit ${title}`}
      description="The settings apply to all hosts. An empty field uses the default."
      verb="Save"
      rule="admin"
      disabledReason={changedUnits.size === 0 ? 'No setting was changed.' : null}
      mutation={update}
      errorTitle="Failed to save the settings"
      onSubmit={(input) => update.mutate({ ...input, ifMatch: current.etag })}
      onClose={onClose}
    >
      {isGroup && isStored && (
        <FormCheckbox control={control} name="isEnabled">
          Enabled. Clear this box to remove all settings of this section.
        </FormCheckbox>
      )}
      {values.isEnabled &&
        settings.map((setting, index) => (
          <SettingField key={setting.key} control={control} setting={setting} index={index} />
        ))}
      {concurrent.length > 0 && (
        <Notice tone="warning" role="alert" title="Another user has changed these settings">
          {concurrent.map(({ key, value, defaultValue }) => (
            <p key={key}>
              {getSettingField(key).label}: {formatSetting(key, value ?? defaultValue)}
            </p>
          ))}
          <p>Saving replaces only the values that you have edited.</p>
        </Notice>
      )}
      {effects.map((effect) => (
        <Notice key={effect} tone="warning" title={effect} />
      ))}
    </FormDialog>
  );
};

type SettingFieldProps = Pick<FieldProps<Draft, Input>, 'control'> & {
  readonly setting: ClusterSetting;
  readonly index: number;
};

const SettingField = ({ control, setting, index }: SettingFieldProps) => {
  const { key, type, choices, description, defaultValue, isSecret, value, overrides } = setting;
  const overridden = overrides.map(({ replica }) => replica).join(', ');
  const { label, help = description } = getSettingField(key);
  const hint = [
    help,
    ...(type === 'duration' ? ['Enter a duration with its unit, such as 30s or 2m.'] : []),
    ...(overridden === '' ? [] : [`This value is overridden on ${overridden}.`]),
  ].join(' ');
  const unit = getSizeUnit(key);
  const field = { control, name: `fields.${index}.text`, label: unit ? `${label} (${unit})` : label, hint } as const;
  if (type === 'boolean' || type === 'choice') {
    const options = (type === 'choice' ? choices : ['true', 'false']).map((choice) => ({
      value: choice,
      label: formatSetting(key, choice),
    }));
    const unset = {
      value: '',
      label: defaultValue === null ? 'Not set' : `Default (${formatSetting(key, defaultValue)})`,
    };
    return <FormSelect {...field} options={[unset, ...options]} />;
  }
  if (type === 'map' || key === 'access.oidc.ca_certificate')
    return <FormTextArea {...field} rows={3} spellCheck={false} placeholder={EXAMPLES[key]} />;
  if (!isSecret)
    return (
      <FormText
        {...field}
        mono
        autoComplete="off"
        spellCheck={false}
        placeholder={toFieldText(key, defaultValue) || EXAMPLES[key]}
      />
    );
  return (
    <>
      <FormText
        {...field}
        type="password"
        autoComplete="new-password"
        placeholder={value === null ? undefined : 'Leave empty to keep the stored secret'}
      />
      {value !== null && (
        <FormCheckbox control={control} name={`fields.${index}.isRemoved`}>
          Remove the stored secret
        </FormCheckbox>
      )}
    </>
  );
};
