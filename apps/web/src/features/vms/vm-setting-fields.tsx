'use client';

import { listVmSettingChoices, VM_SETTING_ENTRIES } from '@quorate/core/compute/vm-settings';
import { useFormContext } from 'react-hook-form';
import { FormSelect, FormText } from '../../components/form/fields';
import type { SettingDrafts } from './vm-draft';

/** One field for each entry of the table of VM settings. With `isNew`, a field can be left at "Default". */
export const SettingFields = ({ isNew = false }: { readonly isNew?: boolean }) => {
  const { control } = useFormContext<SettingDrafts>();
  return (
    <div className="grid items-start gap-3 sm:grid-cols-2">
      {VM_SETTING_ENTRIES.map(([name, setting]) => {
        const { label, description } = setting;
        const choices = listVmSettingChoices(setting)?.map((value) => ({ value, label: value }));
        if (choices === undefined)
          return (
            <FormText
              key={name}
              control={control}
              name={name}
              label={label}
              required={!isNew}
              placeholder={isNew ? 'Default' : undefined}
              autoComplete="off"
              hint={description}
            />
          );
        const options = isNew ? [{ value: '', label: 'Default' }, ...choices] : choices;
        return (
          <div key={name} className="flex flex-col gap-1">
            <FormSelect control={control} name={name} label={label} options={options} />
            <p className="text-xs text-faint">{description}</p>
          </div>
        );
      })}
    </div>
  );
};
