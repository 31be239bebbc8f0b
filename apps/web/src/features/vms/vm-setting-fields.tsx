import { describeVmSetting, listVmSettingChoices, VM_SETTING_ENTRIES } from '@quorate/core/vms/vm-settings';
import { useFormContext } from 'react-hook-form';
import { FormSelect, FormText } from '../../components/form/fields';
import { Help } from '../../components/help';
import type { SettingDrafts } from './vm-draft';

/** One field for each entry of the table of VM settings. With `isNew`, a field can be left at "Default". */
export const SettingFields = ({ isNew = false }: { readonly isNew?: boolean }) => {
  const { control } = useFormContext<SettingDrafts>();
  return (
    <div className="grid grid-cols-2 items-start gap-3 sm:grid-cols-3">
      {VM_SETTING_ENTRIES.map(([name, setting]) => {
        const field = { control, name, label: setting.label };
        const choices = listVmSettingChoices(setting)?.map((value) => ({ value, label: value }));
        return (
          <div key={name} className="relative [&_label]:truncate [&_label]:pr-6">
            {choices === undefined ? (
              <FormText
                {...field}
                required={!isNew}
                placeholder={isNew ? 'Default' : undefined}
                inputMode={typeof setting.fallback === 'number' ? 'numeric' : undefined}
                autoComplete="off"
              />
            ) : (
              <FormSelect {...field} options={isNew ? [{ value: '', label: 'Default' }, ...choices] : choices} />
            )}
            <span className="absolute top-0 right-0">
              <Help
                topic={setting.label}
                text={(isNew ? describeVmSetting(setting) : setting.description).replaceAll('`', '')}
              />
            </span>
          </div>
        );
      })}
    </div>
  );
};
