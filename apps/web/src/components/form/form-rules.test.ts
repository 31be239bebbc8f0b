import { networkKind } from '@quorate/core/api/networks';
import { StopVmInputSchema } from '@quorate/core/api/vms';
import { describe, expect, it } from 'vitest';
import { type FormRules, pickDirty, readForm, toList, toNumber } from './form-rules';

const valid = { name: 'lan', dns: '10.0.0.1, 10.0.0.2', first: '10.0.0.10' };
const rules: FormRules<typeof valid, object> = {
  schema: networkKind.createSchema,
  toInput: ({ name, dns, first }) => ({
    metadata: { name },
    spec: { dns: toList(dns), range: { first, last: '10.0.0.99' } },
  }),
  fields: { 'range.first': 'first' },
};

describe('readForm', () => {
  it('returns the request without the transformations and defaults of the schema', () => {
    const result = readForm({ schema: StopVmInputSchema, toInput: (values) => values }, { name: 'web', wait: '2m' });
    expect(result).toEqual({ ok: true, input: { name: 'web', wait: '2m' } });
  });

  it('reports each error as a sentence on the field that caused it', () => {
    expect(readForm(rules, { name: '', dns: '10.0.0.1, x', first: 'y' })).toEqual({
      ok: false,
      errors: {
        name: 'This field is required.',
        dns: 'The value must be an IPv4 address.',
        first: 'The value must be an IPv4 address.',
      },
    });
  });

  it('reports an error on the form if no field holds the invalid value', () => {
    const result = readForm({ ...rules, fields: {} }, { ...valid, first: 'y' });
    expect(result).toEqual({
      ok: false,
      errors: { form: 'The request is not valid: spec.range.first must be an IPv4 address.' },
    });
  });

  it("prefers the form's own checks and messages to the schema's messages", () => {
    const customRules = {
      ...rules,
      messages: { name: 'Unused.', dns: 'Enter addresses.' },
      check: () => ({ name: 'The name is taken.', first: null }),
    };
    expect(readForm(customRules, { ...valid, name: 'LAN', dns: 'x' })).toEqual({
      ok: false,
      errors: { name: 'The name is taken.', dns: 'Enter addresses.' },
    });
  });
});

describe('toNumber', () => {
  it('does not read an empty field as zero', () => expect([toNumber(' '), toNumber('0')]).toEqual([Number.NaN, 0]));
});

describe('pickDirty', () => {
  it('keeps only the properties whose fields were changed', () => {
    const input = { cpus: 2, memoryBytes: 1, nics: [], disks: [] };
    const dirtyFields = { memoryMib: true, nics: [undefined, { network: true }], disks: [{ pool: false }] };
    expect(pickDirty(input, dirtyFields, { memoryBytes: 'memoryMib' })).toEqual({ memoryBytes: 1, nics: [] });
  });
});
