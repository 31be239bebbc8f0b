/** Derives the options of `quorate vm create` and `quorate vm set` from the table of VM settings. */
import {
  describeVmSetting,
  listVmSettingChoices,
  parseVmSetting,
  VM_SETTING_ENTRIES,
  type VmSettingName,
} from '@quorate/core/vms/vm-settings';
import type { Command } from 'commander';

/** The parsed options. An on/off setting has a boolean, and any other setting has the typed text. */
export type SettingOptions = { readonly [Name in VmSettingName]?: string | boolean };

/** Adds an option for each setting. An on/off setting gets `--NAME` and `--no-NAME`. */
export const withSettingOptions = (command: Command): Command => {
  for (const [name, setting] of VM_SETTING_ENTRIES) {
    const flag = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    const { fallback } = setting;
    const description = describeVmSetting(setting);
    if (typeof fallback === 'boolean')
      command.option(`--${flag}`, description).option(`--no-${flag}`, `the opposite of --${flag}`);
    else {
      const placeholder = listVmSettingChoices(setting)?.join('|') ?? (typeof fallback === 'number' ? 'n' : 'value');
      command.option(`--${flag} <${placeholder}>`, description);
    }
  }
  return command;
};

/** Returns the specified settings as fields of a request. The request's schema validates them. */
export const parseSettingOptions = (options: SettingOptions): Record<string, unknown> =>
  Object.fromEntries(
    VM_SETTING_ENTRIES.map(([name, setting]) => {
      const value = options[name];
      return [name, typeof value === 'string' ? parseVmSetting(setting, value) : value];
    }),
  );
