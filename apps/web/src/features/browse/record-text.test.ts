import { describe, expect, it } from 'vitest';
import { formatRecordValue } from './record-text';

describe('formatRecordValue', () => {
  it('pretty-prints JSON values, including plain strings', () => {
    expect(formatRecordValue({ form: 'json', value: { a: [1] } })).toBe('{\n  "a": [\n    1\n  ]\n}');
    expect(formatRecordValue({ form: 'json', value: 'plain' })).toBe('"plain"');
  });

  it('returns text, Base64 and hidden values unchanged', () => {
    expect(formatRecordValue({ form: 'text', value: 'a "b"\nc' })).toBe('a "b"\nc');
    expect(formatRecordValue({ form: 'binary', value: 'AP8=' })).toBe('AP8=');
    expect(formatRecordValue({ form: 'hidden', value: '[redacted]' })).toBe('[redacted]');
  });
});
