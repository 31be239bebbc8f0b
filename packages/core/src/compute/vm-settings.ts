/**
 * The table of a VM's simple settings. An entry here becomes a field of the VM's spec and of the API, an option of
 * `quorate vm create` and `quorate vm set`, and a field of the dashboard's forms. Clones and backups keep its value.
 */
import { z } from 'zod';

/** The definition of one setting. */
export type VmSetting<Schema extends z.ZodType = z.ZodType> = {
  /** An integer, boolean, enum, bounded string, or a list of enum values. */
  readonly schema: Schema;
  /** The value of a VM whose spec does not have the setting, such as a VM that an earlier version created. */
  readonly fallback: z.output<Schema>;
  /** The name that users see. */
  readonly label: string;
  /** Full sentences for the API reference, the CLI help and the dashboard. They include the default for new VMs. */
  readonly description: string;
  /** True if a running VM must be restarted for a change to take effect. */
  readonly needsRestart: boolean;
};

const defineSetting = <Schema extends z.ZodType>(setting: VmSetting<Schema>): VmSetting<Schema> => setting;

/** The settings, by field name. The CLI option is the field name in kebab case. */
export const VM_SETTINGS = {
  startOrder: defineSetting({
    schema: z.number().int().min(0).max(1_000),
    fallback: 100,
    label: 'Start order',
    description: 'VMs with lower numbers start first and stop last. Default: 100.',
    needsRestart: false,
  }),
};

type Table = typeof VM_SETTINGS;
export type VmSettingName = keyof Table;
export type VmSettings = { [Name in VmSettingName]: z.output<Table[Name]['schema']> };
/** Any object that has some of the settings, such as a spec or a request. */
export type SomeVmSettings = { readonly [Name in VmSettingName]?: VmSettings[Name] | undefined };

/** The entries of `VM_SETTINGS`, in the order in which users see them. */
export const VM_SETTING_ENTRIES = Object.entries(VM_SETTINGS) as [VmSettingName, VmSetting][];

const mapSettings = <T>(map: (setting: VmSetting, name: VmSettingName) => T) =>
  Object.fromEntries(VM_SETTING_ENTRIES.map(([name, setting]) => [name, map(setting, name)]));

/** The zod shape of the settings in which each is optional. It is part of the spec, of requests and of responses. */
export const VM_SETTING_FIELDS = mapSettings(({ schema, description }) => schema.optional().describe(description)) as {
  readonly [Name in VmSettingName]: z.ZodOptional<Table[Name]['schema']>;
};

/** Returns the settings that `source` has, without its other properties. */
export const pickVmSettings = (source: SomeVmSettings): Partial<VmSettings> =>
  Object.fromEntries(Object.entries(mapSettings((_, name) => source[name])).filter(([, value]) => value !== undefined));

/** Returns all settings of a VM, with the fallback for each that `source` does not have. */
export const getVmSettings = (source: SomeVmSettings): VmSettings =>
  mapSettings(({ fallback }, name) => source[name] ?? fallback) as VmSettings;

/** Returns true if a process that was started with `before` must be restarted for `after` to take effect. */
export const haveBootSettingsChanged = (before: SomeVmSettings, after: SomeVmSettings): boolean => {
  const old = getVmSettings(before);
  const current = getVmSettings(after);
  return VM_SETTING_ENTRIES.some(
    ([name, { needsRestart }]) => needsRestart && formatVmSetting(old[name]) !== formatVmSetting(current[name]),
  );
};

/** Formats a value as users type it: "on" or "off" for a boolean, and comma-separated items for a list. */
export const formatVmSetting = (value: unknown): string => {
  if (typeof value === 'boolean') return value ? 'on' : 'off';
  return Array.isArray(value) ? value.join(',') : String(value);
};

/** Converts typed text to the setting's type. Invalid text is returned unchanged, so that the schema rejects it. */
export const parseVmSetting = ({ schema }: VmSetting, text: string): unknown => {
  if (schema instanceof z.ZodNumber) return /^-?\d+$/.test(text) ? Number(text) : text;
  if (schema instanceof z.ZodBoolean) return text === 'on' || text === 'off' ? text === 'on' : text;
  return schema instanceof z.ZodArray ? text.split(',').map((item) => item.trim()) : text;
};

/** Returns the texts that a setting accepts, or null if its value is not one of a fixed list. */
export const listVmSettingChoices = ({ schema }: VmSetting): readonly string[] | null => {
  if (schema instanceof z.ZodBoolean) return ['on', 'off'];
  return schema instanceof z.ZodEnum ? schema.options.map(String) : null;
};
