import { describe, expect, it } from 'vitest';
import { validateRecord } from '../../../main/records';
import { keys } from '../../../platform/store/keys';
import { describeRecord, redactChange, toRecordHead } from './describe-record';

const kv = (key: string, value: string | Uint8Array, lease = 0n) => ({
  key,
  value: typeof value === 'string' ? new TextEncoder().encode(value) : value,
  createRevision: 3n,
  modRevision: 2n ** 60n,
  lease,
});
const show = (key: string, value: string | Uint8Array, secrets = false) =>
  describeRecord(kv(key, value), { secrets }, validateRecord);

describe('describing a record from a backup', () => {
  it('returns the metadata without the value', () => {
    expect(toRecordHead(kv(keys.session('s'), 'abc', 9n))).toEqual({
      path: 'access/sessions/s',
      kind: 'access/sessions',
      sizeBytes: 3,
      createRevision: '3',
      modRevision: '1152921504606846976',
      isLeased: true,
    });
  });

  it('shows the value as JSON, as text or as base64', () => {
    expect(show(keys.jobs.channel('n'), '{"v":1}')).toMatchObject({
      form: 'json',
      value: { v: 1 },
      isRedacted: false,
      problem: null,
    });
    expect(show(keys.jobs.channel('n'), 'abc')).toMatchObject({ form: 'text', value: 'abc' });
    expect(show(keys.jobs.channel('n'), new Uint8Array([0xff, 0]))).toMatchObject({ form: 'binary', value: '/wA=' });
  });

  it('shows an invalid record together with its problem', () => {
    expect(show(keys.user('u'), '{"v":9}')).toMatchObject({
      value: { v: 9 },
      problem: expect.stringContaining(keys.user('u')),
    });
  });

  it('redacts secrets unless they are requested', () => {
    const setup = JSON.stringify({ v: 1, sha256: 'ab', createdBy: 'x' });
    expect(show(keys.setup, setup)).toMatchObject({
      value: { sha256: '[redacted]', createdBy: 'x' },
      isRedacted: true,
    });
    expect(show(keys.setup, setup, true)).toMatchObject({ value: { sha256: 'ab' }, isRedacted: false });
    expect(show('/registry/secret', '{"data":1}')).toMatchObject({
      form: 'hidden',
      value: '[redacted]',
      isRedacted: true,
    });
    expect(show('/registry/secret', '{"data":1}', true)).toMatchObject({ form: 'json', value: { data: 1 } });
  });

  it('reports that a secret has changed without showing its values', () => {
    expect(redactChange('access/setup', { field: 'sha256', before: 'a', after: 'b' })).toEqual({
      field: 'sha256',
      before: '[redacted]',
      after: '[redacted]',
    });
    expect(redactChange('access/setup', { field: 'createdBy', before: undefined, after: 'b' })).toEqual({
      field: 'createdBy',
      after: 'b',
    });
  });
});
