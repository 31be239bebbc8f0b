import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { UpdateVmInputSchema, vmKind } from '../api/vms';
import { VmSpecSchema } from './vm';
import {
  formatVmSetting,
  getVmSettings,
  listVmSettingChoices,
  parseVmSetting,
  pickVmSettings,
  VM_SETTING_ENTRIES,
  type VmSetting,
} from './vm-settings';

const settingOf = (schema: z.ZodType): VmSetting => ({
  schema,
  fallback: null,
  label: '',
  description: '',
  defaultText: '',
  needsRestart: false,
});

describe('VM settings', () => {
  it.each(VM_SETTING_ENTRIES)('%s is a field of the spec and of the API, with a valid fallback', (name, setting) => {
    for (const { shape } of [VmSpecSchema, vmKind.responseSpec, vmKind.spec, UpdateVmInputSchema.shape.spec.unwrap()])
      expect(Object.keys(shape)).toContain(name);
    expect(setting.schema.parse(parseVmSetting(setting, formatVmSetting(setting.fallback)))).toEqual(setting.fallback);
  });

  it('picks only the settings that a request has, and fills in the others with fallbacks', () => {
    const request = { name: 'web', startOrder: undefined };
    expect(Object.keys(pickVmSettings(request))).toEqual([]);
    expect(pickVmSettings({ ...request, startOrder: 0 })).toEqual({ startOrder: 0 });
    expect(getVmSettings(request).startOrder).toBe(100);
  });

  it.each([
    [z.number(), '12', 12, null],
    [z.number(), '1e3', '1e3', null],
    [z.boolean(), 'off', false, ['on', 'off']],
    [z.boolean(), 'maybe', 'maybe', ['on', 'off']],
    [z.enum(['a', 'b']), 'b', 'b', ['a', 'b']],
    [z.array(z.enum(['a', 'b'])), 'b, a', ['b', 'a'], null],
  ])('parses typed text by the type of the schema (case %#)', (schema, text, value, choices) => {
    expect(parseVmSetting(settingOf(schema), text)).toEqual(value);
    expect(listVmSettingChoices(settingOf(schema))).toEqual(choices);
  });
});
