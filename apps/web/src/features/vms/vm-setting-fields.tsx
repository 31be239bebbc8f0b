'use client';

import { describeVmSetting, listVmSettingChoices, VM_SETTING_ENTRIES } from '@quorate/core/vms/vm-settings';
import { useFormContext } from 'react-hook-form';
import { Code } from '../../components/compute-components';
import { FormSelect, FormText } from '../../components/form/fields';
import type { SettingDrafts } from './vm-draft';

/** Renders the parts of a text that are between backticks as code. */
const renderCodeSpans = (text: string) =>
  [...text.matchAll(/`([^`]+)`|[^`]+/g)].map(({ 0: part, 1: code, index }) =>
    code === undefined ? part : <Code key={index}>{code}</Code>,
  );

/** One field for each entry of the table of VM settings. With `isNew`, a field can be left at "Default". */
export const SettingFields = ({ isNew = false }: { readonly isNew?: boolean }) => {
  const { control } = useFormContext<SettingDrafts>();
  return (
    <div className="grid items-start gap-3 sm:grid-cols-2">
      {VM_SETTING_ENTRIES.map(([name, setting]) => {
        const hint = renderCodeSpans(isNew ? describeVmSetting(setting) : setting.description);
        const field = { control, name, label: setting.label, hint };
        const choices = listVmSettingChoices(setting)?.map((value) => ({ value, label: value }));
        if (choices === undefined)
          return (
            <FormText
              key={name}
              {...field}
              required={!isNew}
              placeholder={isNew ? 'Default' : undefined}
              inputMode={typeof setting.fallback === 'number' ? 'numeric' : undefined}
              autoComplete="off"
            />
          );
        return (
          <FormSelect key={name} {...field} options={isNew ? [{ value: '', label: 'Default' }, ...choices] : choices} />
        );
      })}
    </div>
  );
};
