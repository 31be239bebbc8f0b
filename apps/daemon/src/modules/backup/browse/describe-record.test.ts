import { describe, expect, it } from 'vitest';
import { formProblemOf } from '../../../main/records';
import { keys } from '../../../platform/store/keys';
import { describeRecord, headOf, hiddenChange } from './describe-record';

const kv = (key: string, value: string | Uint8Array, lease = 0n) => ({
  key,
  value: typeof value === 'string' ? new TextEncoder().encode(value) : value,
  createRevision: 3n,
  modRevision: 2n ** 60n,
  lease,
});
const shown = (key: string, value: string | Uint8Array, secrets = false) =>
  describeRecord(kv(key, value), { secrets }, formProblemOf);

describe('a record that is shown', () => {
  it('tells what it is without its value', () => {
    expect(headOf(kv(keys.session('s'), 'abc', 9n))).toEqual({
      path: 'access/sessions/s',
      kind: 'access/sessions',
      sizeBytes: 3,
      createRevision: '3',
      modRevision: '1152921504606846976',
      isLeased: true,
    });
  });

  it('is JSON where it is JSON, else text, else base64', () => {
    expect(shown(keys.jobs.lane('n'), '{"v":1}')).toMatchObject({
      form: 'json',
      value: { v: 1 },
      isRedacted: false,
      problem: null,
    });
    expect(shown(keys.jobs.lane('n'), 'abc')).toMatchObject({ form: 'text', value: 'abc' });
    expect(shown(keys.jobs.lane('n'), new Uint8Array([0xff, 0]))).toMatchObject({ form: 'binary', value: '/wA=' });
  });

  it('says what is wrong with it, and is shown all the same', () => {
    expect(shown(keys.user('u'), '{"v":9}')).toMatchObject({
      value: { v: 9 },
      problem: expect.stringContaining(keys.user('u')),
    });
  });

  it('has secrets only when they are asked for', () => {
    const setup = JSON.stringify({ v: 1, sha256: 'ab', createdBy: 'x' });
    expect(shown(keys.setup, setup)).toMatchObject({
      value: { sha256: '[redacted]', createdBy: 'x' },
      isRedacted: true,
    });
    expect(shown(keys.setup, setup, true)).toMatchObject({ value: { sha256: 'ab' }, isRedacted: false });
    expect(shown('/registry/secret', '{"data":1}')).toMatchObject({
      form: 'hidden',
      value: '[redacted]',
      isRedacted: true,
    });
    expect(shown('/registry/secret', '{"data":1}', true)).toMatchObject({ form: 'json', value: { data: 1 } });
  });

  it('tells that a secret differs, not how', () => {
    expect(hiddenChange('access/setup', { field: 'sha256', before: 'a', after: 'b' })).toEqual({
      field: 'sha256',
      before: '[redacted]',
      after: '[redacted]',
    });
    expect(hiddenChange('access/setup', { field: 'createdBy', before: undefined, after: 'b' })).toEqual({
      field: 'createdBy',
      after: 'b',
    });
  });
});
